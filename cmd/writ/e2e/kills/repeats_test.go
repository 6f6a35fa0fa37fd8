//go:build slow || long

package kills_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// This file recognises the correct reactions to a request that the cluster has delivered twice.

// isSecondWipe reports whether a bypass is the repeat of an attempt's wipe. Disks are wiped as root@pam, so the service can't tell
// that task from root's own, and must raise an alarm. sent counts each attempt's requests that arrived.
func isSecondWipe(bypass outside.Destroyed, sent map[*attempt]int) bool {
	for a, arrivals := range sent {
		on := a.intent.Target
		isSameDisk := on.Disk != "" && on.Disk == bypass.Target.Disk && on.Node == bypass.Target.Node
		hasOtherTask := a.upid != "" && a.upid != bypass.UPID
		if isSameDisk && hasOtherTask && arrivals > 1 {
			return true
		}
	}
	return false
}

// isUndecidedAfterSecondRestore reports whether a repeated restore has left an op for people to settle. The second restore reuses
// the original volume names, so the container looks unchanged.
func isUndecidedAfterSecondRestore(it ops.RecoveryItem, effects func() []cluster.Effect) bool {
	if !it.Indeterminate || !strings.Contains(it.Detail, "the container is as it was") {
		return false
	}

	return slices.ContainsFunc(effects(), func(e cluster.Effect) bool {
		hasSameToken := strings.HasSuffix(it.UPID, ":"+e.Auth+":")
		return e.Kind == cluster.GuestRestored && hasSameToken && e.UPID != it.UPID
	})
}

func TestOnlyRepeatedWipeMayRaiseAlarm(t *testing.T) {
	t.Parallel()
	disk := op.Target{Node: "pve1", Disk: "/dev/sdb"}

	for name, c := range map[string]struct {
		bypass   outside.Destroyed
		upid     string
		arrivals int
		want     bool
	}{
		"the repeat":         {bypass: outside.Destroyed{Target: disk, UPID: "second"}, upid: "first", arrivals: 2, want: true},
		"the attempt's task": {bypass: outside.Destroyed{Target: disk, UPID: "first"}, upid: "first", arrivals: 2},
		"no repeat":          {bypass: outside.Destroyed{Target: disk, UPID: "second"}, upid: "first", arrivals: 1},
		"no task on record":  {bypass: outside.Destroyed{Target: disk, UPID: "second"}, arrivals: 2},
		"another node": {
			bypass: outside.Destroyed{Target: op.Target{Node: "pve2", Disk: disk.Disk}, UPID: "second"}, upid: "first", arrivals: 2,
		},
		"another disk": {
			bypass: outside.Destroyed{Target: op.Target{Node: "pve1", Disk: "/dev/sdc"}, UPID: "second"}, upid: "first", arrivals: 2,
		},
	} {
		a := &attempt{intent: op.Intent{Target: disk}, upid: c.upid}
		if got := isSecondWipe(c.bypass, map[*attempt]int{a: c.arrivals}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestOnlyRepeatedRestoreMayStayUndecided(t *testing.T) {
	t.Parallel()
	const unchanged = "the container is as it was, to the byte"
	repeat := cluster.Effect{Kind: cluster.GuestRestored, Auth: "token", UPID: "second:token:"}

	for name, c := range map[string]struct {
		detail string
		effect cluster.Effect
		want   bool
	}{
		"the repeat":         {detail: unchanged, effect: repeat, want: true},
		"another reason":     {detail: "the guest is locked", effect: repeat},
		"the attempt's task": {detail: unchanged, effect: cluster.Effect{Kind: repeat.Kind, Auth: "token", UPID: "first:token:"}},
		"another attempt":    {detail: unchanged, effect: cluster.Effect{Kind: repeat.Kind, Auth: "other", UPID: "second:other:"}},
		"another effect":     {detail: unchanged, effect: cluster.Effect{Kind: cluster.GuestStarted, Auth: "token", UPID: repeat.UPID}},
	} {
		it := ops.RecoveryItem{UPID: "first:token:", Indeterminate: true, Detail: c.detail}
		effects := func() []cluster.Effect { return []cluster.Effect{c.effect} }
		if got := isUndecidedAfterSecondRestore(it, effects); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
