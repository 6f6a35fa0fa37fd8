package bin

import (
	"fmt"
	"maps"
	"slices"
	"time"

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
		p.State, p.SetAside, p.At = PinsPending, e.SetAside, e.At
		if !slices.Contains(p.Places, e.Place) {
			p.Places = append(slices.Clip(p.Places), e.Place)
		}
	case *Pinned:
		vmid, p = e.VMID, r.Of(e.VMID)
		p.State, p.SetAside, p.At, p.Risk = PinsSet, e.SetAside, e.At, e.Risk
	case *Unpinned:
		if r.Of(e.VMID).State == PinsNone {
			return r, fmt.Errorf("%s is not allowed when the guest's backups are %s", typ, PinsNone)
		}
		vmid, p.State = e.VMID, PinsNone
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
