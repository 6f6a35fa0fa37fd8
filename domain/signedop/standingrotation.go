package signedop

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// IsRotation reports whether the order is for a tool that rotates snapshots: it only lets the client delete some of them.
func (s StandingOrder) IsRotation() bool { return s.Only.OwnSnapshots || len(s.Only.Snapshots) > 0 }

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

func (s StandingOrder) checkRotation() error {
	field := "only.snapshots"
	if s.Only.OwnSnapshots {
		field = "only.own_snapshots"
	}
	if s.IsRotation() && !slices.Equal(s.Classes, []op.Class{op.SnapshotDelete}) {
		return malformed(field, "it only limits %s: allow other classes in another standing order", op.SnapshotDelete)
	}
	return checkList("only.snapshots", s.Only.Snapshots, CheckSnapshotPattern)
}
