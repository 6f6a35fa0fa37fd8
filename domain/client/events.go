package client

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// StreamPrefix and a client's name make the name of its stream.
const StreamPrefix = "client-"

// Types of the events of a client's stream.
const (
	TypeMadeGuest  = "ClientMadeGuest"
	TypeSawGuests  = "ClientSawGuests"
	TypeFoundTaken = "ClientFoundTaken"
	TypeDisguised  = "ClientDisguisedGuest"
	TypeOrdered    = "ClientOrdered"
	TypeRefused    = "ClientRefused"
)

// Stream returns the name of a client's stream.
func Stream(client string) string { return StreamPrefix + client }

// An Event is an event of a client.
type Event interface {
	Type() string
	header() *Header
}

// A Header is common to all events.
type Header struct {
	Client   string    `json:"client"`
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"` // of the leader's term; 0 if the instance did not lead
	At       time.Time `json:"at"`    // UTC; never earlier than that of the event before it
}

func (h *Header) header() *Header { return h }

// MadeGuest says that the client made a guest, and that the host's task succeeded. Another one follows if the client
// changes the guest's identity.
type MadeGuest struct {
	Header

	Guest Guest  `json:"guest"` // as read after the task ended
	Node  string `json:"node"`
	UPID  string `json:"upid"` // of the host's task
}

// SawGuests lists guests that were new to the client. It is recorded before the client gets the answer.
type SawGuests struct {
	Header

	Guests []Guest `json:"guests"`
}

// FoundTaken says that the client wanted to make a guest, but its number was taken. Some tools treat that as success,
// and the guest as their own.
type FoundTaken struct {
	Header

	VMID int `json:"vmid"`
}

// Disguised says that the client changes the identity of a guest that is not its own, which may then look like its
// own. It is recorded before the request is sent.
type Disguised struct {
	Header

	VMID int `json:"vmid"`
}

// Ordered says that the client asked for something destructive. The op for it always has this nonce, so one intention
// becomes one op.
type Ordered struct {
	Header

	Nonce  op.Nonce  `json:"nonce"`
	UPID   string    `json:"upid"` // of a task that only the gateway knows, for the client to follow
	Intent op.Intent `json:"intent"`
	// Guest is the guest that was meant and found; nil if the order is about no guest.
	Guest *Guest `json:"guest,omitempty"`
	// Needless means that nothing had to be done, for example because the guest to stop was not running. No op follows.
	Needless bool `json:"needless,omitzero"`
	// Reason is the client's own claim of why it wants this. It is on record so that neither a restart nor a repeat changes it.
	Reason string `json:"reason,omitzero"`
	// Unread means that a standing order names the call, but can't cover it, because the client has never read the guest. It only
	// informs the client.
	Unread bool `json:"unread,omitzero"`
}

// Refused says that something destructive was rejected, and for how long the same answer won't be recorded again.
type Refused struct {
	Header

	// Nonce identifies the order that was rejected; empty if there was none.
	Nonce  op.Nonce  `json:"nonce,omitempty"`
	Intent op.Intent `json:"intent"`
	Guest  *Guest    `json:"guest,omitempty"` // that was found
	Why    string    `json:"why"`
	Until  time.Time `json:"until"`
}

// Type implements Event.
func (*MadeGuest) Type() string { return TypeMadeGuest }

// Type implements Event.
func (*SawGuests) Type() string { return TypeSawGuests }

// Type implements Event.
func (*FoundTaken) Type() string { return TypeFoundTaken }

// Type implements Event.
func (*Disguised) Type() string { return TypeDisguised }

// Type implements Event.
func (*Ordered) Type() string { return TypeOrdered }

// Type implements Event.
func (*Refused) Type() string { return TypeRefused }

// Decode parses an event strictly.
func Decode(typ string, data []byte) (Event, error) {
	return op.DecodeAs[Event](typ, data, new(MadeGuest), new(SawGuests), new(FoundTaken), new(Disguised), new(Owns), new(Protected),
		new(Moved), new(MadeSnapshot), new(LostSnapshot), new(BeganSnapshot), new(Ordered), new(Refused))
}
