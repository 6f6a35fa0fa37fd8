package op

import "time"

// The stored types of the events in an operation's stream.
const (
	TypeStarted     = "OpStarted"
	TypeLaunching   = "OpLaunching"
	TypeTaskRunning = "OpTaskRunning"
	TypeSucceeded   = "OpSucceeded"
	TypeFailed      = "OpFailed"
	TypeVoided      = "OpVoided"
)

// An Event is an event in an operation's stream.
type Event interface {
	// Type returns the stored type.
	Type() string
	header() *Header
}

// Header holds the members that all events of an operation share.
type Header struct {
	OpID     string    `json:"op_id"` // of the attempt
	Nonce    Nonce     `json:"nonce"`
	Attempt  int       `json:"attempt"` // from 1
	Class    Class     `json:"class"`
	Target   Target    `json:"target"`
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"` // the process that wrote the event
	Epoch    uint64    `json:"epoch"`    // of the launcher; 0 while there is no election
	At       time.Time `json:"at"`       // UTC, never before the previous event
}

// InLaterTermThan reports whether a restart or takeover lies between an earlier event and this one. Epochs count for each agent.
// An event without one, such as a standby's void, shows neither.
func (h Header) InLaterTermThan(earlier Header) bool {
	return h.Epoch != 0 && (h.Epoch > earlier.Epoch || h.Agent != earlier.Agent)
}

func (h *Header) header() *Header { return h }

// HeaderOf returns the header of an event.
func HeaderOf(e Event) Header { return *e.header() }

// Signer is a signature that counted.
type Signer struct {
	Person string `json:"person"`
	Key    string `json:"key"` // fingerprint, "SHA256:" and unpadded base64 as OpenSSH shows it
}

// Started claims the operation for an attempt. It is on record before anything is sent to the host, and
// contains everything that an audit needs to repeat the decision.
type Started struct {
	Header

	// Claim is 128 random bits, new for each claimant, so that claimants never share an event id.
	Claim Claim `json:"claim"`
	// Intent is the caller's request.
	Intent Intent `json:"intent"`
	// Envelope is the writ exactly as received. Empty for a keyless operation.
	Envelope []byte `json:"envelope,omitempty"`
	// PayloadSHA256 is the digest of the signed document. The first OpStarted of a stream pins it.
	PayloadSHA256 Digest   `json:"payload_sha256"`
	Signers       []Signer `json:"signers"`
	Role          string   `json:"role,omitempty"`
	// PolicySerial is the policy that allowed it.
	PolicySerial uint64 `json:"policy_serial"`
	// Facts are the facts that the gate used.
	Facts       Facts  `json:"facts"`
	SubmittedBy string `json:"submitted_by,omitempty"`
	// Keyless marks a benign operation that ran without a signature.
	Keyless bool `json:"keyless,omitzero"`
	// Standing is set if a program ordered the operation under a standing order. Signers and Role are then
	// those of that order.
	Standing *UnderStanding `json:"standing,omitempty"`
}

// UnderStanding identifies the use of a standing order.
type UnderStanding struct {
	Order Nonce `json:"order"` // the standing order's
	Use   int   `json:"use"`   // number of this use, from 1
}

// Launching announces the attempt's only request, which may have been sent from here on.
type Launching struct {
	Header

	Node       string   `json:"node"`
	Credential string   `json:"credential"` // the host's user or token that sends it
	Request    Request  `json:"request"`
	Observed   Observed `json:"observed"`

	// PolicySerial and Facts come from the gate's second check, right before this event.
	PolicySerial uint64 `json:"policy_serial"`
	Facts        Facts  `json:"facts"`
}

// TaskRunning records that the host has accepted the request.
type TaskRunning struct {
	Header

	UPID    string `json:"upid"`    // empty for a synchronous operation
	Adopted bool   `json:"adopted"` // recovery found the task; its UPID was not in a response
}

// Succeeded ends the operation: its effect is proven.
type Succeeded struct {
	Header

	ExitStatus string   `json:"exit_status"`
	Evidence   Evidence `json:"evidence"`
	// Residue lists volumes that the host could not remove.
	Residue []string `json:"residue,omitempty"`
	// Resolution is set if people settled the outcome, and nil if the host's state proved it.
	Resolution *Resolved `json:"resolution,omitempty"`
}

// Failed ends the attempt. Another attempt is possible only if the effect is none.
type Failed struct {
	Header

	Kind     FailureKind `json:"kind"`
	Effect   Effect      `json:"effect"`
	Message  string      `json:"message"`
	LogTail  []string    `json:"log_tail,omitempty"`
	Evidence *Evidence   `json:"evidence,omitempty"`
	// Reason is the gate's reason if the kind is refused.
	Reason string `json:"reason,omitempty"`
	// Resolution is set if the kind is resolved.
	Resolution *Resolved `json:"resolution,omitempty"`
}

// Voided ends an operation before it ran, because its writ was revoked.
type Voided struct {
	Header

	Reason   string `json:"reason"`
	VoidedBy string `json:"voided_by"`
}

// Type implements Event.
func (*Started) Type() string { return TypeStarted }

// Type implements Event.
func (*Launching) Type() string { return TypeLaunching }

// Type implements Event.
func (*TaskRunning) Type() string { return TypeTaskRunning }

// Type implements Event.
func (*Succeeded) Type() string { return TypeSucceeded }

// Type implements Event.
func (*Failed) Type() string { return TypeFailed }

// Type implements Event.
func (*Voided) Type() string { return TypeVoided }
