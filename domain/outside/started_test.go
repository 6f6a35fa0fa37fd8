package outside_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

func TestStartedBy(t *testing.T) {
	began := time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC)
	task := outside.Task{UPID: "UPID:1", User: "writ@pve!w", Began: began}
	missing := outside.Task{Began: began} // last seen then
	launching := &op.Launching{Header: op.Header{At: began}, Credential: "writ@pve!w"}
	earlier := &op.Launching{Header: op.Header{At: began.Add(-time.Hour)}, Credential: "writ@pve!w"}
	running := func(upid string) op.Event { return &op.TaskRunning{UPID: upid} }
	failed := func(e op.Effect) op.Event { return &op.Failed{Effect: e} }
	for name, c := range map[string]struct {
		task   outside.Task
		events []op.Event
		want   bool
	}{
		"its task": {task, []op.Event{launching, running("UPID:1")}, true},
		"its first attempt's": {
			task, []op.Event{launching, running("UPID:1"), failed(op.EffectNone), launching, running("UPID:2")}, true,
		},
		"another task":                 {task, []op.Event{launching, running("UPID:2")}, false},
		"a lost reply":                 {task, []op.Event{launching}, true},
		"a lost reply, effect unknown": {task, []op.Event{launching, failed(op.EffectUnknown)}, true},
		"after a settlement": {
			task, []op.Event{earlier, &op.Failed{Header: earlier.Header, Effect: op.EffectUnknown, Resolution: &op.Resolved{}}}, false,
		},
		"a refused request":              {task, []op.Event{launching, failed(op.EffectNone)}, false},
		"another credential":             {task, []op.Event{&op.Launching{Credential: "root@pam"}}, false},
		"nothing sent":                   {task, []op.Event{&op.Started{}}, false},
		"a missing guest, destroyed":     {missing, []op.Event{launching, running("UPID:1")}, true},
		"a missing guest, not destroyed": {missing, []op.Event{launching, running("UPID:1"), failed(op.EffectNone)}, false},
		"a missing guest, seen since":    {missing, []op.Event{earlier, running("UPID:1")}, false},
	} {
		if got := c.task.StartedBy(c.events); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
