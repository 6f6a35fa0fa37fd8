package outside_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

func TestTaskContradictsAttemptThatEndedWithoutIt(t *testing.T) {
	type events = []op.Event
	minute := func(n int) time.Time { return time.Date(2026, 12, 23, 9, n, 0, 0, time.UTC) }
	first := func(at int) op.Header { return op.Header{OpID: "first", Attempt: 1, At: minute(at)} }
	second := func(at int) op.Header { return op.Header{OpID: "second", Attempt: 2, At: minute(at)} }
	task := func(began int, failed string) outside.Task {
		return outside.Task{UPID: "UPID:1", User: "writ@pve!w-1", Began: minute(began), Failed: failed}
	}

	launch := &op.Launching{Header: first(0), Credential: "writ@pve!w-1"}
	behind := &op.Launching{Header: first(0), Credential: "writ@pve!w-1", Observed: op.Observed{NodeTime: minute(-5).Unix()}}
	running := &op.TaskRunning{Header: first(0), UPID: "UPID:1"}
	noEffect := &op.Failed{Header: first(10), Kind: op.KindNotExecuted, Effect: op.EffectNone}
	rejected := &op.Failed{Header: first(0), Kind: op.KindRejected, Effect: op.EffectNone}
	unknown := &op.Failed{Header: first(10), Kind: op.KindResolved, Effect: op.EffectUnknown, Resolution: &op.Resolved{}}
	noTask := &op.TaskRunning{Header: first(10), Adopted: true} // a settlement as done records it first
	done := &op.Succeeded{Header: first(10), Resolution: &op.Resolved{}}
	duplicate := func(began int) outside.Task {
		return outside.Task{UPID: "UPID:3", User: "writ@pve!w-1", Began: minute(began)}
	}
	retry := events{
		&op.Launching{Header: second(20), Credential: "writ@pve!w-2"}, &op.TaskRunning{Header: second(20)}, &op.Succeeded{Header: second(21)},
	}
	start := outside.Task{UPID: "UPID:4", User: "writ@pve!w-1", Began: minute(15), Starts: true}
	launchOf := func(c op.Class) *op.Launching {
		l := *launch
		l.Class = c
		return &l
	}
	ofRetry := outside.Task{UPID: "UPID:2", User: "writ@pve!w-2", Began: minute(20)}

	for name, c := range map[string]struct {
		task   outside.Task
		events events
		want   bool
	}{
		"after no effect":               {task(15, ""), events{launch, noEffect}, true},
		"overlooked before no effect":   {task(1, ""), events{launch, noEffect}, true},
		"fails half-way":                {task(15, "can't free a disk"), events{launch, noEffect}, true},
		"after a later attempt":         {task(30, ""), append(events{launch, noEffect}, retry...), true},
		"after a settlement":            {task(15, ""), events{launch, unknown}, true},
		"in the second of a settlement": {task(10, ""), events{launch, unknown}, true},
		"after people saw it done":      {task(15, ""), events{launch, noTask, done}, true},
		"on a node that is behind":      {task(7, ""), events{behind, unknown}, true},
		"succeeds despite a rejection":  {task(0, ""), events{launch, rejected}, true},
		"a duplicate after no effect":   {duplicate(15), events{launch, running, noEffect}, true},
		"the call of a start":           {start, events{launchOf(op.GuestStart), unknown}, true},

		"ends a settled restore":   {start, events{launchOf(op.RestoreOverwrite), unknown}, false},
		"its own":                  {task(0, ""), events{launch, running, &op.Succeeded{Header: first(1)}}, false},
		"its own, without effect":  {task(0, "locked"), events{launch, running, noEffect}, false},
		"a lost reply":             {task(0, ""), events{launch}, false},
		"before a settlement":      {task(1, ""), events{launch, unknown}, false},
		"before people saw it":     {task(1, ""), events{launch, noTask, done}, false},
		"the cause of a rejection": {task(0, "locked"), events{launch, rejected}, false},
		"the second attempt's":     {ofRetry, append(events{launch, noEffect}, retry...), false},
		"a duplicate in time":      {duplicate(1), events{launch, running, noEffect}, false},
		"a start after a restore":  {duplicate(2), events{launch, running, &op.Succeeded{Header: first(1)}}, false},
		"from a lost history":      {task(-30, ""), events{launch, rejected}, false},
		"never announced":          {ofRetry, events{launch, noEffect}, false},
	} {
		attempt, got := c.task.Contradicts(c.events)
		if got != c.want || (got && attempt.OpID != "first") {
			t.Errorf("%s: got %t for attempt %q, want %t", name, got, attempt.OpID, c.want)
		}
	}
}
