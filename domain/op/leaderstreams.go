package op

import "time"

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
