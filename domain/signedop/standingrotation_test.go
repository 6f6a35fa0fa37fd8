package signedop_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestSnapshotPatterns(t *testing.T) {
	for pattern, matches := range map[string]bool{"a*": true, "auto1*": true, "auto1": true, "auto": false, "Auto*": false, "uto*": false} {
		only := signedop.Only{Snapshots: []string{"other", pattern}}
		if err := signedop.CheckSnapshotPattern(pattern); err != nil || only.AllowsSnapshotName("auto1") != matches {
			t.Errorf("%s: got %v, want a match: %t", pattern, err, matches)
		}
	}
	for _, pattern := range []string{"", "*", "**", "*auto", "a*o", "auto?", "auto.*", "[a]*", "'auto*'", "current"} {
		if signedop.CheckSnapshotPattern(pattern) == nil {
			t.Errorf("%q was accepted", pattern)
		}
	}
}

func TestOnlyRollbacksToNamedSnapshotsInPoolsResetPools(t *testing.T) {
	type terms = signedop.StandingOrder
	for name, c := range map[string]struct {
		change                 func(*terms)
		valid, resets, rotates bool
	}{
		"a pool and a name":  {func(*terms) {}, true, true, false},
		"with other limits":  {func(s *terms) { s.Only.Names, s.Only.Tags = []string{"lab-*"}, []string{"lab"} }, true, true, false},
		"also VMIDs":         {func(s *terms) { s.On.VMIDs = []string{"105"} }, true, false, false},
		"also a storage":     {func(s *terms) { s.On.Storages = []string{"tank"} }, true, false, false},
		"also an open name":  {func(s *terms) { s.Only.Snapshots = []string{"clean", "week*"} }, true, false, false},
		"any snapshot":       {func(s *terms) { s.Only.Snapshots = nil }, true, false, false},
		"only its own":       {func(s *terms) { s.Only.Own = true }, true, false, false},
		"deletions":          {func(s *terms) { s.Classes = []op.Class{op.SnapshotDelete} }, true, false, true},
		"no targets":         {change: func(s *terms) { s.On.Pools = nil }},
		"also deletions":     {change: func(s *terms) { s.Classes = append(s.Classes, op.SnapshotDelete) }},
		"also destroys":      {change: func(s *terms) { s.Classes = append(s.Classes, op.GuestDestroy) }},
		"its own snapshots":  {change: func(s *terms) { s.Only.OwnSnapshots = true }},
		"a name that is '*'": {change: func(s *terms) { s.Only.Snapshots = []string{"*"} }},
	} {
		from := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
		s := terms{
			Version: 1, Nonce: "6f1c9a0e5c0e71d43d94c60d1f9e47cb", Audience: "lab/0123456789abcdef", Client: "lab",
			Classes: []op.Class{op.SnapshotRollback}, On: signedop.On{Pools: []string{"s01"}}, Only: signedop.Only{Snapshots: []string{"clean"}},
			Limits: []signedop.Limit{{Ops: 5}}, Role: "teaching", RequestedBy: "alice", NotBefore: from, ExpiresAt: from.Add(time.Hour), Reason: "nightly",
		}
		c.change(&s)

		if err := s.Check(); (err == nil) != c.valid {
			t.Errorf("%s: got %v, want valid: %t", name, err, c.valid)
		}
		if c.valid && (s.ResetsPools() != c.resets || s.IsRotation() != c.rotates || s.Renews(s) != c.rotates) {
			t.Errorf("%s: it resets pools: %t, is a rotation: %t, replaces others: %t", name, s.ResetsPools(), s.IsRotation(), s.Renews(s))
		}
	}
}
