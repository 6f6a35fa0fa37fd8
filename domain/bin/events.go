package bin

import (
	"cmp"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// Types of the events in a guest's stream.
const (
	TypeOrdered      = "WaitOrdered"
	TypeReplaced     = "OrderReplaced"
	TypeBegan        = "WaitBegan"
	TypeUnchanged    = "StayedUnchanged"
	TypeDayCame      = "DayCame"
	TypeDayMoved     = "DayMoved"
	TypeStranded     = "Stranded"
	TypeReleased     = "Released"
	TypeInterrupted  = "AttemptInterrupted"
	TypeFailed       = "DestroyFailed"
	TypeDestroyed    = "Destroyed"
	TypeKept         = "GuestKept"
	TypeMarksRemoved = "MarksRemoved"
	TypeVanished     = "Vanished"
)

// An Event is an event in a guest's stream.
type Event interface {
	Type() string
	// Head returns the part that all events have.
	Head() *Header
}

// NewEvents returns an empty event of each type.
func NewEvents() []Event {
	return []Event{
		new(Ordered), new(Replaced), new(Began), new(Unchanged), new(DayCame), new(DayMoved), new(Stranded), new(Released),
		new(Interrupted), new(Failed), new(Destroyed), new(Kept), new(MarksRemoved), new(Vanished),
		new(DetachBegan), new(DetachEnded), new(KeepCarried),
	}
}

// WaitEventTypes returns the types of all events in a guest's stream.
func WaitEventTypes() []string {
	var types []string
	for _, e := range NewEvents() {
		types = append(types, e.Type())
	}
	return types
}

// Decode parses an event strictly.
func Decode(typ string, data []byte) (Event, error) { return op.DecodeAs(typ, data, NewEvents()...) }

// A Header is common to all events.
type Header struct {
	Request  op.Nonce  `json:"request"` // the guest's current order
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"` // of the leader's term
	At       time.Time `json:"at"`    // UTC
}

// Head implements Event.
func (h *Header) Head() *Header { return h }

// An Order is what a request wants done to a guest, and when.
type Order struct {
	Draft

	Document  op.Digest `json:"document_sha256"`
	Class     op.Class  `json:"class"`
	Target    op.Target `json:"target"`
	Disks     []Disk    `json:"disks,omitempty"` // as its approvers see them
	AskedBy   string    `json:"asked_by"`
	MadeAt    time.Time `json:"made_at"`
	NotBefore time.Time `json:"not_before"`
	ExpiresAt time.Time `json:"expires_at"`
	// SetAside names the guest's stay in the recycle bin; empty if it waits without marks.
	SetAside op.Nonce `json:"set_aside,omitzero"`
	AtOnce   bool     `json:"at_once,omitzero"` // people empty the recycle bin
	Running  bool     `json:"running,omitzero"` // at the request, and people have to stop it
}

// A Draft is the part of an order that its request doesn't hold. For the requests of older versions, it has only what follows
// from the request.
type Draft struct {
	Terms

	Identity  Identity `json:"identity,omitzero"` // empty for a volume
	ByTool    bool     `json:"by_tool,omitzero"`  // a program removed the guest through the gateway, and believes that it is gone
	Config    string   `json:"config,omitempty"`  // the fingerprint of the guest's configuration
	Autostart bool     `json:"autostart,omitzero"`
	// NodeAhead is by how many seconds the clock of the guest's node was ahead of the service's; 0 if they agreed.
	NodeAhead int64 `json:"node_ahead_seconds,omitzero"`
}

// Terms are what the policy demands before a guest in the recycle bin is destroyed.
type Terms struct {
	UndoSeconds int64 `json:"undo_seconds,omitzero"`

	gate.BackupDemand
}

// Undo returns how long the guest must wait.
func (t Terms) Undo() time.Duration { return time.Duration(t.UndoSeconds) * time.Second }

// stricter returns the stricter of two terms, member by member.
func (t Terms) stricter(by Terms) Terms {
	return Terms{max(t.UndoSeconds, by.UndoSeconds), t.AtLeast(by.BackupDemand)}
}

// A Cause says in one word why a guest was kept, was stranded, or got a later day.
type Cause string

// The causes.
const (
	KeptByPerson    Cause = "person"
	KeptStarted     Cause = "started" // or rolled back, or restored
	KeptUnprotected Cause = "unprotected"
	KeptUnapproved  Cause = "never-approved"
	KeptRunning     Cause = "never-stopped" // its shutdown was withdrawn, or has failed

	StrandedChanged  Cause = "changed"
	StrandedExpired  Cause = "expired"
	StrandedRefused  Cause = "refused"
	StrandedHistory  Cause = "history-lost"
	StrandedUnmarked Cause = "not-marked"
	StrandedFailed   Cause = "failed"

	MovedByUndo     Cause = "longer-undo"
	MovedByOutage   Cause = "outage"
	MovedByApproval Cause = "late-approval"
	MovedByRelease  Cause = "hold-ended" // people have ended a freeze, relaxed the policy, or moved the guest back to its pool
)

// The events.
type (
	// Ordered begins a wait.
	Ordered struct {
		Header
		Order
	}
	// Replaced records a new order for a waiting guest. The previous one can't run any more.
	Replaced struct {
		Header
		Order
	}
	// Began records how the guest was when its order's wait began.
	Began struct {
		Header
		Check
		Terms

		Fingerprint Fingerprint `json:"fingerprint"`
		Since       time.Time   `json:"since"` // its days count from then
		Day         time.Time   `json:"day"`
		MarkedAt    time.Time   `json:"marked_at,omitzero"` // see op.SetAside
		Autostart   bool        `json:"autostart,omitzero"` // before it was marked
		Facts       op.Facts    `json:"facts"`              // by which later policies apply to it
	}
	// Unchanged records a check that found the guest as it was. The host forgets its tasks, so one is made every day.
	Unchanged struct {
		Header
		Check

		Pool *string `json:"pool,omitzero"` // only if the guest has another one now; empty: it is in none
	}
	// DayCame records that the guest is approved, and its day has come.
	DayCame struct{ Header }
	// DayMoved gives people more time to keep the guest.
	DayMoved struct {
		Header
		Terms

		Day    time.Time `json:"day"`
		Cause  Cause     `json:"cause"`
		Reason string    `json:"reason"`
	}
	// Stranded records that the order can never run.
	Stranded struct {
		Header

		Cause    Cause     `json:"cause"`
		Reason   string    `json:"reason"`
		MarkedAt time.Time `json:"marked_at,omitzero"`
	}
	// Released lets the engine launch the order.
	Released struct {
		Header
		Check

		Attempt int `json:"attempt"` // that its op is about to make
	}
	// Interrupted records that the attempt had no effect, for a reason that passes.
	Interrupted struct {
		Header

		Reason string `json:"reason"`
	}
	// Failed records that the op has failed, or was refused.
	Failed struct {
		Header

		Reason string `json:"reason"`
	}
	// Destroyed records that the op has succeeded.
	Destroyed struct {
		Header

		OpID string `json:"op_id"`
	}
	// Kept ends the wait, and bars every earlier order. People can repeat it, to bar those since.
	Kept struct {
		Header

		By     string `json:"by"` // a caller, or one of the service's names in voided_by
		Cause  Cause  `json:"cause"`
		Reason string `json:"reason"`
		// Identity describes the guest that has the VMID when a keep is repeated.
		Identity Identity `json:"identity,omitzero"`
	}
	// MarksRemoved records that a kept guest has its old configuration.
	MarksRemoved struct {
		Header

		Identity  Identity `json:"identity,omitzero"`  // which people may have changed in the recycle bin
		Protected bool     `json:"protected,omitzero"` // its protection stays, because people may rely on it
		Missing   []string `json:"missing,omitempty"`  // what its configuration names, and its storages have lost
		// Uncovered are the backup jobs that included the guest when it began to wait, and no longer do.
		Uncovered []string `json:"uncovered,omitempty"`
		// Successors are other guests with one of its addresses. AutostartOff means that its autostart stayed off, because of those
		// guests or a lost disk.
		Successors   []string `json:"successors,omitempty"`
		AutostartOff bool     `json:"autostart_off,omitzero"`
	}
	// Vanished records that the guest no longer exists, although the stream has not released its order.
	Vanished struct{ Header }
)

// GuestName returns what people call the kept guest. A repeated keep may go to another guest than the one that waited.
func (e *Kept) GuestName(waited string) string {
	if e.Identity.Type == "" {
		return waited
	}
	return cmp.Or(e.Identity.Name, "a guest without a name")
}

// UncoveredText tells people which backup jobs no longer cover the kept guest; empty if all still do.
func (e *MarksRemoved) UncoveredText() string {
	if len(e.Uncovered) == 0 {
		return ""
	}
	return "it is no longer backed up by job " + strings.Join(e.Uncovered, " or ") + ": change that in Proxmox VE (Datacenter > Backup)"
}

// A Check records the last time at which a guest was known to have stayed off, and where it was then.
type Check struct {
	OffAt time.Time `json:"off_at"`
	Node  string    `json:"node,omitempty"`
}

// Type implements Event.
func (*Ordered) Type() string { return TypeOrdered }

// Type implements Event.
func (*Replaced) Type() string { return TypeReplaced }

// Type implements Event.
func (*Began) Type() string { return TypeBegan }

// Type implements Event.
func (*Unchanged) Type() string { return TypeUnchanged }

// Type implements Event.
func (*DayCame) Type() string { return TypeDayCame }

// Type implements Event.
func (*DayMoved) Type() string { return TypeDayMoved }

// Type implements Event.
func (*Stranded) Type() string { return TypeStranded }

// Type implements Event.
func (*Released) Type() string { return TypeReleased }

// Type implements Event.
func (*Interrupted) Type() string { return TypeInterrupted }

// Type implements Event.
func (*Failed) Type() string { return TypeFailed }

// Type implements Event.
func (*Destroyed) Type() string { return TypeDestroyed }

// Type implements Event.
func (*Kept) Type() string { return TypeKept }

// Type implements Event.
func (*MarksRemoved) Type() string { return TypeMarksRemoved }

// Type implements Event.
func (*Vanished) Type() string { return TypeVanished }
