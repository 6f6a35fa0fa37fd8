package op

import (
	"bytes"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// The stored types of events about operations in other streams.
const (
	TypeRefused         = "OpRefused"
	TypeRefusalsCounted = "OpRefusalsCounted"
	TypeContested       = "OpContested"
	TypeUPIDAdopted     = "UpidAdopted"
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

// UPIDStream returns the stream in which an operation claims a task. The claim is appended at no stream, so only one
// operation can succeed.
func UPIDStream(upid string) string { return "upid-" + DigestOf([]byte(upid)).String() }

// UPIDAdopted assigns a task to an attempt permanently.
type UPIDAdopted struct {
	UPID     string    `json:"upid"`
	OpID     string    `json:"op_id"`
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}

// TypeTookOver is the type of the events in AgentStream.
const TypeTookOver = "AgentTookOver"

// AgentStream returns the stream for the leader election of an agent's instances. The instance that wrote the newest
// event leads.
func AgentStream(agent string) string { return "agent-" + agent }

// TookOver makes an instance the leader. The epoch is the event's place in the stream, so it always increases.
type TookOver struct {
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"`
	At       time.Time `json:"at"`
}

// LedgerStream holds events about the ledger itself.
const LedgerStream = "ledger"

// TypeRollbackAccepted is the type of the events in LedgerStream.
const TypeRollbackAccepted = "RollbackAccepted"

// RollbackAccepted records that people accepted an older copy of the ledger. From then on writs must name Audience,
// so those signed before can no longer run.
type RollbackAccepted struct {
	// Audience is 16 new random lower-case hex digits.
	Audience string    `json:"audience"`
	At       time.Time `json:"at"`
	By       string    `json:"by"` // the system user who accepted it
	Reason   string    `json:"reason"`
	// Attempts lists credentials on the host that belong to attempts missing in this copy.
	Attempts []string `json:"attempts,omitempty"`
}

// TypeAlive is the type of the events in AliveStream.
const TypeAlive = "AgentAlive"

// AliveStream returns the stream for the leader's heartbeats, if several instances share the ledger.
func AliveStream(agent string) string { return "alive-" + agent }

// Alive is a heartbeat. With Leaving it is the last one, and standby instances can take over at once.
type Alive struct {
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"`
	At       time.Time `json:"at"`
	Leaving  bool      `json:"leaving,omitzero"`
}

// StandbyPrefix starts the name of an agent's stream of requests for heartbeats.
const StandbyPrefix = "standby-"

// TypeHeartbeatsRequested is the type of HeartbeatsRequested.
const TypeHeartbeatsRequested = "HeartbeatsRequested"

// HeartbeatsRequested records that a standby is watching the leader.
type HeartbeatsRequested struct {
	Agent    string `json:"agent"`
	Instance string `json:"instance"` // the standby
	Epoch    uint64 `json:"epoch"`    // the leader's
	// UpTo is the length of the stream of heartbeats at which the leader stops sending them.
	UpTo uint64    `json:"up_to"`
	At   time.Time `json:"at"`
}

// StoreStream holds events about the store itself, which are not copied when the ledger moves to another store.
const StoreStream = "store"

// TypeStoreClosed is the type of the events in StoreStream.
const TypeStoreClosed = "StoreClosed"

// StoreClosed records that the ledger has moved to another store.
type StoreClosed struct {
	At time.Time `json:"at"`
	By string    `json:"by"` // the system user who moved it
	To string    `json:"to"` // the new store, without secrets
}

// TimeOf returns the time in an event of any type, and false if there is none. It stops reading there, which is usually in the header.
func TimeOf(data []byte) (at time.Time, _ bool) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true)) // Decode rejects them
	if begin, err := dec.ReadToken(); err != nil || begin.Kind() != jsontext.KindBeginObject {
		return at, false
	}

	for {
		name, err := dec.ReadToken()
		if err != nil || name.Kind() != jsontext.KindString {
			return at, false
		}

		isTime := name.String() == "at"
		value, err := dec.ReadValue()
		if err != nil {
			return time.Time{}, false
		}
		if !isTime {
			continue
		}

		if err := json.Unmarshal(value, &at); err != nil {
			return time.Time{}, false
		}
		return at, !at.IsZero()
	}
}
