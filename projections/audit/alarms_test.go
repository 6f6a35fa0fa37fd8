package audit_test

import (
	"reflect"
	"testing"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
)

func TestAlarmReaderListsWhatAnAuditLists(t *testing.T) {
	r := newRecord(t)
	var reader audit.AlarmReader
	if got, err := reader.Read(t.Context(), r.memory); err != nil || got.Count != 0 {
		t.Fatalf("of an empty ledger: got %+v, %v", got, err)
	}
	now := func() outside.Header { return outside.Header{At: r.tick()} }
	for round := 1; round <= 8; round++ {
		r.journal(outside.Stream, "lab", outside.TypeDestroyed, outside.Destroyed{Header: now(), User: "root@pam", UPID: "UPID:1"})
		r.journal(outside.Stream, "lab", outside.TypeDestroyed, outside.Destroyed{Header: now(), Expected: true})
		r.journal(notice.AlarmStream, "lab", notice.TypeAlarm, notice.RaisedAlarm{At: r.tick(), Message: string(nonce("x"))})
		r.journal(outside.Stream, "lab", outside.TypeTasksRead, outside.TasksRead{Header: now()})
		r.journal(outside.Stream, "lab", outside.TypeTasksRead, outside.TasksRead{Header: now(), Missed: []outside.Gap{{Node: "pve1"}}})
		got, err := reader.Read(t.Context(), r.memory)
		want := verify(t, r.memory, audit.Options{}).Alarms
		if err != nil || got.Count != 3*round || !reflect.DeepEqual(got, want) {
			t.Fatalf("round %d: got %+v, %v; want %+v", round, got, err, want)
		}
	}
}
