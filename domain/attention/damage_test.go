package attention_test

import (
	"context"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

var guest200 = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 200}}

func ended(c op.Class, on op.Target, effect op.Effect, hoursAgo int) attention.EndedOp {
	return attention.EndedOp{Class: c, Target: on, Effect: effect, At: now.Add(-time.Duration(hoursAgo) * time.Hour)}
}

func TestDamageIsListedUntilRepaired(t *testing.T) {
	tank, disk := op.Target{Node: "pve1", Pool: &op.Pool{Kind: op.ZFS, Name: "tank"}}, op.Target{Node: "pve1", Disk: "/dev/sdb"}
	failed, listed := ended(op.SnapshotRollback, guest200, op.EffectPartial, 23), []string{"guest 200"}
	type ops = []attention.EndedOp
	for name, c := range map[string]struct {
		ops  ops
		want []string
	}{
		"twice":           {ops{failed, failed}, listed},
		"a day ago":       {ops{ended(op.GuestDestroy, guest200, op.EffectPartial, 24)}, nil},
		"loses no data":   {ops{ended(op.GuestReboot, guest200, op.EffectPartial, 1)}, nil},
		"repeated":        {ops{failed, ended(op.SnapshotRollback, guest200, op.EffectDone, 1)}, nil},
		"restored":        {ops{failed, ended(op.RestoreOverwrite, guest200, op.EffectDone, 1)}, nil},
		"restored before": {ops{failed, ended(op.RestoreOverwrite, guest200, op.EffectDone, 24)}, listed},
		"only started":    {ops{failed, ended(op.GuestStart, guest200, op.EffectDone, 1)}, listed},
		"another wipe":    {ops{ended(op.StorageWipe, tank, op.EffectPartial, 2), ended(op.StorageWipe, disk, op.EffectDone, 1)}, []string{"tank"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := attention.OfDamage(c.ops, now)
			wantEntries(t, got, c.want...)
			var tracker attention.Tracker
			if due := append(tracker.Update(got, now), tracker.Update(got, now.Add(time.Hour))...); len(due) > 0 {
				t.Errorf("got the notices %+v, want none", due)
			}
		})
	}
}

func TestDamagedGuestInBinIsListedOnce(t *testing.T) {
	r := request.Request{Wait: &request.Wait{}, Status: &request.Status{Guest: bin.StateStranded, Damage: new(request.Damage)}}
	read := func(context.Context) ([]attention.Entry, error) {
		damage := attention.OfDamage([]attention.EndedOp{ended(op.GuestDestroy, guest200, op.EffectPartial, 1)}, now)
		return append(damage, attention.OfBin([]request.Recycled{{Request: r, Guest: *guest200.Guest}}, 0, now)...), nil
	}
	wantEntries(t, attention.Collect(t.Context(), []attention.Source{{Read: read}}), "stranded")
}

func TestCorruptOpIsNamedByItsID(t *testing.T) {
	wantEntries(t, []attention.Entry{attention.OfCorruptOp(attention.Op{Nonce: "6f1c9a0e6f1c9a0e"})}, "Operation 6f1c9a0e has")
}
