package audit_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func TestAuditOfAHostCall(t *testing.T) {
	const upid, old = "UPID:pve1:0000ABCD:00ABCDEF:68A60E01:qmmove:105:", "scsi0=local-lvm%3Avm-105-disk-0"
	d := machine(op.HostCall, op.Params{
		Call: "POST /nodes/pve1/qemu/105/move_disk", Form: "disk=scsi0&target-vmid=106", Old: old, Caller: "alice@pve",
	})
	d.name, d.observed.Old, d.observed.Digest = "host-call", old, digest107
	d.request = op.Request{Method: "POST", Path: "/nodes/pve1/qemu/105/move_disk", Query: "digest=" + digest107 + "&" + d.in.Params.Form}
	policy := everyClass()
	operator := policy.Roles["operator"]
	operator.Allow = []gate.Rule{{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: []class.Topic{class.DiskReassign}}}}
	policy.Roles["operator"] = operator

	for name, c := range map[string]struct {
		forge func(*op.Launching, *op.TaskRunning)
		want  map[audit.Kind]int
	}{
		"sound": {func(*op.Launching, *op.TaskRunning) {}, nil},
		"added parameter": {
			func(l *op.Launching, _ *op.TaskRunning) { l.Request.Query += "&delete=1" }, map[audit.Kind]int{audit.RequestDiffers: 1},
		},
		"another path": {
			func(l *op.Launching, _ *op.TaskRunning) { l.Request.Path += "x" }, map[audit.Kind]int{audit.RequestDiffers: 1},
		},
		"other old value": {
			func(l *op.Launching, _ *op.TaskRunning) { l.Observed.Old = "" }, map[audit.Kind]int{audit.ExpectationUnmet: 1},
		},
		"another's task": {
			func(_ *op.Launching, r *op.TaskRunning) { r.UPID = upid + "carol@pve:" }, map[audit.Kind]int{audit.TaskDiffers: 1},
		},
	} {
		r := newRecord(t)
		r.load(policy)
		s := r.tellingAlone(d)
		claim := s.started()
		claim.SubmittedBy = "alice@pve"
		launch, task := s.launching(), &op.TaskRunning{Header: s.header(), UPID: upid + "alice@pve:"}
		c.forge(launch, task)
		s.put(claim).put(launch).put(task)
		rep := verify(t, r.memory, audit.Options{})
		if !maps.Equal(rep.FindingsByKind, c.want) {
			t.Errorf("%s: got findings %+v, want %v", name, rep.Findings, c.want)
		}
		if notes := rep.NoteRows(); len(notes) != 1 || !strings.Contains(notes[0].Name, "does not verify their effect") {
			t.Errorf("%s: got notes %v", name, notes)
		}
	}
}
