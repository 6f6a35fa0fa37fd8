package op

import (
	"fmt"
	"slices"
	"strings"
)

// Fields of obstacles by which the service decides. Requests and ops on record name them, so they never change.
const (
	FieldStatus     = "status"     // of the guest
	FieldProtection = "protection" // of the guest
	FieldExpect     = "expect"     // what the signers expect; its members are named like expect.name
	FieldLock       = "lock"       // of the guest
	FieldPending    = "pending"    // changes of a stopped virtual machine
	FieldClones     = "clones"     // of the guest's disks
	FieldUsers      = "users"      // other guests that use the guest's disks
)

// Obstacle returns what stops an op: the field that is wrong, and an explanation for people. Only the field may decide
// anything: see [ObstacleOn].
func Obstacle(field, format string, args ...any) string {
	return field + ": " + fmt.Sprintf(format, args...)
}

// ObstacleOn returns a function that reports whether an obstacle is about one of these fields, or a member of one.
func ObstacleOn(fields ...string) func(obstacle string) bool {
	return func(obstacle string) bool {
		wrong, _, _ := strings.Cut(obstacle, ": ")
		return slices.ContainsFunc(fields, func(f string) bool { return wrong == f || strings.HasPrefix(wrong, f+".") })
	}
}

// PendingAdvice says what to do about the pending changes of a stopped virtual machine.
func PendingAdvice(node string, vmid int, options []string) string {
	return fmt.Sprintf("the virtual machine has pending changes (%s), which any write to its configuration would apply; "+
		"start and stop it to apply them, or discard them with qm set %d --revert %s on node %s", strings.Join(options, ", "), vmid, strings.Join(options, ","), node)
}
