package gateway

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A UPID is a parsed task id.
type UPID struct {
	Node   string
	PID    uint32
	PStart uint64
	Start  time.Time // to the second
	Type   string    // for example, qmdestroy
	ID     string    // what the task acts on; may be empty
	AuthID string    // user@realm, or user@realm!token
}

// Linux has no process ids as large as ours, so our UPIDs never equal a host's. They still fit into a
// signed 32-bit integer.
const (
	ownPIDs       = 1 << 30
	sharedPIDs    = 1 << 29 // of tasks that several orders share
	largestHostID = 1 << 22
)

// NewUPID returns the id of a task that only the gateway knows. It depends only on the arguments. unique are
// random bits.
func NewUPID(node, taskType, id, authID string, at time.Time, unique [8]byte) string {
	return UPID{
		Node: node, PID: ownPIDs | binary.BigEndian.Uint32(unique[:4])>>2, PStart: processStart(unique),
		Start: at, Type: taskType, ID: id, AuthID: authID,
	}.String()
}

// NewSharedUPID is like NewUPID, for one of several tasks that a client follows as one. They have the same id
// and time.
func NewSharedUPID(node, taskType, target, authID string, id uint32, at time.Time, unique [8]byte) string {
	return UPID{
		Node: node, PID: sharedPIDs | id>>3, PStart: processStart(unique), Start: at,
		Type: taskType, ID: target, AuthID: authID,
	}.String()
}

// processStart returns 31 of the random bits, because some clients parse this number as a signed 32-bit integer, too.
func processStart(unique [8]byte) uint64 { return uint64(binary.BigEndian.Uint32(unique[4:]) >> 1) }

// Shared reports whether several orders share the task, or the task is one of theirs.
func (u UPID) Shared() bool { return u.PID/sharedPIDs == 1 }

// The host writes hexadecimal digits in capitals, and compares ids as text.
var upidForm = regexp.MustCompile(
	`^UPID:([a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?):([0-9A-F]{8}):([0-9A-F]{8,9}):([0-9A-F]{8}):([^:\s/]+):([^:\s/]*):([^:\s/]+):$`)

// ParseUPID parses the id of a task, of the host or the gateway.
func ParseUPID(s string) (UPID, error) {
	m := upidForm.FindStringSubmatch(s)
	if m == nil {
		return UPID{}, fmt.Errorf("%q is not the id of a task", s)
	}
	var numbers [3]uint64
	for i := range numbers {
		n, err := strconv.ParseUint(m[2+i], 16, 64)
		if err != nil {
			return UPID{}, fmt.Errorf("%q is not the id of a task: %w", s, err)
		}
		numbers[i] = n
	}
	u := UPID{
		Node: m[1], PID: uint32(numbers[0]), PStart: numbers[1], Start: time.Unix(int64(numbers[2]), 0).UTC(),
		Type: m[5], ID: m[6], AuthID: m[7],
	}
	if u.String() != s {
		return UPID{}, fmt.Errorf("%q is not the id of a task: its numbers have another format", s)
	}
	return u, nil
}

// Ours reports whether the id belongs to the gateway, even if it doesn't know the task.
func (u UPID) Ours() bool { return u.PID > largestHostID }

// String formats the id as the host does.
func (u UPID) String() string {
	return fmt.Sprintf("UPID:%s:%08X:%08X:%08X:%s:%s:%s:", u.Node, u.PID, u.PStart, uint32(u.Start.Unix()), u.Type, u.ID, u.AuthID)
}

// user splits the user from the optional token.
func (u UPID) user() (user, token string) {
	user, token, _ = strings.Cut(u.AuthID, "!")
	return user, token
}
