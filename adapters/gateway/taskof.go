package gateway

import (
	"cmp"
	"regexp"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// The host's page uses the type in a task's id as the title of the task's window.
var notInTaskTypes = regexp.MustCompile(`[^A-Za-z0-9_.]+`)

const maxTaskType = 60

// TaskOf names an operation's task as the host would.
func TaskOf(by orders.Caller, in op.Intent, at time.Time, unique [8]byte) string {
	id := ""
	if g := in.Target.Guest; g != nil {
		id = strconv.Itoa(g.VMID)
	}
	task := cmp.Or(in.About().Requests[in.Target.Kind()].Task, string(in.Class))
	if title := in.Params.CallTitle(); title != "" { // the task of a host-call isn't known in advance
		task = notInTaskTypes.ReplaceAllString(title, "-")
		task = task[:min(len(task), maxTaskType)]
	}
	if s := by.Shared; s != nil {
		return NewSharedUPID(in.Target.Node, task, id, by.AuthID, s.ID, s.At, unique)
	}
	return NewUPID(in.Target.Node, task, id, by.AuthID, at, unique)
}
