// Package hostversion records which releases of Proxmox VE the host has run, and on which of them writ was rehearsed.
package hostversion

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// A Release is a major and a minor version of Proxmox VE.
type Release struct{ Major, Minor int }

// Newest is the newest release that writ knows.
var Newest = Release{Major: 9, Minor: 3}

// Parse returns the release of a version, such as "9.2.11" or "7.4-3".
func Parse(version string) (Release, error) {
	first, rest, _ := strings.Cut(version, ".")
	if end := strings.IndexAny(rest, ".-~"); end >= 0 {
		rest = rest[:end]
	}
	major, majorErr := strconv.ParseUint(first, 10, 16)
	minor, minorErr := strconv.ParseUint(rest, 10, 16)
	if majorErr != nil || minorErr != nil {
		return Release{}, fmt.Errorf("%.40q is not a version such as 9.2.11", version)
	}
	return Release{Major: int(major), Minor: int(minor)}, nil
}

func (r Release) String() string { return fmt.Sprintf("%d.%d", r.Major, r.Minor) }

// After reports whether r is newer than other.
func (r Release) After(other Release) bool {
	return cmp.Or(cmp.Compare(r.Major, other.Major), cmp.Compare(r.Minor, other.Minor)) > 0
}
