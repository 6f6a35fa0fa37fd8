package bin_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

func TestTransitions(t *testing.T) {
	var table strings.Builder
	for _, from := range bin.States() {
		for _, typ := range bin.WaitEventTypes() {
			if to, err := bin.Transition(from, typ); err == nil {
				fmt.Fprintf(&table, "%-11s %-19s %s\n", from, typ, to)
			}
		}
	}
	golden.Compare(t, "testdata/transitions.txt", table.String())
}

const (
	nonce = op.Nonce("0123456789abcdef0123456789abcdef")
	aDay  = 24 * time.Hour
)

var (
	start = time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	day   = start.Add(2 * aDay)
	terms = bin.Terms{UndoSeconds: int64(2 * aDay / time.Second)}
)

// asItWas is guest 105 in the recycle bin.
func asItWas() op.Observed {
	return op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: 105, Name: "web",
		SMBIOSUUID: "a", VMGenID: "a", Status: "stopped", Protection: true,
		InBin: string(setAside[:8]), Config: op.ConfigSeen{Fingerprint: "f"},
	}
}

// guestsInEachState returns guest 105 after each event of two ways through the machine.
func guestsInEachState(t *testing.T) map[bin.State]bin.Guest {
	t.Helper()
	order := bin.Order{
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		MadeAt: start, NotBefore: day, ExpiresAt: day.Add(7 * aDay), SetAside: setAside,
		Draft: bin.Draft{Identity: bin.IdentityOf(asItWas()), Terms: terms, Config: "f"},
	}
	began := &bin.Began{
		Check: bin.Check{OffAt: start}, Fingerprint: bin.Fingerprint{Config: "f", Protection: true, Line: true},
		Since: start, Day: day, MarkedAt: start,
	}
	all := map[bin.State]bin.Guest{bin.StateNone: bin.New(bin.GuestStream(105))}
	for _, way := range [][]bin.Event{
		{&bin.Ordered{Order: order}, began, &bin.DayCame{}, &bin.Released{Check: bin.Check{OffAt: day}, Attempt: 1}, &bin.Destroyed{}},
		{&bin.Ordered{Order: order}, began, &bin.Stranded{}, &bin.Kept{Cause: bin.KeptByPerson}, &bin.MarksRemoved{}},
	} {
		g := all[bin.StateNone]
		for _, e := range way {
			var err error
			*e.Head() = bin.Header{Request: nonce, At: day}
			if g, err = g.Apply(e); err != nil {
				t.Fatal(err)
			}
			all[g.State] = g
		}
	}
	if len(all) != len(bin.States()) {
		t.Fatalf("got guests in %d states, want all", len(all))
	}
	return all
}

// A situation is what Next is called with.
type situation struct {
	look   bin.Look
	policy bin.Terms
	now    time.Time
}

// A variant changes a situation. Harmless ones don't stand in the way of a destroy.
type variant struct {
	name     string
	harmless bool
	change   func(*situation)
}

func dimensions() [][]variant {
	same := func(name string) variant { return variant{name, true, func(*situation) {}} }
	guest := func(name string, change func(*bin.Seen)) variant {
		return variant{name, false, func(s *situation) { change(s.look.Guest) }}
	}
	withOp := func(name string, harmless bool, o op.Op) variant {
		return variant{name, harmless, func(s *situation) { s.look.Op = o }}
	}
	at := func(name string, harmless bool, now time.Time) variant {
		return variant{name, harmless, func(s *situation) { s.now = now }}
	}
	return [][]variant{{
		same("as it was"),
		{"not read", false, func(s *situation) { s.look.Guest = nil }},
		guest("gone", func(g *bin.Seen) { g.Observed = op.Observed{} }),
		guest("another guest", func(g *bin.Seen) { g.SMBIOSUUID, g.VMGenID, g.InBin = "b", "b", "" }),
		guest("unprotected", func(g *bin.Seen) { g.Protection = false }),
		guest("running", func(g *bin.Seen) { g.Status = "running" }),
		guest("started", func(g *bin.Seen) { g.Started = "UPID:qmstart" }),
		guest("history lost", func(g *bin.Seen) { g.HistoryLost = "too short" }),
		guest("a node is off", func(g *bin.Seen) { g.NodeOff = "pve2" }),
		guest("changed", func(g *bin.Seen) { g.Config.Fingerprint = "g" }),
		guest("autostart", func(g *bin.Seen) { g.Config.Autostart = true }),
		guest("line removed", func(g *bin.Seen) { g.InBin = "" }),
		guest("without marks", func(g *bin.Seen) { g.InBin, g.Protection = "", false }),
		guest("locked", func(g *bin.Seen) { g.Obstacles = op.Obstacles{{Field: "lock", Text: "backup"}} }),
	}, {
		same("surveyed"),
		{"not surveyed", false, func(s *situation) { s.look.Survey = nil }},
		{"a disk in use", false, func(s *situation) { s.look.Survey.Obstacles = op.Obstacles{{Field: "users", Text: "qemu/106"}} }},
		{"changed during the survey", false, func(s *situation) { s.look.Survey.Config.Fingerprint = "g" }},
	}, {
		withOp("no op", true, op.Op{State: op.Absent}),
		withOp("interrupted", true, op.Op{State: op.StateFailedClean, Attempt: 1, Failed: &op.Failed{Kind: op.KindInterrupted}}),
		withOp("in flight", false, op.Op{State: op.StateLaunching}),
		withOp("succeeded", false, op.Op{State: op.StateSucceeded}),
		withOp("failed", false, op.Op{State: op.StateFailed, Launching: &op.Launching{}, Failed: &op.Failed{}, Since: day}),
		withOp("withdrawn", false, op.Op{State: op.StateVoided, Voided: &op.Voided{VoidedBy: "alice"}}),
		withOp("refused", false, op.Op{State: op.StateVoided, Voided: &op.Voided{VoidedBy: "(gate)"}}),
	}, {
		at("on its day", true, day), at("before its day", false, day.Add(-time.Second)), at("expired", false, day.Add(7*aDay)),
	}, {
		same("approved"),
		{"not approved", false, func(s *situation) { s.look.Approvals, s.look.ApprovedAt = 0, time.Time{} }},
		{"approved late", false, func(s *situation) { s.look.ApprovedAt = s.now }},
	}, {
		same("all is well"),
		{"halted", false, func(s *situation) { s.look.Halted = "a wrong clock" }},
		{"frozen", false, func(s *situation) { s.look.Frozen = "an incident" }},
		{"fenced", false, func(s *situation) { s.look.FencedUntil = s.now.Add(time.Minute) }},
		{"just unfrozen", false, func(s *situation) { s.look.UnfrozenAt = s.now }},
		{"a longer undo", false, func(s *situation) { s.policy.UndoSeconds *= 2 }},
		{"a backup is demanded", false, func(s *situation) { s.policy.Backup = gate.BackupExists }},
		{"people want to keep it", false, func(s *situation) { s.look.Keep = &bin.Kept{} }},
	}}
}

// each calls f with every combination of one variant of each dimension.
func each(dims [][]variant, chosen []variant, f func([]variant)) {
	if len(dims) == 0 {
		f(chosen)
		return
	}
	for _, v := range dims[0] {
		each(dims[1:], append(chosen, v), f)
	}
}

func TestNextInEverySituation(t *testing.T) {
	recorded := make(map[string]bool)
	guests := slices.Collect(maps.Values(guestsInEachState(t)))
	detaching, err := guestsInEachState(t)[bin.StateDue].Apply(&bin.DetachBegan{Header: bin.Header{Request: nonce, At: day}, Digest: "d", Line: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range append(guests, detaching) {
		state := g.State
		each(dimensions(), nil, func(variants []variant) {
			s := situation{policy: terms, look: bin.Look{
				Approvals: 1, ApprovedAt: start, MarkedAt: start,
				Guest: &bin.Seen{Observed: asItWas(), At: start.Add(time.Hour)}, Survey: &bin.Seen{Observed: asItWas()},
			}}
			harmless := true
			for _, v := range variants {
				v.change(&s)
				harmless = harmless && v.harmless
			}
			step := bin.Next(g, s.look, s.policy, s.now)
			fail := func(format string, args ...any) {
				t.Helper()
				for _, v := range variants {
					format += ", " + v.name
				}
				t.Fatalf("%s: %s", state, fmt.Sprintf(format, args...))
			}
			if _, released := step.Event.(*bin.Released); released != (harmless && state == bin.StateDue && g.Detaching == nil) {
				fail("released: %t", released)
			}
			switch {
			case step.Do == bin.Mark && !g.Wants(op.Intent{Class: op.GuestSetAside, Params: op.Params{SetAside: string(setAside)}}),
				step.Do == bin.Unmark && !g.Wants(op.Intent{Class: op.GuestKeep, Params: op.Params{SetAside: string(setAside)}}):
				fail("the engine would refuse step %d", step.Do)
			case step.Do == bin.Unmark && state == bin.StateLeaving && s.now.Before(s.look.FencedUntil):
				fail("it lifts a fence")
			case step.Do == bin.Read && s.look.Guest != nil && !step.Routine && state != bin.StateKept:
				fail("it reads the guest again")
			case step.Do == bin.Idle && state.Active() && !step.At.After(s.now):
				fail("it is forgotten, or polled: next at %s", step.At)
			case step.Do != bin.Record:
				return
			}
			*step.Event.Head() = bin.Header{Request: nonce, At: s.now}
			if _, err := g.Apply(step.Event); err != nil {
				fail("%v", err)
			}
			recorded[step.Event.Type()] = true
		})
	}
	for _, typ := range bin.WaitEventTypes() {
		byCallers := slices.Contains([]string{bin.TypeOrdered, bin.TypeReplaced, bin.TypeDetachBegan, bin.TypeKeepCarried}, typ)
		if recorded[typ] == byCallers {
			t.Errorf("Next records %s: %t", typ, recorded[typ])
		}
	}
}

func TestStreamRejectsEventsThatShortenTheWait(t *testing.T) {
	guests := guestsInEachState(t)
	early := bin.Header{Request: nonce, At: day.Add(-time.Second)}
	for name, c := range map[string]struct {
		state bin.State
		event bin.Event
	}{
		"an early day":     {bin.StateWaiting, &bin.DayCame{Header: early}},
		"an early release": {bin.StateDue, &bin.Released{Header: early}},
		"an earlier day":   {bin.StateWaiting, &bin.DayMoved{Header: early, Day: early.At}},
		"another request":  {bin.StateDue, &bin.Released{Header: bin.Header{Request: setAside, At: day}}},
		"a kept guest":     {bin.StateLeaving, &bin.Released{Header: bin.Header{Request: nonce, At: day}}},
		"marks of two stays": {
			bin.StateWaiting, &bin.Replaced{Header: early, Order: bin.Order{Target: guests[bin.StateWaiting].Order.Target}},
		},
	} {
		if _, err := guests[c.state].Apply(c.event); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestOnlyProofMakesAnotherGuest(t *testing.T) {
	vm := bin.Identity{Type: op.QEMU, Name: "web", SMBIOSUUID: "a", VMGenID: "a", CTime: 1, MACs: []string{"a"}}
	container := bin.Identity{Type: op.LXC, Name: "web", MACs: []string{"a"}}
	for name, c := range map[string]struct {
		kept   bin.Identity
		change func(*bin.Identity)
		other  bool
	}{
		"renamed":                          {vm, func(i *bin.Identity) { i.Name = "shop" }, false},
		"rolled back":                      {vm, func(i *bin.Identity) { i.VMGenID = "b" }, false},
		"its UUID edited":                  {vm, func(i *bin.Identity) { i.SMBIOSUUID = "b" }, false},
		"a clone":                          {vm, func(i *bin.Identity) { i.SMBIOSUUID, i.VMGenID, i.MACs = "b", "b", []string{"b"} }, true},
		"its UUID edited after a rollback": {vm, func(i *bin.Identity) { i.SMBIOSUUID, i.VMGenID = "b", "b" }, false},
		"made again with a fixed UUID":     {vm, func(i *bin.Identity) { i.VMGenID, i.CTime = "b", 2 }, true},
		"a container now":                  {vm, func(i *bin.Identity) { *i = container }, true},
		"a renamed container":              {container, func(i *bin.Identity) { i.Name = "shop" }, false},
		"a new network card":               {container, func(i *bin.Identity) { i.MACs = []string{"b"} }, false},
		"another container":                {container, func(i *bin.Identity) { i.Name, i.MACs = "shop", []string{"b"} }, true},
	} {
		now := c.kept
		if c.change(&now); (bin.Covering([]bin.Keep{{Identity: c.kept}}, now) == nil) != c.other {
			t.Errorf("%s: want another guest: %t", name, c.other)
		}
	}
}

// People have settled the op that marked it as unknown, so no success will ever be on record.
func TestMarksWithoutARecordStrandAGuestAfterADay(t *testing.T) {
	g := guestsInEachState(t)[bin.StateEntering]
	seen := &bin.Seen{Observed: asItWas(), Obstacles: op.Obstacles{{Field: op.FieldProtection, Text: "the guest is protected"}}}
	if step := bin.Next(g, bin.Look{Guest: seen}, terms, g.At.Add(time.Hour)); step.Do != bin.Hold {
		t.Errorf("after an hour: got %+v, want it held", step)
	}
	if step := bin.Next(g, bin.Look{Guest: seen}, terms, g.At.Add(aDay)); step.Event == nil || step.Event.Type() != bin.TypeStranded {
		t.Errorf("after a day: got %+v, want it stranded", step)
	}
}

func TestStreamRejectsReleaseDuringDetachAndUnannouncedFingerprint(t *testing.T) {
	head := bin.Header{Request: nonce, At: day}
	due := guestsInEachState(t)[bin.StateDue]
	g, err := due.Apply(&bin.DetachBegan{Header: head, After: "g"})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []bin.Event{&bin.Released{Header: head}, &bin.DetachBegan{Header: head}, &bin.DetachEnded{Header: head, Config: "h"}} {
		if _, err := g.Apply(e); err == nil {
			t.Errorf("%s can follow", e.Type())
		}
	}
	g, err = g.Apply(&bin.DetachEnded{Header: head, Config: "g"})
	if err != nil || g.Began.Fingerprint.Config != "g" || due.Began.Fingerprint.Config != "f" {
		t.Errorf("got %+v, %v; want only the new guest to have the new fingerprint", g.Began, err)
	}
}

// The host's list of guests doesn't show that another guest has taken the VMID.
func TestGuestThatAwaitsItsShutdownIsReadDaily(t *testing.T) {
	g := guestsInEachState(t)[bin.StateEntering]
	for name, c := range map[string]struct {
		seenAt, now time.Time
		want        bin.Action
	}{
		"just requested":      {time.Time{}, g.At.Add(time.Hour), bin.Idle},
		"requested yesterday": {time.Time{}, g.At.Add(aDay), bin.Read},
		"read today":          {g.At.Add(time.Hour), g.At.Add(aDay), bin.Idle},
	} {
		step := bin.Next(g, bin.Look{AwaitsStop: true, SeenAt: c.seenAt}, terms, c.now)
		if step.Do != c.want {
			t.Errorf("%s: got action %d, want %d", name, step.Do, c.want)
		}
	}
}

// People have kept the guest in the time that a restore has lost, so it has no marks any more.
func TestStrandedGuestIsReadOnceAfterRestoreRepeatsItsKeep(t *testing.T) {
	restoredAt := day.Add(time.Hour)
	g, err := guestsInEachState(t)[bin.StateStranded].Apply(&bin.KeepCarried{
		Header: bin.Header{Request: nonce, At: restoredAt}, Guest: op.Guest{Type: op.QEMU, VMID: 105}, Identity: bin.IdentityOf(asItWas()),
	})
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		seenAt time.Time
		want   bin.Action
	}{
		"last read before the restore": {restoredAt.Add(-time.Minute), bin.Read},
		"read since":                   {restoredAt.Add(time.Minute), bin.Idle},
	} {
		step := bin.Next(g, bin.Look{SeenAt: c.seenAt}, terms, restoredAt.Add(time.Hour))
		if step.Do != c.want {
			t.Errorf("%s: got action %d, want %d", name, step.Do, c.want)
		}
	}
}
