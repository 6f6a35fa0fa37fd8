package op_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

func TestMarshalRejectsInvalidValues(t *testing.T) {
	tests := map[string]op.Event{
		"invalid UTF-8":               change(running(1, 2), func(e *op.TaskRunning) { e.UPID = "\xff" }),
		"invalid UTF-8 in a list":     change(succeeded(1, 3), func(e *op.Succeeded) { e.Residue = []string{"a", "\xff", "b"} }),
		"invalid UTF-8 in the header": change(succeeded(1, 3), func(e *op.Succeeded) { e.Agent = "\xff" }),
		"invalid UTF-8 in a rare member": change(launching(1, 1), func(e *op.Launching) {
			e.Observed.Pool = &op.PoolSeen{Members: []string{"\xff"}}
		}),
		"invalid UTF-8 in a parameter": change(started(1, 0), func(e *op.Started) { e.Intent.Params.Snapshot = "\xff" }),
		"year with five digits": change(running(1, 2), func(e *op.TaskRunning) {
			e.At = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)
		}),
		"negative year": change(running(1, 2), func(e *op.TaskRunning) {
			e.At = time.Date(-1, 1, 1, 0, 0, 0, 0, time.UTC)
		}),
		"offset above 24 hours": change(running(1, 2), func(e *op.TaskRunning) { e.At = e.At.In(time.FixedZone("", 25*3600)) }),
	}
	for name, e := range tests {
		t.Run(name, func(t *testing.T) {
			if got, err := op.Marshal(e); err == nil {
				t.Errorf("got %s, want an error", got)
			}
		})
	}
}
