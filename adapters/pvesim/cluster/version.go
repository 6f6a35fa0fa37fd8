package cluster

import "fmt"

// Version is a version of Proxmox VE that the cluster can behave as.
type Version struct {
	Major, Minor, Patch int
	RepoID              string
}

// The simulated versions. The patch level and the id of 9.3 are made up.
var (
	version92 = Version{Major: 9, Minor: 2, Patch: 11, RepoID: "14a22df35955d97d"}
	version93 = Version{Major: 9, Minor: 3, Patch: 1, RepoID: "0930930930930930"}
)

// ParseRelease returns the version of a release, such as "9.3". The default is 9.2.
func ParseRelease(release string) (Version, error) {
	switch release {
	case "", version92.Release():
		return version92, nil
	case version93.Release():
		return version93, nil
	}
	return Version{}, fmt.Errorf("release %q isn't simulated: use 9.2 or 9.3", release)
}

// Release returns the major and minor version, such as "9.2".
func (v Version) Release() string { return fmt.Sprintf("%d.%d", v.Major, v.Minor) }

func (v Version) String() string { return fmt.Sprintf("%s.%d", v.Release(), v.Patch) }

// Since93 reports whether the version has the behaviour that came with 9.3.
func (v Version) Since93() bool { return v.Major > 9 || (v.Major == 9 && v.Minor >= 3) }
