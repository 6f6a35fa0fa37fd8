package op

import "time"

// TypeSetAside is the type of the first event in a stream of BinStream. Package bin has the others.
const TypeSetAside = "GuestSetAside"

// BinPrefix begins the names of the streams of BinStream.
const BinPrefix = "bin-"

// BinStream returns the stream that records when a guest was put into the recycle bin. Documents that destroy the guest
// name it in set_aside.
func BinStream(setAside Nonce) string { return BinPrefix + string(setAside) }

// RequestPrefix and an op's nonce make the name of the stream of its request.
const RequestPrefix = "request-"

// StandingPrefix and a standing order's nonce make the name of its stream.
const StandingPrefix = "standing-"

// SetAside records that a guest is in the recycle bin: it is stopped, protected and marked. The time until it may be
// destroyed begins here. So this is recorded after the host has confirmed the marks.
type SetAside struct {
	SetAside Nonce     `json:"set_aside"`
	OpID     string    `json:"op_id"` // of the guest-set-aside
	Guest    Guest     `json:"guest"`
	Name     string    `json:"name,omitempty"`
	Node     string    `json:"node,omitempty"` // where the guest was
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"` // of the leader's term
	At       time.Time `json:"at"`    // UTC
}

// Type implements journal.Event.
func (*SetAside) Type() string { return TypeSetAside }

// BackupSeen is a backup that was made of a guest while it was in the recycle bin.
type BackupSeen struct {
	ID    string `json:"id"`
	Began int64  `json:"began"` // UNIX seconds, by the host's clock
	// Verified reports whether a Proxmox Backup Server has verified it.
	Verified bool `json:"verified,omitzero"`
	// Protected is only recorded if the policy demands it.
	Protected bool `json:"protected,omitzero"`
	// Volumes are the guest's volumes that it can restore, sorted.
	Volumes []string `json:"volumes"`
}
