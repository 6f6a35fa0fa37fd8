package call

import (
	"regexp"
	"slices"
	"strings"
)

var attachedDrive = regexp.MustCompile(`^(?:scsi|virtio|sata|ide|efidisk|tpmstate|mp)[0-9]+$`)

// DetachedDrives returns the drives that a call detaches from a guest, such as scsi1. It returns none if the call does more.
func (c Call) DetachedDrives() []string {
	part := strings.Split(c.Path, "/")
	if c.Reads() || len(part) != 6 || part[1] != "nodes" {
		return nil
	}
	param, detaches := map[string]string{"config": "delete", "unlink": "idlist"}[part[5]]
	for name := range c.Params {
		isHarmless := slices.Contains([]string{param, "node", "vmid", "digest", "background_delay"}, name)
		detaches = detaches && (isHarmless || (name == "force" && c.Params.Get(name) == "0"))
	}
	drives := slices.Compact(slices.Sorted(slices.Values(c.list(param))))
	if !detaches || slices.ContainsFunc(drives, func(name string) bool { return !attachedDrive.MatchString(name) }) {
		return nil
	}
	return drives
}
