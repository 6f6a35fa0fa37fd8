package request

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// Types of the events of a request's stream.
const (
	TypeMade      = "RequestMade"
	TypeApproved  = "RequestApproved"
	TypeSubmitted = "RequestSubmitted"
	TypeWithdrawn = "RequestWithdrawn"
	TypeExpired   = "RequestExpired"
)

// StreamPrefix and the op's nonce make the name of a request's stream.
const StreamPrefix = op.RequestPrefix

// Stream returns the name of a request's stream.
func Stream(n op.Nonce) string { return StreamPrefix + string(n) }

// NonceOfStream returns the nonce in the name of a request's stream; false for other streams.
func NonceOfStream(stream string) (op.Nonce, bool) {
	return op.NonceIn(stream, StreamPrefix)
}

// An Event is an event of a request.
type Event interface {
	Type() string
	header() *Header
}

// A Header is common to all events.
type Header struct {
	Nonce    op.Nonce  `json:"nonce"`
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"` // of the leader's term
	At       time.Time `json:"at"`    // UTC; never earlier than that of the event before it
}

func (h *Header) header() *Header { return h }

// HeaderOf returns the header of an event.
func HeaderOf(e Event) Header { return *e.header() }

// Made begins a request.
type Made struct {
	Header

	AskedBy     string `json:"asked_by"`     // the caller
	RequestedBy string `json:"requested_by"` // as in the document: the owner, or else the caller
	// Origin is absent from the records of format 1, and [Decode] fills it in.
	Origin Origin `json:"origin,omitzero"`
	// Document is exactly what people sign; base64 in the stored JSON.
	Document       []byte    `json:"document"`
	DocumentSHA256 op.Digest `json:"document_sha256"`
	// Plan is what would be lost. The document contains its digest.
	Plan op.Plan `json:"plan"`
	// PolicySerial identifies the policy that determined the role.
	PolicySerial uint64 `json:"policy_serial"`
	// ByAgent: the caller is an AI agent, which wrote the reason.
	ByAgent bool `json:"by_agent,omitzero"`
	// Call is the digest of the caller's call, if it had a key with which it can be repeated.
	Call op.Digest `json:"call_sha256,omitzero"`

	draft *Drafted // to be recorded before this event; nil in an event that was read
}

// Approved adds a signature that counted then.
type Approved struct {
	Header

	Person string `json:"person"`
	Key    string `json:"key"` // fingerprint
	OffWeb bool   `json:"off_web"`
	// Signature is withheld from readers while it can be used; base64 in the stored JSON.
	Signature []byte `json:"signature,omitempty"`
	// Batch is what was signed in place of the document. Its signature is always withheld, because it may still be
	// valid for other documents.
	Batch        []byte `json:"batch,omitempty"`
	SubmittedBy  string `json:"handed_in_by"` // the caller
	PolicySerial uint64 `json:"policy_serial"`
}

// Submitted ends a request whose op is on record.
type Submitted struct {
	Header

	OpID string `json:"op_id"` // of the newest attempt
}

// Withdrawn ends a request whose nonce is void, or was used for another order.
type Withdrawn struct {
	Header

	By     string `json:"by"` // the caller; empty: the service
	Reason string `json:"reason"`
}

// Expired ends a request whose document has expired without an op.
type Expired struct{ Header }

// Type implements Event.
func (*Made) Type() string { return TypeMade }

// Type implements Event.
func (*Approved) Type() string { return TypeApproved }

// Type implements Event.
func (*Submitted) Type() string { return TypeSubmitted }

// Type implements Event.
func (*Withdrawn) Type() string { return TypeWithdrawn }

// Type implements Event.
func (*Expired) Type() string { return TypeExpired }

// Decode parses an event strictly, and fills in the members that the records of format 1 lack.
func Decode(typ string, data []byte) (Event, error) {
	e, err := op.DecodeAs[Event](typ, data, new(Made), new(Approved), new(Submitted), new(Withdrawn), new(Expired))
	if made, ok := e.(*Made); ok {
		made.fillIn()
	}
	return e, err
}

func (e *Made) fillIn() {
	for i, gap := range e.Plan.Unknown {
		e.Plan.Unknown[i] = gap.Decoded()
	}

	if e.Origin.Kind == "" {
		doc, _ := ParseDocument(e.Document) // History.Apply reports the error
		e.Origin = e.Origin.Decoded(e.AskedBy, doc.Reason)
	}
}
