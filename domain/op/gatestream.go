package op

import "time"

// The types of the events in GateStream.
const (
	TypeRefused         = "OpRefused"
	TypeRefusalsCounted = "OpRefusalsCounted"
	TypeContested       = "OpContested"
)

// GateStream returns the stream where an instance records refusals. They are never recorded in an operation's own
// stream, which unauthenticated input must not affect.
func GateStream(instance string) string { return "gate-" + instance }

// Refused records a refusal. Its content is unverified unless the reason implies otherwise. Only a digest of the
// envelope is kept.
type Refused struct {
	Agent      string    `json:"agent"`
	Instance   string    `json:"instance"`
	At         time.Time `json:"at"`
	Reason     string    `json:"reason"`
	Detail     string    `json:"detail"`
	NonceShort string    `json:"nonce_short,omitempty"`
	// Resolution marks a signed resolution instead of a writ.
	Resolution bool `json:"resolution,omitzero"`
	// EnvelopeSHA256 is the digest of the received bytes.
	EnvelopeSHA256 Digest `json:"envelope_sha256"`
	Intent         Intent `json:"intent"`
	SubmittedBy    string `json:"submitted_by,omitempty"`
	PolicySerial   uint64 `json:"policy_serial"`
}

// RefusalsCounted summarises refusals that were too frequent to record each one.
type RefusalsCounted struct {
	Agent    string         `json:"agent"`
	Instance string         `json:"instance"`
	From     time.Time      `json:"from"`
	To       time.Time      `json:"to"`
	ByReason map[string]int `json:"by_reason"`
}

// Contested records, in the gate's stream, that the host started a task for an attempt that the ledger had already
// ended otherwise. That must never happen, so it must be noticed if it does.
type Contested struct {
	Agent      string    `json:"agent"`
	Instance   string    `json:"instance"`
	At         time.Time `json:"at"`
	NonceShort string    `json:"nonce_short"`
	OpID       string    `json:"op_id"`
	Attempt    int       `json:"attempt"`
	UPID       string    `json:"upid"`
	State      string    `json:"state"` // of the op on record
}

// LateCallText is what readers say that the call behind a [Contested] has done. The event doesn't show how the task ended.
const LateCallText = "reached the host after that operation had ended, and may have taken effect"
