package signedop

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// IsRotation reports whether the order is for a tool that rotates snapshots: it only lets the client delete some of them.
func (s StandingOrder) IsRotation() bool {
	return s.Only.OwnSnapshots || (len(s.Only.Snapshots) > 0 && !s.onlyRollsBack())
}

func (s StandingOrder) onlyRollsBack() bool {
	return slices.Equal(s.Classes, []op.Class{op.SnapshotRollback})
}

// ResetsPools reports whether the order covers whichever guest is in its pools, even if the client knows another guest under that VMID,
// or none. Its signers have named the exact snapshot and the pool, and no VMID, so a reused VMID can't change what they allowed.
func (s StandingOrder) ResetsPools() bool {
	isOpen := func(pattern string) bool { return strings.HasSuffix(pattern, "*") }
	namesSnapshots := len(s.Only.Snapshots) > 0 && !slices.ContainsFunc(s.Only.Snapshots, isOpen)
	onlyPools := len(s.On.Pools) > 0 && len(s.On.VMIDs) == 0 && len(s.On.Storages) == 0
	return s.onlyRollsBack() && namesSnapshots && onlyPools && !s.Only.Own
}

// AllowsSnapshotName reports whether a name matches Snapshots, or Snapshots is empty. Case matters, as it does on the host.
func (o Only) AllowsSnapshotName(name string) bool {
	return len(o.Snapshots) == 0 || slices.ContainsFunc(o.Snapshots, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "*")
		return name == pattern || (open && strings.HasPrefix(name, prefix))
	})
}

// CheckSnapshotPattern validates an item of Only.Snapshots.
func CheckSnapshotPattern(pattern string) error {
	if pattern == "*" {
		return fmt.Errorf("%s matches all snapshots: give the beginning of the tool's names, such as auto*", quote(pattern))
	}
	example, open := strings.CutSuffix(pattern, "*")
	if open {
		example += "0"
	}
	if op.CheckSnapshotName(example) != nil {
		return fmt.Errorf("%s can't match a snapshot: give a name, or its beginning with one * at the end, such as auto*", quote(pattern))
	}
	return nil
}

func (s StandingOrder) checkSnapshots() error {
	switch onlyDeletes := slices.Equal(s.Classes, []op.Class{op.SnapshotDelete}); {
	case s.Only.OwnSnapshots && !onlyDeletes:
		return malformed("only.own_snapshots", "it only limits %s: allow other classes in another standing order", op.SnapshotDelete)
	case len(s.Only.Snapshots) > 0 && !onlyDeletes && !s.onlyRollsBack():
		return malformed("only.snapshots", "it limits either %s or %s: allow other classes in another standing order",
			op.SnapshotDelete, op.SnapshotRollback)
	}
	return checkList("only.snapshots", s.Only.Snapshots, CheckSnapshotPattern)
}
