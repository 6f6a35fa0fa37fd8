package op

import (
	"encoding/hex"
	"strings"
	"time"
)

// InstancesStream holds what the instances of a ledger in a database report about themselves.
const InstancesStream = "instances"

// TypeInstanceReported is the type of InstanceReported.
const TypeInstanceReported = "InstanceReported"

// An InstancePhase says where in the life of its process an instance has made a report.
type InstancePhase string

// The phases.
const (
	InstanceStarted InstancePhase = "started"
	InstanceRunning InstancePhase = "running"
	InstanceStopped InstancePhase = "stopped"
)

// An InstanceProblem says why an instance couldn't run ops as the leader.
type InstanceProblem string

// The problems.
const (
	InstanceLacksHost   InstanceProblem = "host"   // it can't use Proxmox VE
	InstanceHalted      InstanceProblem = "halted" // its launching is suspended
	InstanceCannotWrite InstanceProblem = "disk"   // it can't write its views or its high-water mark
	InstanceWrongClock  InstanceProblem = "clock"  // it is a standby whose clock is too far off the host's to take over
)

// InstanceReported is the state of one instance.
type InstanceReported struct {
	Instance string          `json:"instance"`
	Process  string          `json:"process"` // random, and new at each start
	At       time.Time       `json:"at"`
	Phase    InstancePhase   `json:"phase"`
	Problem  InstanceProblem `json:"problem,omitzero"`
	Gateway  bool            `json:"gateway,omitzero"` // it has its own record of changes
	// Peers are the instances that have run at the same time as this one, and that it hasn't forgotten.
	Peers   []string        `json:"peers,omitzero"`
	Digests InstanceDigests `json:"digests"`
}

// InstanceDigests cover the settings that all instances must share. They cover no secret that could be guessed.
type InstanceDigests struct {
	Tokens     Digest `json:"tokens"`
	Clients    Digest `json:"clients"`
	Recipients Digest `json:"recipients"`
	Self       Digest `json:"self"`
}

// RevocationsStream holds the callers that people have revoked at any instance. It is apart from the reports, because each start
// reads all of it.
const RevocationsStream = "revocations"

// TypeCallerRevoked is the type of CallerRevoked.
const TypeCallerRevoked = "CallerRevoked"

// CallerRevoked ends an entry of the tokens, or of the gateway's clients, at every instance. It names the entry and not the
// secret. So it ends every secret that the entry has had, and leaves a later entry with the same name alone.
//
// With NewSecret, the token stays, and only its earlier secrets end: OldSecret, and each NewSecret before this one. The command's
// machine may have an old copy of the tokens, so OldSecret alone could miss the secret that another instance has made.
type CallerRevoked struct {
	Name       string    `json:"name"`
	Credential string    `json:"credential,omitzero"` // of a client of the gateway; empty for a token
	Created    time.Time `json:"created"`
	OldSecret  Digest    `json:"old_secret,omitzero"` // a digest of the secret's digest
	NewSecret  Digest    `json:"new_secret,omitzero"` // likewise
	Instance   string    `json:"instance"`            // on whose machine the command ran
	At         time.Time `json:"at"`
}

// Tag identifies what has ended, in the name of its trace on the host: the entry, or with NewSecret its old secret. It is part of
// that format.
func (e CallerRevoked) Tag() string {
	ended := []string{"writ revoked", e.Name, e.Credential, e.Created.UTC().Format(time.RFC3339Nano), e.OldSecret.String()}
	digest := DigestOf([]byte(strings.Join(ended, "\x00")))
	return hex.EncodeToString(digest[:8])
}
