package op

import "slices"

// DisksSeen compares the volumes that an op removes, replaces or rolls back with what the nodes
// list right before the launch. A volume's name says nothing about which node it is on: where
// nodes have storages of their own, each can have another volume of that name.
type DisksSeen struct {
	// Volumes are as listed by the node that carries out the op.
	Volumes []ListedVolume `json:"volumes,omitempty"`
	// Missing are the ids of volumes that no reachable node lists.
	Missing []string `json:"missing,omitempty"`
	// NotAsked are other nodes that may have volumes of these names, such as nodes that are off.
	NotAsked []string `json:"not_asked,omitempty"`
	// Wrong says which volumes are not where or what they should be, and what to do. Nothing is
	// launched on such a target.
	Wrong VolumeProblems `json:"wrong,omitempty"`
}

// A VolumeProblem says what is wrong with a volume. Records hold it as one string, "volume: why".
type VolumeProblem struct{ Volume, Why string }

func (p VolumeProblem) asObstacle() Obstacle { return Obstacle{Field: p.Volume, Text: p.Why} }

// MarshalText implements encoding.TextMarshaler.
func (p VolumeProblem) MarshalText() ([]byte, error) { return p.asObstacle().MarshalText() }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *VolumeProblem) UnmarshalText(text []byte) error {
	o := decodeObstacle(string(text))
	*p = VolumeProblem{Volume: o.Field, Why: o.Text}
	return nil
}

// VolumeProblems lists the problems of several volumes.
type VolumeProblems []VolumeProblem

// Of returns what is wrong with a volume; empty if nothing is.
func (all VolumeProblems) Of(volid string) string {
	for _, p := range all {
		if p.Volume == volid {
			return p.Why
		}
	}
	return ""
}

// Strings returns each problem as it is recorded.
func (all VolumeProblems) Strings() []string {
	var texts []string
	for _, p := range all {
		texts = append(texts, p.asObstacle().String())
	}
	return texts
}

// A ListedVolume is a guest's volume as a node lists it.
type ListedVolume struct {
	VolumeSeen

	// Expected is the size that the volume must have: the one in the guest's configuration. Missing if that
	// states none, or a fixed one.
	Expected int64 `json:"expected_size,omitzero"` // bytes
	// StableCTime means that only a new volume has another CTime. Elsewhere, ordinary work changes it. Never recorded.
	StableCTime bool `json:"-"`
	// Shared means that all nodes list the same volume, so a migration doesn't copy it. Never recorded.
	Shared bool `json:"-"`
}

// DriveSizes are the sizes that a guest's configuration states for its volumes.
type DriveSizes interface {
	// SizeOf returns the size of a volume in bytes; 0 if it is unknown.
	SizeOf(volid string) int64
	// MatchesWith is ConfigSeen.Matches for the configuration with other sizes for some volumes.
	MatchesWith(sizes map[string]int64, fingerprint string) bool
}

// SizeStep is the largest step to which storages round the size of a volume by default: an extent of LVM.
const SizeStep = 4 << 20

// IsRoundedUp reports whether a storage can have made one size from another by rounding up to a power of two.
func IsRoundedUp(from, to int64) bool {
	step := min(to&-to, SizeStep) // the largest that divides it
	return from > 0 && to > from && to-from < step
}

// IsSimilarSize reports whether two sizes can be those of one disk on different storages. Storages round up, and some keep
// metadata in the volume.
func IsSimilarSize(before, now int64) bool {
	return max(before, now)-min(before, now) < SizeStep+before/4096
}

// TypeVolumesSeen is the type of the one event in a stream of VolumesStream.
const TypeVolumesSeen = "OpVolumesSeen"

// VolumesPrefix begins the names of the streams of VolumesStream.
const VolumesPrefix = "volumes-"

// VolumesStream returns the stream for the volumes of one attempt.
func VolumesStream(opID string) string { return VolumesPrefix + opID }

// VolumesSeen records the volumes that an attempt is about to remove, replace or roll back. It is
// durable before the attempt's Launching.
type VolumesSeen struct {
	Header
	DisksSeen

	Node string `json:"node"`
}

// IsMissing reports whether a volume of the target is missing.
func (o Observed) IsMissing(volid string) bool {
	return o.Disks != nil && slices.Contains(o.Disks.Missing, volid)
}

// missing returns the part about missing volumes; nil if there are none.
func (d *DisksSeen) missing() *DisksSeen {
	if len(d.Missing) == 0 {
		return nil
	}
	return &DisksSeen{Missing: d.Missing, NotAsked: d.NotAsked}
}
