package standing

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/internal/standingname"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Types of the events of a standing order's stream.
const (
	TypeMade   = standingname.TypeMade
	TypeUsed   = "StandingUsed"
	TypeVoided = standingname.TypeVoided
)

// Types of the events of the register.
const (
	TypeListed   = "StandingListed"
	TypeFrozen   = standingname.TypeFrozen
	TypeUnfrozen = standingname.TypeUnfrozen
)

const (
	// Register is the stream that lists all standing orders, and holds their freezes.
	Register = standingname.RegisterStream
	// StreamPrefix and an order's nonce make the name of its stream.
	StreamPrefix = op.StandingPrefix
)

// Stream returns the name of a standing order's stream.
func Stream(order op.Nonce) string { return StreamPrefix + string(order) }

// OrderOfStream returns the nonce of the standing order that a stream belongs to; false for other
// streams.
func OrderOfStream(stream string) (op.Nonce, bool) {
	return op.NonceIn(stream, StreamPrefix)
}

// An Event is an event of a standing order, or of the register.
type Event interface {
	Type() string
	header() *Header
}

// A Header is common to all events.
type Header struct {
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"` // of the leader's term; 0 if the instance did not lead
	At       time.Time `json:"at"`    // UTC; never earlier than that of the event before it
}

func (h *Header) header() *Header { return h }

// HeaderOf returns the header of an event.
func HeaderOf(e Event) Header { return *e.header() }

// Made is the first event of a standing order.
type Made struct {
	Header

	Order    op.Nonce `json:"order"`
	Envelope []byte   `json:"envelope"` // exactly as signed; base64 in the stored JSON
	// Signers are those whose signatures counted then. Ops are decided by the newest policy.
	Signers      []op.Signer `json:"signers"`
	PolicySerial uint64      `json:"policy_serial"`
	SubmittedBy  string      `json:"handed_in_by"` // the caller
}

// Used counts an op under a standing order, before the op is claimed.
type Used struct {
	Header

	Nonce op.Nonce `json:"nonce"` // the op's
	// Document is submitted exactly as it is here; base64 in the stored JSON.
	Document       []byte    `json:"document"`
	DocumentSHA256 op.Digest `json:"document_sha256"`
	// Own proves that the client made the guest; nil if nothing does.
	Own *OwnEvidence `json:"own,omitempty"`
	// Snapshot is the snapshot that the client has made under the name that the op deletes. Only orders with only.own_snapshots
	// record it.
	Snapshot *client.Snapshot `json:"snapshot,omitzero"`
	// DestroyedHere is the latest time at which the client's previous use of the VMID can have ended;
	// nil if it had none.
	DestroyedHere *time.Time `json:"destroyed_here,omitempty"`
	PolicySerial  uint64     `json:"policy_serial"`
}

// OwnEvidence is the event by which a client made a guest, and the guest's identity.
type OwnEvidence struct {
	Stream   string                 `json:"stream"`
	Revision uint64                 `json:"revision"`
	Guest    signedop.GuestIdentity `json:"guest"`
}

// Voided ends a standing order for good. It can precede Made, which then never follows.
type Voided struct {
	Header

	Order  op.Nonce `json:"order"`
	By     string   `json:"by"`
	Reason string   `json:"reason"`
}

// Listed precedes the first event of a standing order.
type Listed struct {
	Header

	Order  op.Nonce `json:"order"`
	Client string   `json:"client"`
}

// Frozen stops all standing orders.
type Frozen struct {
	Header

	Freeze uint64 `json:"freeze"` // the number of this freeze, from 1
	By     string `json:"by"`
	Reason string `json:"reason"`
}

// Unfrozen ends a freeze.
type Unfrozen struct {
	Header

	Freeze       uint64      `json:"freeze"`
	Envelope     []byte      `json:"envelope"` // signed by people; base64 in the stored JSON
	Signers      []op.Signer `json:"signers"`
	PolicySerial uint64      `json:"policy_serial"`
	SubmittedBy  string      `json:"handed_in_by"`
}

// ClaimedRequester returns the requester that the document names, unless that person has signed it. No request is on record for
// the end of a freeze, so the name is only the signers' word.
func (e *Unfrozen) ClaimedRequester() string {
	u, err := signedop.ParseUnfreeze(e.Envelope)
	if err != nil {
		return ""
	}
	name := u.Unverified().RequestedBy
	if slices.ContainsFunc(e.Signers, func(s op.Signer) bool { return strings.EqualFold(s.Person, name) }) {
		return ""
	}
	return name
}

// Type implements Event.
func (*Made) Type() string { return TypeMade }

// Type implements Event.
func (*Used) Type() string { return TypeUsed }

// Type implements Event.
func (*Voided) Type() string { return TypeVoided }

// Type implements Event.
func (*Listed) Type() string { return TypeListed }

// Type implements Event.
func (*Frozen) Type() string { return TypeFrozen }

// Type implements Event.
func (*Unfrozen) Type() string { return TypeUnfrozen }

// Decode parses an event strictly.
func Decode(typ string, data []byte) (Event, error) {
	return op.DecodeAs[Event](typ, data, new(Made), new(Used), new(Voided), new(Listed), new(Frozen), new(Unfrozen))
}
