package op

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Fields of obstacles by which the service decides. Requests and ops on record name them, so they never change.
const (
	FieldStatus     = "status"        // of the guest
	FieldProtection = "protection"    // of the guest
	FieldExpect     = "expect"        // what the signers expect; its members are named like expect.name
	FieldLock       = "lock"          // of the guest
	FieldLockWait   = "locked"        // a lock that a request waits out
	FieldBackupWait = "locked.backup" // such a lock of a backup, which can take hours
	FieldPending    = "pending"       // changes of a stopped virtual machine
	FieldClones     = "clones"        // of the guest's disks
	FieldAddress    = "address"       // of a successor, in the SDN
	FieldLeftover   = "leftover"      // a disk that a destroy would leave behind
	FieldUsers      = "users"         // other guests that use the guest's disks
	FieldRootOnly   = "root_only"     // settings in a backup that no token can restore
	FieldStorageOff = "storage_off"   // a storage that must take the disks of a restore

	FieldDestination = "destination" // such a storage that isn't proven to work
	FieldRestore     = "restore"     // any other cause for which a restore would fail half-way
)

// An Obstacle is something that stops an op. Only its field may decide anything. Records and the API hold it as one string,
// "field: text".
type Obstacle struct {
	Field string // what is wrong, such as lock or expect.name; empty if it is about no field
	Text  string // for people: how it is wrong, and what to do
}

// Obstaclef returns an obstacle with a formatted text.
func Obstaclef(field, format string, args ...any) Obstacle {
	return Obstacle{Field: field, Text: fmt.Sprintf(format, args...)}
}

// Because returns an obstacle that is about no field. An empty text means that there is no obstacle.
func Because(text string) Obstacle { return Obstacle{Text: text} }

// Becausef is like Because, with a formatted text.
func Becausef(format string, args ...any) Obstacle { return Obstaclef("", format, args...) }

// Exists reports whether o is an obstacle. A check that finds none returns the zero value. A check that returns an error
// has proved nothing, so callers must handle the error too.
func (o Obstacle) Exists() bool { return o != Obstacle{} }

// Err returns the obstacle as an error, or nil if there is none.
func (o Obstacle) Err() error {
	if !o.Exists() {
		return nil
	}
	return errors.New(o.String())
}

// On reports whether the obstacle is about one of these fields, or about a member of one.
func (o Obstacle) On(fields ...string) bool {
	return slices.ContainsFunc(fields, func(f string) bool { return o.Field == f || strings.HasPrefix(o.Field, f+".") })
}

// String returns the obstacle as it is recorded.
func (o Obstacle) String() string {
	if o.Field == "" {
		return o.Text
	}
	return o.Field + ": " + o.Text
}

// MarshalText implements encoding.TextMarshaler.
func (o Obstacle) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *Obstacle) UnmarshalText(text []byte) error {
	*o = decodeObstacle(string(text))
	return nil
}

// decodeObstacle reverses String. It accepts any text, and String returns that text again.
func decodeObstacle(recorded string) Obstacle {
	if field, text, ok := strings.Cut(recorded, ": "); ok && field != "" {
		return Obstacle{Field: field, Text: text}
	}
	return Obstacle{Text: recorded}
}

// Obstacles is all that stops an op.
type Obstacles []Obstacle

// DecodeObstacles reverses Strings, for the API's answers and the evidence of an op whose precondition failed.
func DecodeObstacles(recorded []string) Obstacles {
	var all Obstacles
	for _, text := range recorded {
		all = append(all, decodeObstacle(text))
	}
	return all
}

// Index returns the position of the first obstacle about one of these fields, or -1.
func (all Obstacles) Index(fields ...string) int {
	return slices.IndexFunc(all, func(o Obstacle) bool { return o.On(fields...) })
}

// Has reports whether an obstacle is about one of these fields.
func (all Obstacles) Has(fields ...string) bool { return all.Index(fields...) >= 0 }

// Without returns a copy without the obstacles about these fields.
func (all Obstacles) Without(fields ...string) Obstacles {
	return slices.DeleteFunc(slices.Clone(all), func(o Obstacle) bool { return o.On(fields...) })
}

// Strings returns each obstacle as it is recorded.
func (all Obstacles) Strings() []string {
	var texts []string
	for _, o := range all {
		texts = append(texts, o.String())
	}
	return texts
}

// String returns the obstacles in one line.
func (all Obstacles) String() string { return strings.Join(all.Strings(), "; ") }

// PendingAdvice says what to do about the pending changes of a stopped virtual machine.
func PendingAdvice(node string, vmid int, options []string) string {
	return fmt.Sprintf("the virtual machine has pending changes (%s), which any write to its configuration would apply; "+
		"start and stop it to apply them, or discard them with qm set %d --revert %s on node %s",
		strings.Join(options, ", "), vmid, strings.Join(options, ","), node)
}
