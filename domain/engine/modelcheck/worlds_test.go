package modelcheck_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// check plays a world in which nothing may go wrong.
func check(t *testing.T, m *memo, b bounds) {
	t.Helper()
	r := newWorld(m, b, 0).explore()
	if r.wrong != "" {
		t.Fatalf("%v: %v", b, r)
	}
	last := 1
	if m.order.Nonce != "" { // a benign op has one attempt
		last = int(b.submit[0] + b.submit[1])
	}
	for n := 1; n <= last; n++ {
		if success := fmt.Sprint(n, " succeeded"); !r.ends[success] {
			t.Errorf("%v: attempt %d never succeeds. It can end as %v", b, n, r.ends)
		}
	}
	t.Logf("%v: %d states", b, r.states)
}

func TestAnyFaultForEveryClass(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, c := range optest.Classes() {
		t.Run(string(c), func(t *testing.T) {
			own, shared := faults{anyFault: 1, launch: 1}, faults{anyFault: 1}
			if slowtest.LongWanted() {
				own, shared = faults{anyFault: 2}, faults{anyFault: 2}
			}
			check(t, newMemo(t, c), bounds{submit: alone, lifts: true, passes: 1, faults: own})
			check(t, newMemo(t, c), bounds{submit: alone, shared: true, passes: 1, faults: shared})
		})
	}
}

// One submission of a writ, or two: to one instance, or to two that take over from each other.
var (
	alone = [2]uint8{1, 0}
	one   = [2]uint8{2, 0}
	two   = [2]uint8{1, 1}
)

var quickWorlds = map[op.Class][]bounds{
	op.GuestDestroy: {{submit: one, faults: faults{launch: 1}}, {submit: one, faults: faults{crash: 1}}},
}

var smallWorlds = map[op.Class][]bounds{
	op.GuestDestroy: {
		{submit: one, lifts: true, passes: 1, faults: faults{launch: 1, question: 1}},
		{submit: one, passes: 1, faults: faults{store: 2}},
		{submit: one, shared: true, passes: 1, faults: faults{crash: 1, launch: 1, lifting: 1}},
		{submit: two, passes: 1, faults: faults{takeover: 1, launch: 1}},
	},
	op.GuestStop: {
		{submit: one, faults: faults{launch: 1, others: 1}},
	},
}

var mediumWorlds = map[op.Class][]bounds{
	op.GuestDestroy: {
		{submit: one, lifts: true, faults: faults{crash: 1, launch: 1}},
		{submit: two, faults: faults{takeover: 1, store: 1}},
	},
	op.GuestStop: {
		{submit: one, faults: faults{crash: 1, launch: 1, others: 1, undoing: 1}},
	},
}

var largeWorlds = map[op.Class][]bounds{
	op.GuestDestroy: {
		{submit: one, lifts: true, passes: 1, faults: faults{anyFault: 1}},
		{submit: one, lifts: true, faults: faults{crash: 3}},
		{submit: one, passes: 1, faults: faults{crash: 1, store: 1, launch: 1}},
		{submit: one, passes: 1, faults: faults{store: 1, launch: 1, question: 1, lifting: 1}},
		{submit: one, faults: faults{crash: 1, launch: 1, forgetting: 1, lifting: 1}},
		{submit: one, shared: true, passes: 1, faults: faults{store: 1, launch: 1, question: 1, lifting: 1}},
		{submit: two, lifts: true, passes: 1, faults: faults{takeover: 1, launch: 1}},
		{submit: two, passes: 1, faults: faults{takeover: 1, launch: 1, question: 1, lifting: 1}},
		{submit: two, faults: faults{takeover: 1, store: 1, launch: 1}},
		{submit: two, faults: faults{takeover: 1, store: 1, crash: 1}},
		{submit: two, passes: 1, faults: faults{takeover: 2}},
		{submit: two, shared: true, passes: 1, faults: faults{takeover: 1, launch: 1, lifting: 1}},
	},
	op.RestoreOverwrite: {
		{submit: one, faults: faults{crash: 1, launch: 1, forgetting: 1, lifting: 1}},
		{submit: two, passes: 1, faults: faults{takeover: 1, launch: 1}},
	},
	op.SnapshotRollback: {
		{submit: two, passes: 1, faults: faults{takeover: 1, launch: 1, question: 1}},
	},
	op.SnapshotDelete: {
		{submit: one, passes: 1, faults: faults{store: 1, launch: 1, others: 1, undoing: 1}},
	},
	op.VolumeDelete: {
		{submit: one, faults: faults{crash: 1, launch: 1, forgetting: 1, others: 1, undoing: 1}},
	},
	op.GuestStop: {
		{submit: two, passes: 1, faults: faults{takeover: 1, launch: 1, others: 1, undoing: 1}},
	},
	op.GuestStart: {
		{submit: alone, passes: 1, faults: faults{takeover: 1, store: 1, launch: 1, others: 1}},
	},
}

func TestTwoSubmissionsOfOneWrit(t *testing.T) {
	for _, class := range optest.Classes() {
		worlds := slices.Concat(smallWorlds[class], mediumWorlds[class])
		if !slowtest.Wanted() {
			worlds = quickWorlds[class]
		}
		if slowtest.LongWanted() {
			worlds = append(worlds, largeWorlds[class]...)
		}
		if len(worlds) == 0 {
			continue
		}
		t.Run(string(class), func(t *testing.T) {
			for _, b := range worlds {
				check(t, newMemo(t, class), b)
			}
		})
	}
}

// checkByLevel plays the slow worlds of a class, and adds the long ones if that level is wanted.
func checkByLevel(t *testing.T, c op.Class, slow []bounds, long ...bounds) {
	t.Helper()
	t.Run(string(c), func(t *testing.T) {
		worlds := slow
		if slowtest.LongWanted() {
			worlds = slices.Concat(slow, long)
		}
		for _, b := range worlds {
			check(t, newMemo(t, c), b)
		}
	})
}

// takeData are the classes that a wait holds and a keep bars.
var takeData = []op.Class{
	op.GuestDestroy, op.RestoreOverwrite, op.SnapshotRollback, op.SnapshotDelete, op.VolumeDelete, op.BackupDelete, op.StorageWipe,
}

func TestKeepAtEveryStep(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, c := range append(slices.Clip(takeData), op.GuestSetAside) {
		checkByLevel(t, c, []bounds{{submit: alone, faults: faults{keep: 1, question: 1}}},
			bounds{submit: alone, lifts: true, passes: 1, faults: faults{keep: 1, anyFault: 1}},
			bounds{submit: alone, shared: true, passes: 1, faults: faults{keep: 1, anyFault: 1}},
		)
	}
	checkByLevel(t, op.GuestDestroy, []bounds{{submit: alone, faults: faults{keep: 1, launch: 1, takeover: 1}}},
		bounds{submit: one, lifts: true, faults: faults{keep: 1, crash: 1, launch: 1}},
		bounds{submit: two, faults: faults{keep: 1, takeover: 1, launch: 1}},
	)
}

func TestWaitAtEveryStep(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, c := range takeData {
		checkByLevel(t, c, []bounds{{submit: alone, faults: faults{wait: 1, question: 1}}},
			bounds{submit: alone, lifts: true, faults: faults{wait: 1, anyFault: 1}},
		)
	}
	checkByLevel(t, op.GuestDestroy, []bounds{{submit: one, faults: faults{wait: 1, keep: 1}}})
}

func TestNoAtEveryStep(t *testing.T) {
	slowtest.OnlyInCI(t)
	checkByLevel(t, op.GuestDestroy, []bounds{{submit: one, faults: faults{no: 1, question: 1}}},
		bounds{submit: alone, lifts: true, passes: 1, faults: faults{no: 1, anyFault: 1}},
		bounds{submit: one, lifts: true, faults: faults{no: 1, crash: 1, launch: 1}},
		bounds{submit: one, faults: faults{no: 1, store: 1}},
		bounds{submit: one, shared: true, faults: faults{no: 1, launch: 1, question: 1}},
		bounds{submit: two, faults: faults{no: 1, takeover: 1}},
	)
}

func TestWaitsForATurn(t *testing.T) {
	slowtest.OnlyInCI(t)
	checkByLevel(t, op.GuestDestroy, []bounds{
		{submit: alone, faults: faults{queue: 2, question: 1}},
		{submit: alone, faults: faults{queue: 1, no: 1, keep: 1, stop: 1}},
	}, bounds{submit: two, faults: faults{queue: 1, takeover: 1}})
}

func TestRunLetsGoOfSilentHost(t *testing.T) {
	slowtest.OnlyInCI(t)
	check(t, newMemo(t, op.GuestDestroy), bounds{submit: one, faults: faults{silence: 1, keep: 1}})
}

// If a world is wrong in one thing, the judge finds it.
func TestFlawsAreFound(t *testing.T) {
	canStillAct := "without effect, but its request can still have one"
	for name, x := range map[string]struct {
		flaw   flaw
		class  op.Class
		bounds bounds
		want   string
	}{
		"claims are equal":       {sameClaims, op.GuestDestroy, bounds{submit: one}, "two claims were confirmed"},
		"store forgets an event": {storeForgets, op.GuestDestroy, bounds{submit: alone}, "announcement is not on record"},
		"timeout counts as proof": {
			timeoutIsProof, op.GuestDestroy, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"timeout counts as proof, benign class": {
			timeoutIsProof, op.GuestStart, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"no fence": {
			noFence, op.GuestDestroy, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"no fence, class without one": {
			noFence, op.SnapshotRollback, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"fence leaves the token valid": {
			fenceLeavesToken, op.GuestDestroy, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"fence leaves the guest unprotected": {
			fenceLeavesGuest, op.GuestDestroy, bounds{submit: alone, faults: faults{launch: 1}}, canStillAct,
		},
		"fence leaves the token's name free": {
			fenceLeavesNameFree, op.GuestDestroy, bounds{submit: two, faults: faults{takeover: 1, lifting: 1}}, canStillAct,
		},
		"another attempt's task is adopted":   {anyTask, op.GuestDestroy, bounds{submit: one, faults: faults{launch: 1}}, canStillAct},
		"exit status counts as proof":         {believesTask, op.GuestDestroy, bounds{submit: alone}, "but its request had one"},
		"exit status counts as proof, benign": {believesTask, op.SnapshotCreate, bounds{submit: alone}, "but its request had one"},
		"others stopped the guest": {
			takesOthers, op.GuestStop, bounds{submit: alone, faults: faults{others: 1}}, "but its request had no effect",
		},
		"others made a backup": {
			takesOthers, op.BackupCreate, bounds{submit: alone, faults: faults{others: 1}}, "but its request had no effect",
		},
		"superseded instance recovers newer claim": {
			recoversLater, op.GuestDestroy,
			bounds{submit: two, passes: 1, faults: faults{takeover: 1}},
			"another copy of the ledger is suspected",
		},
		"people lift the protection too early": {
			liftsEarly, op.GuestDestroy, bounds{submit: alone, faults: faults{launch: 1, lifting: 1}}, canStillAct,
		},
		"host holds a request for too long": {
			hostHoldsLonger, op.GuestDestroy, bounds{submit: alone, lifts: true, faults: faults{launch: 1}}, canStillAct,
		},
		"superseded instance lifts a newer fence": {
			liftsLate, op.GuestDestroy, bounds{submit: two, lifts: true, faults: faults{takeover: 1, launch: 2}}, canStillAct,
		},
	} {
		if x.flaw == liftsLate && !slowtest.LongWanted() {
			continue // it takes two lost launches and a takeover
		}
		t.Run(name, func(t *testing.T) {
			if r := newWorld(newMemo(t, x.class), x.bounds, x.flaw).explore(); !strings.Contains(r.wrong, x.want) {
				t.Fatalf("got %v after %d states, want %q", r, r.states, x.want)
			}
		})
	}
}

// If a world is wrong in how it treats people or turns, the judge finds it.
func TestBrokenPromisesAreFound(t *testing.T) {
	slowtest.OnlyInCI(t)
	const sent, acted = "people have stopped it in time", "had an effect after people had kept the guest"
	for name, x := range map[string]struct {
		flaw   flaw
		bounds bounds
		want   string
	}{
		"record lacks the keep":          {recordLacksKeep, bounds{submit: alone, faults: faults{keep: 1}}, sent},
		"new wait is missed":             {newWaitIsMissed, bounds{submit: alone, faults: faults{wait: 1}}, sent},
		"keep ignores the lock":          {keepIgnoresLock, bounds{submit: alone, faults: faults{keep: 1}}, sent},
		"keep ignores a parked op":       {keepIgnoresParkedOp, bounds{submit: alone, faults: faults{keep: 1, silence: 1}}, acted},
		"keep comes before the recovery": {keepsBeforeRecovery, bounds{submit: alone, faults: faults{keep: 1, crash: 1}}, acted},
		"late no is missed":              {lateNoIsMissed, bounds{submit: one, faults: faults{no: 1}}, sent},
		"late no reads the op only once": {noReadsOnce, bounds{submit: one, faults: faults{no: 1}}, sent},
		"turn hides its wait":            {turnHidesWait, bounds{submit: alone, faults: faults{queue: 1}}, "before its wait for a turn"},
	} {
		t.Run(name, func(t *testing.T) {
			if r := newWorld(newMemo(t, op.GuestDestroy), x.bounds, x.flaw).explore(); !strings.Contains(r.wrong, x.want) {
				t.Fatalf("got %v after %d states, want %q", r, r.states, x.want)
			}
		})
	}
}

// docs/robustness.md excludes requests that are delivered twice. -v shows the shortest history.
func TestRequestsDeliveredTwiceAreNotCovered(t *testing.T) {
	r := newWorld(newMemo(t, op.GuestDestroy), bounds{submit: alone, faults: faults{delivered: 1}}, 0).explore()
	if !strings.Contains(r.wrong, "without effect") {
		t.Fatalf("got %v, want an effect against the record. If that can't happen any more, change docs/robustness.md", r)
	}
	t.Log(r)
}
