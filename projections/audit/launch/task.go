package launch

import (
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// StartedBy reports whether the announced request can have started a task, by the UPID's node, type, id and user. A task
// that recovery found by the attempt's own token may have run on another node.
func StartedBy(l *op.Launching, r *op.TaskRunning) bool {
	task, ok := parseUPID(r.UPID)
	if !ok || task.rest != "" {
		return false
	}
	typ, id := TaskOf(l)
	onItsNode := task.node == l.Node || r.Adopted
	sameWork := task.typ == typ && task.id == id
	return onItsNode && sameWork && task.user == l.Credential
}

// A upid holds the fields of a task's id that the audit compares. rest follows the last colon.
type upid struct{ node, typ, id, user, rest string }

// parseUPID parses UPID:node:pid:pstart:starttime:type:id:user:.
func parseUPID(text string) (upid, bool) {
	f := strings.Split(text, ":")
	if len(f) != 9 || f[0] != "UPID" {
		return upid{}, false
	}
	return upid{node: f[1], typ: f[5], id: f[6], user: f[7], rest: f[8]}, true
}

// PromptTask is how long after the last look at the target a task may begin if only the time proves that it found the same
// target.
const PromptTask = 10 * time.Second

// clocksApart is how far a node's clock may be ahead of the service's if it is not on record.
const clocksApart = 30 * time.Second

// LateBy returns the minimum time between the last look at the target and the beginning of the op's task. It is 0 if
// something else proves that the task found the same target: an attempt's own token only has rights on the announced guest.
func LateBy(o *op.Op) time.Duration {
	l := o.Launching
	if l == nil || o.Running == nil {
		return 0
	}
	if !ruleOf(l.Class, l.Target).ends || ofAttempt(l.Credential) {
		return 0
	}
	f := strings.Split(o.Running.UPID, ":")
	if len(f) != 9 {
		return 0
	}
	began, err := strconv.ParseInt(f[4], 16, 64)
	if err != nil {
		return 0
	}
	looked := time.Unix(l.Observed.NodeTime, 0)
	if l.Observed.NodeTime == 0 {
		looked = l.At.Add(clocksApart)
	}
	return max(0, time.Unix(began, 0).Sub(looked)).Truncate(time.Second)
}

// ofAttempt reports whether a credential is the token of a single attempt.
func ofAttempt(credential string) bool {
	_, token, _ := strings.Cut(credential, "!")
	return strings.HasPrefix(token, "w-") && strings.Count(token, "-") == 2 && len(token) > len("w--")+40
}
