package notice

import "time"

// An Event is a record for collectors such as a SIEM. docs/operations.md describes the members,
// whose names and meanings never change. A new kind may bring more of them.
type Event struct {
	ID   string    `json:"id"` // the same if the event is repeated
	Time time.Time `json:"time"`
	Kind EventKind `json:"kind"`
	Type string    `json:"type"` // as in the ledger, such as OpSucceeded
	// Outcome says how something ended; empty: it only began, or has no outcome.
	Outcome  Outcome `json:"outcome,omitempty"`
	Message  string  `json:"message"` // for people
	Agent    string  `json:"agent"`
	Instance string  `json:"instance,omitempty"`
	// User is the person or program that caused the event.
	User string `json:"user,omitempty"`
	// RequestedBy is the requester that the signed document names.
	RequestedBy string `json:"requested_by,omitempty"`
	// AskedBy is the caller that made a request, which may work for User. ByAgent says that it is an AI agent.
	AskedBy string `json:"asked_by,omitempty"`
	ByAgent bool   `json:"by_agent,omitzero"`
	// Approvers are the people whose signatures allow an operation.
	Approvers []string `json:"approvers,omitempty"`
	// Reason is what the requester wrote.
	Reason string `json:"reason,omitempty"`
	// Terms say what a standing order allows its Client, for people.
	Terms  string `json:"terms,omitempty"`
	Class  string `json:"class,omitempty"`
	Target string `json:"target,omitempty"`
	Node   string `json:"node,omitempty"`
	// GuestName and GuestIdentity describe the target if it is a guest.
	GuestName     string        `json:"guest_name,omitempty"`
	GuestIdentity GuestIdentity `json:"guest_identity,omitzero"`
	// Op is the id of an attempt, and Nonce the beginning of the writ's. The latter is the same
	// for a request, its approvals and all attempts.
	Op    string `json:"op,omitempty"`
	Nonce string `json:"nonce,omitempty"`

	// Change is the id of a change that passed the gateway. The host's answer to it has the same.
	Change  string `json:"change,omitempty"`
	Client  string `json:"client,omitempty"`  // the gateway's name for the user or token
	Address string `json:"address,omitempty"` // from which it came
	// ForwardedFor is the client's address according to a trusted proxy. Address is then the proxy's.
	ForwardedFor string   `json:"forwarded_for,omitempty"`
	Method       string   `json:"method,omitempty"`
	Path         string   `json:"path,omitempty"`
	Params       []string `json:"params,omitempty"` // names
	// Refusal says why an attempt was refused. Count is the number of refusals that have no events of their own.
	Refusal string `json:"refusal,omitempty"`
	Count   int    `json:"count,omitzero"`
}

// A GuestIdentity distinguishes a guest from others that have had its VMID or name.
type GuestIdentity struct {
	SMBIOSUUID string   `json:"smbios_uuid,omitempty"`
	VMGenID    string   `json:"vmgenid,omitempty"`
	UID        string   `json:"uid,omitempty"`
	WritID     string   `json:"writ_id,omitempty"`
	MACs       []string `json:"macs,omitempty"`
}

// An EventKind says what an event is about.
type EventKind string

// The kinds of events.
const (
	Operation   EventKind = "operation"
	Approval    EventKind = "approval"
	ChangeEvent EventKind = "change" // passed the gateway, or was refused there
	AlarmEvent  EventKind = "alarm"
	PolicyEvent EventKind = "policy"
	SealEvent   EventKind = "seal"
	TestEvent   EventKind = "test" // sent by hand
)

// An Outcome is success or failure.
type Outcome string

// The outcomes.
const (
	Success Outcome = "success"
	Failure Outcome = "failure"
)

// AlarmStream is the stream of alarms, which are recorded for collectors.
const AlarmStream = "alarms"

// TypeAlarm is the type of its events.
const TypeAlarm = "AlarmRaised"

// A RaisedAlarm is an alarm of the log.
type RaisedAlarm struct {
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
	Message  string    `json:"message"`
}

// Type implements journal.Event.
func (RaisedAlarm) Type() string { return TypeAlarm }
