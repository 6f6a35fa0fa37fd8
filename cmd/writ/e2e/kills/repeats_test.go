package kills_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	bypasses "github.com/writ-pve/writ/domain/outside"
)

// This file has what the service rightly does after the cluster has delivered a request twice.

// isSecondWipe reports whether a bypass is the repeat of an attempt's wipe. Disks are wiped as root@pam, so the service can't tell
// that task from root's own, and must raise an alarm. sent counts each attempt's requests that arrived.
func isSecondWipe(bypass bypasses.Destroyed, sent map[*attempt]int) bool {
	for a, arrivals := range sent {
		on := a.intent.Target
		isSameDisk := on.Disk != "" && on.Disk == bypass.Target.Disk && on.Node == bypass.Target.Node
		hasOtherTask := a.task != "" && a.task != bypass.UPID
		if isSameDisk && hasOtherTask && arrivals > 1 {
			return true
		}
	}
	return false
}

// looksUnrestored reports whether an op waits for people because a second task has restored its container again. That gives the
// volumes their first names back, so the container looks as if nothing had happened.
func looksUnrestored(it ops.RecoveryItem, effects func() []cluster.Effect) bool {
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
		bypass   bypasses.Destroyed
		task     string
		arrivals int
		want     bool
	}{
		"the repeat":         {bypass: bypasses.Destroyed{Target: disk, UPID: "second"}, task: "first", arrivals: 2, want: true},
		"the attempt's task": {bypass: bypasses.Destroyed{Target: disk, UPID: "first"}, task: "first", arrivals: 2},
		"no repeat":          {bypass: bypasses.Destroyed{Target: disk, UPID: "second"}, task: "first", arrivals: 1},
		"no task on record":  {bypass: bypasses.Destroyed{Target: disk, UPID: "second"}, arrivals: 2},
		"another disk": {
			bypass: bypasses.Destroyed{Target: op.Target{Node: "pve1", Disk: "/dev/sdc"}, UPID: "second"}, task: "first", arrivals: 2,
		},
	} {
		a := &attempt{intent: op.Intent{Target: disk}, task: c.task}
		if got := isSecondWipe(c.bypass, map[*attempt]int{a: c.arrivals}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestOnlyRepeatedRestoreMayStayUndecided(t *testing.T) {
	t.Parallel()
	it := ops.RecoveryItem{UPID: "first:token:", Indeterminate: true, Detail: "the container is as it was, to the byte"}

	for name, c := range map[string]struct {
		effect cluster.Effect
		want   bool
	}{
		"the repeat":         {effect: cluster.Effect{Kind: cluster.GuestRestored, Auth: "token", UPID: "second:token:"}, want: true},
		"the attempt's task": {effect: cluster.Effect{Kind: cluster.GuestRestored, Auth: "token", UPID: it.UPID}},
		"another attempt":    {effect: cluster.Effect{Kind: cluster.GuestRestored, Auth: "other", UPID: "second:other:"}},
	} {
		if got := looksUnrestored(it, func() []cluster.Effect { return []cluster.Effect{c.effect} }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
