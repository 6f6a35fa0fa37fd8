package bin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/looplab/fsm"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A guest in the recycle bin stays in its backup jobs, whose new backups would push out the earlier ones. So writ pins those: it
// protects them until the wait ends.
//
//	unpinned → pinning ⇄ pinned → unpinned
//
// The host shows which backups are pinned (retention.PinLine). The ledger only records where to look, so that a new leader lifts the
// pins of a guest that is gone by then. All VMIDs share one stream, so that it needs no view for that.

// PinStream records which VMIDs may have pinned backups.
const PinStream = "pins"

// Types of the events in PinStream.
const (
	TypePinningBegan = "PinningBegan"
	TypePinned       = "BackupsPinned"
	TypeUnpinned     = "BackupsUnpinned"
	TypePinsSearched = "PinsSearched"
)

// The events in PinStream.
type (
	// PinningBegan is on record before the first backup in a place is pinned.
	PinningBegan struct {
		VMID     int              `json:"vmid"`
		SetAside op.Nonce         `json:"set_aside,omitzero"` // empty if the pins were found after a restore
		Place    host.BackupPlace `json:"place"`
		At       time.Time        `json:"at"`
	}
	// Pinned records that writ has pinned all of a guest's earlier backups that it can.
	Pinned struct {
		VMID     int       `json:"vmid"`
		SetAside op.Nonce  `json:"set_aside"`
		Risk     string    `json:"risk,omitempty"` // which backups a job may still prune
		At       time.Time `json:"at"`
	}
	// Unpinned records that a VMID has no pins any more.
	Unpinned struct {
		VMID int       `json:"vmid"`
		At   time.Time `json:"at"`
	}
	// PinsSearched records that a restored ledger has searched all storages for the pins that it has forgotten.
	PinsSearched struct {
		Audience string    `json:"audience"` // each restore has a new one
		At       time.Time `json:"at"`
	}
)

// Type implements journal.Event.
func (*PinningBegan) Type() string { return TypePinningBegan }

// Type implements journal.Event.
func (*Pinned) Type() string { return TypePinned }

// Type implements journal.Event.
func (*Unpinned) Type() string { return TypeUnpinned }

// Type implements journal.Event.
func (*PinsSearched) Type() string { return TypePinsSearched }

// DecodePinEvent parses an event of PinStream strictly.
func DecodePinEvent(typ string, data []byte) (journal.Event, error) {
	return op.DecodeAs[journal.Event](typ, data, new(PinningBegan), new(Pinned), new(Unpinned), new(PinsSearched))
}

// A PinState is the state of a VMID's pins.
type PinState string

// The states.
const (
	PinsNone    PinState = "unpinned"
	PinsPending PinState = "pinning" // an op may have written a pin's line, and failed to protect the backup
	PinsSet     PinState = "pinned"
)

// pinTable caches all transitions, by state and type of event.
var pinTable = sync.OnceValue(func() map[PinState]map[string]PinState {
	none, pending, set := string(PinsNone), string(PinsPending), string(PinsSet)
	events := fsm.Events{
		{Name: TypePinningBegan, Src: []string{none, pending, set}, Dst: pending},
		{Name: TypePinned, Src: []string{none, pending, set}, Dst: set},
		{Name: TypeUnpinned, Src: []string{pending, set}, Dst: none},
	}

	all := map[PinState]map[string]PinState{PinsNone: {}, PinsPending: {}, PinsSet: {}}
	for from, next := range all {
		for _, e := range events {
			m := fsm.NewFSM(string(from), events, nil)
			err := m.Event(context.Background(), e.Name) //nolint:forbidigo // see table
			if _, stays := errors.AsType[fsm.NoTransitionError](err); err == nil || stays {
				next[e.Name] = PinState(m.Current())
			}
		}
	}
	return all
})

func pinTransition(from PinState, typ string) (PinState, error) {
	to, ok := pinTable()[from][typ]
	if !ok {
		return from, fmt.Errorf("%s is not allowed when the guest's backups are %s", typ, from)
	}
	return to, nil
}

// Pins is what the ledger says about the pins of one VMID.
type Pins struct {
	State    PinState
	SetAside op.Nonce // the stay that the newest event is about
	At       time.Time
	Places   []host.BackupPlace
	Risk     string
}

// A PinTrouble says why a VMID's pins are missing, or remain after its wait.
type PinTrouble struct {
	VMID   int
	Remain bool
	Why    string
}

// A PinRecord is the folded PinStream. Copies never change. The zero value is that of an empty stream.
type PinRecord struct {
	byVMID map[int]Pins
	// SearchedFor is the audience of the last restore after which all pins were found.
	SearchedFor string
}

// Of returns the pins of a VMID.
func (r PinRecord) Of(vmid int) Pins {
	if p, found := r.byVMID[vmid]; found {
		return p
	}
	return Pins{State: PinsNone}
}

// Covers reports whether a backup may be pinned: the record has pins for its VMID on its storage. A line in its notes proves nothing
// without that, because a backup server's sync copies the line too.
func (r PinRecord) Covers(backup op.Target) bool {
	return slices.ContainsFunc(r.Of(backup.Owner()).Places, func(at host.BackupPlace) bool { return at.Storage == backup.Storage() })
}

// VMIDs returns those whose state isn't PinsNone, sorted.
func (r PinRecord) VMIDs() []int { return slices.Sorted(maps.Keys(r.byVMID)) }

// Apply returns the record after one more event, or why that can't follow.
func (r PinRecord) Apply(typ string, data []byte) (PinRecord, error) {
	event, err := DecodePinEvent(typ, data)
	if err != nil {
		return r, err
	}

	var vmid int
	var p Pins
	switch e := event.(type) {
	case *PinsSearched:
		r.SearchedFor = e.Audience
		return r, nil
	case *PinningBegan:
		vmid, p = e.VMID, r.Of(e.VMID)
		p.SetAside, p.At = e.SetAside, e.At
		if !slices.Contains(p.Places, e.Place) {
			p.Places = append(slices.Clip(p.Places), e.Place)
		}
	case *Pinned:
		vmid, p = e.VMID, r.Of(e.VMID)
		p.SetAside, p.At, p.Risk = e.SetAside, e.At, e.Risk
	case *Unpinned:
		vmid, p = e.VMID, r.Of(e.VMID)
	}

	if p.State, err = pinTransition(p.State, typ); err != nil {
		return r, err
	}

	next := make(map[int]Pins, len(r.byVMID)+1)
	maps.Copy(next, r.byVMID)
	next[vmid] = p
	if p.State == PinsNone {
		delete(next, vmid)
	}
	r.byVMID = next
	return r, nil
}

// PinJournal describes PinStream for package journal.
func PinJournal() journal.Stream[PinRecord] {
	return journal.Stream[PinRecord]{
		Name: PinStream, Correlation: PinStream,
		Fold: func(r PinRecord, rec op.Record) (PinRecord, error) { return r.Apply(rec.Type, rec.Data) },
	}
}
