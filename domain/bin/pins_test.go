package bin_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func TestNextStepOfPins(t *testing.T) {
	guests := guestsInEachState(t)
	now, never := day, time.Time{}
	recently := now.Add(-time.Minute)
	none := bin.Pins{State: bin.PinsNone}
	pending := bin.Pins{State: bin.PinsPending, SetAside: setAside, At: recently}
	set := bin.Pins{State: bin.PinsSet, SetAside: setAside, At: recently}
	setLongAgo := bin.Pins{State: bin.PinsSet, SetAside: setAside, At: now.Add(-aDay)}
	ofEarlierStay := bin.Pins{State: bin.PinsSet, SetAside: nonce[1:] + "0", At: recently}
	atRisk := bin.PinLook{AtRisk: true}

	for name, c := range map[string]struct {
		guest bin.State
		pins  bin.Pins
		look  bin.PinLook
		want  bin.PinAction
		at    time.Time
	}{
		"not marked yet":        {guest: bin.StateEntering, pins: none, look: atRisk, want: bin.PinIdle, at: never},
		"no job prunes":         {guest: bin.StateWaiting, pins: none, want: bin.PinIdle, at: never},
		"at risk":               {guest: bin.StateWaiting, pins: none, look: atRisk, want: bin.PinAll, at: now},
		"stranded":              {guest: bin.StateStranded, pins: none, look: atRisk, want: bin.PinAll, at: now},
		"half done":             {guest: bin.StateWaiting, pins: pending, look: atRisk, want: bin.PinAll, at: now},
		"all set":               {guest: bin.StateWaiting, pins: set, look: atRisk, want: bin.PinIdle, at: recently.Add(aDay)},
		"daily check":           {guest: bin.StateWaiting, pins: setLongAgo, look: atRisk, want: bin.PinAll, at: now},
		"removed again":         {guest: bin.StateWaiting, pins: ofEarlierStay, look: atRisk, want: bin.PinAll, at: now},
		"destroy is running":    {guest: bin.StateDestroying, pins: set, look: atRisk, want: bin.PinIdle, at: never},
		"leaving":               {guest: bin.StateLeaving, pins: set, want: bin.UnpinAll, at: now},
		"kept half-way":         {guest: bin.StateKept, pins: pending, want: bin.UnpinAll, at: now},
		"kept without pins":     {guest: bin.StateKept, pins: none, want: bin.PinIdle, at: never},
		"destroyed":             {guest: bin.StateGone, pins: set, want: bin.UnpinAll, at: now},
		"found after a restore": {guest: bin.StateNone, pins: pending, want: bin.UnpinAll, at: now},
		"checked today": {
			guest: bin.StateWaiting, pins: setLongAgo, look: bin.PinLook{AtRisk: true, PinnedAt: now}, want: bin.PinIdle, at: now.Add(aDay),
		},
		"destroy needs room": {
			guest: bin.StateDue, pins: set, look: bin.PinLook{AtRisk: true, NeedsRoom: true}, want: bin.PinAll, at: now,
		},
		"restore is unchecked": {
			guest: bin.StateNone, pins: pending, look: bin.PinLook{Unchecked: true}, want: bin.PinIdle, at: now.Add(time.Minute),
		},
		"a pin may still arrive": {
			guest: bin.StateKept, pins: set, look: bin.PinLook{UnpinnedAt: now}, want: bin.PinIdle, at: now.Add(15 * time.Minute),
		},
		"last check": {
			guest: bin.StateKept, pins: set, look: bin.PinLook{UnpinnedAt: now.Add(-15 * time.Minute)}, want: bin.UnpinAgain, at: now,
		},
	} {
		if got, at := c.pins.Next(guests[c.guest], c.look, now); got != c.want || !at.Equal(c.at) {
			t.Errorf("%s: got action %d at %s, want %d at %s", name, got, at, c.want, c.at)
		}
	}
}

func TestPlanPins(t *testing.T) {
	listed := func(name string, change func(*host.ListedBackup)) host.ListedBackup {
		b := host.ListedBackup{
			Target: op.Target{Volume: name}, Guest: op.Guest{Type: op.QEMU, VMID: 105}, Began: start.Add(-time.Hour), Pinnable: true,
		}
		change(&b)
		return b
	}
	backups := []host.ListedBackup{
		listed("later and protected", func(b *host.ListedBackup) { b.Began, b.Protected = start.Add(time.Hour), true }),
		listed("just after", func(b *host.ListedBackup) { b.Began = start.Add(5 * time.Second) }),
		listed("empty", func(b *host.ListedBackup) { b.Pinnable = false }),
		listed("renamed and protected", func(b *host.ListedBackup) { b.Pinnable, b.Protected = false, true }),
		listed("earlier", func(*host.ListedBackup) {}),
		listed("of a container", func(b *host.ListedBackup) { b.Guest.Type, b.Protected = op.LXC, true }),
	}
	names := func(targets []op.Target) (all []string) {
		for _, target := range targets {
			all = append(all, target.Volume)
		}
		return all
	}

	for name, c := range map[string]struct {
		limit     int
		nodeAhead int64
		exposed   []string
		room      int
	}{
		"no limit":                {limit: -1, exposed: []string{"earlier"}, room: 1},
		"one place stays free":    {limit: 5, exposed: []string{"earlier"}, room: 2},
		"the free place is taken": {limit: 2, exposed: []string{"earlier"}, room: -1},
		"the node is ahead":       {limit: -1, nodeAhead: 10, exposed: []string{"just after", "earlier"}, room: 2},
		"the node is behind":      {limit: -1, nodeAhead: -7200, exposed: []string{"earlier"}, room: 1},
	} {
		g := guestsInEachState(t)[bin.StateWaiting]
		g.NodeAhead = c.nodeAhead
		plan := g.PlanPins(host.BackupList{Backups: backups, MaxProtected: c.limit})
		if !slices.Equal(names(plan.Exposed), c.exposed) || plan.Room != c.room ||
			!slices.Equal(names(plan.Protected), []string{"renamed and protected"}) {
			t.Errorf("%s: got %q exposed, %q protected, and room for %d", name, names(plan.Exposed), names(plan.Protected), plan.Room)
		}
	}
}

func applyPins(r bin.PinRecord, events ...journal.Event) (bin.PinRecord, error) {
	for _, e := range events {
		data, err := op.Marshal(e)
		if err != nil {
			return r, err
		}
		if r, err = r.Apply(e.Type(), data); err != nil {
			return r, err
		}
	}
	return r, nil
}

func TestPinRecordFollowsItsEvents(t *testing.T) {
	local, nas := host.BackupPlace{Node: "pve1", Storage: "local"}, host.BackupPlace{Node: "pve1", Storage: "nas"}
	began := func(at host.BackupPlace) journal.Event {
		return &bin.PinningBegan{VMID: 105, SetAside: setAside, Place: at, At: start}
	}
	pinned, unpinned := &bin.Pinned{VMID: 105, SetAside: setAside, Risk: "no room", At: day}, &bin.Unpinned{VMID: 105, At: day}

	for name, c := range map[string]struct {
		events  []journal.Event
		want    bin.Pins
		refused bool
	}{
		"each place counts once": {
			events: []journal.Event{began(local), began(nas), began(local)},
			want:   bin.Pins{State: bin.PinsPending, SetAside: setAside, At: start, Places: []host.BackupPlace{local, nas}},
		},
		"set": {
			events: []journal.Event{began(local), pinned},
			want:   bin.Pins{State: bin.PinsSet, SetAside: setAside, At: day, Places: []host.BackupPlace{local}, Risk: "no room"},
		},
		"no room for any": {
			events: []journal.Event{pinned}, want: bin.Pins{State: bin.PinsSet, SetAside: setAside, At: day, Risk: "no room"},
		},
		"a new stay forgets old places": {
			events: []journal.Event{began(local), pinned, unpinned, began(nas)},
			want:   bin.Pins{State: bin.PinsPending, SetAside: setAside, At: start, Places: []host.BackupPlace{nas}},
		},
		"lifted half-way":      {events: []journal.Event{began(local), unpinned}, want: bin.Pins{State: bin.PinsNone}},
		"a search adds no pin": {events: []journal.Event{&bin.PinsSearched{Audience: "a", At: day}}, want: bin.Pins{State: bin.PinsNone}},
		"nothing to lift":      {events: []journal.Event{unpinned}, want: bin.Pins{State: bin.PinsNone}, refused: true},
	} {
		r, err := applyPins(bin.PinRecord{}, c.events...)
		isListed := slices.Contains(r.VMIDs(), 105)
		if got := r.Of(105); (err != nil) != c.refused || !reflect.DeepEqual(got, c.want) || isListed != (c.want.State != bin.PinsNone) {
			t.Errorf("%s: got %+v, the VMIDs %v, and %v", name, got, r.VMIDs(), err)
		}
	}
}

func TestPinRecordCoversOnlyItsVMIDsAndStorages(t *testing.T) {
	r, err := applyPins(bin.PinRecord{}, &bin.PinningBegan{VMID: 105, Place: host.BackupPlace{Node: "pve1", Storage: "pbs"}, At: start})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := applyPins(r, &bin.Unpinned{VMID: 105, At: day}); err != nil { // it must not change r
		t.Fatal(err)
	}

	for volid, want := range map[string]bool{
		"pbs:backup/vm/105/2027-01-01T02:00:00Z":  true,
		"pbs:backup/vm/106/2027-01-01T02:00:00Z":  false,
		"copy:backup/vm/105/2027-01-01T02:00:00Z": false,
	} {
		if got := r.Covers(op.Target{Node: "pve2", Volume: volid}); got != want {
			t.Errorf("%s: got %t", volid, got)
		}
	}
}
