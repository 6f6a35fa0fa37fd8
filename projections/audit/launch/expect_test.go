package launch_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

func TestUnmetComparesUID(t *testing.T) {
	const uid, other = "aaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbb"
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}}}
	found := func(x signedop.Expect, seen op.Observed) []launch.Difference {
		seen.Found, seen.Type, seen.VMID, seen.Node, seen.Status = true, op.LXC, 105, "pve1", "stopped"
		seen.NodeOnline, seen.Quorate = true, true
		return launch.Unmet(x, in, seen)
	}
	registered, old := signedop.Expect{UID: uid, RTime: 1}, signedop.Expect{Digest: "old"}
	for name, c := range map[string]struct {
		expect signedop.Expect
		seen   op.Observed
		unmet  bool
	}{
		"the same":                 {registered, op.Observed{UID: uid, RTime: 1}, false},
		"another uid":              {registered, op.Observed{UID: other, RTime: 1}, true},
		"another rtime":            {registered, op.Observed{UID: uid, RTime: 2}, true},
		"no uid any more":          {registered, op.Observed{}, true},
		"only gained a uid":        {old, op.Observed{UID: uid, RTime: 1, Digest: "new", DigestBeforeUID: "old"}, false},
		"gained a uid and changed": {old, op.Observed{UID: uid, RTime: 1, Digest: "new"}, true},
		"an excuse without a uid":  {old, op.Observed{Digest: "new", DigestBeforeUID: "old"}, true},
	} {
		if got := found(c.expect, c.seen); (len(got) > 0) != c.unmet {
			t.Errorf("%s: got differences %v, want some: %t", name, got, c.unmet)
		}
	}
}

func TestUnmetReportsMissingOrReplacedSubject(t *testing.T) {
	in := op.Intent{Class: op.StorageWipe, Target: op.Target{Node: "pve1", Disk: "/dev/sdb"}}
	disk := signedop.Expect{Disk: &signedop.DiskExpect{WWN: "0x1"}}
	for _, c := range []struct {
		expect signedop.Expect
		seen   *op.DiskSeen
		want   string
	}{
		{signedop.Expect{Archive: &signedop.VolumeExpect{}}, nil, "archive not there"},
		{signedop.Expect{Volume: &signedop.VolumeExpect{}}, nil, "volume not there"},
		{signedop.Expect{Pool: &signedop.PoolExpect{}}, nil, "pool not there"},
		{disk, nil, "disk not there"},
		{disk, &op.DiskSeen{Path: "/dev/sdc", WWN: "0x1"}, "disk not there"},
		{disk, &op.DiskSeen{Path: "/dev/sdb", WWN: "0x2"}, "disk wwn 0x2"},
	} {
		got := launch.Unmet(c.expect, in, op.Observed{Node: "pve1", Disk: c.seen})
		if !slices.ContainsFunc(got, func(d launch.Difference) bool { return d.Found == c.want }) {
			t.Errorf("got %v, want %q", got, c.want)
		}
	}
}
