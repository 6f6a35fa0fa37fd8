package gate_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func callRule(topics ...class.Topic) gate.Rule {
	return gate.Rule{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: topics}}
}

func documentWith(rule gate.Rule) gate.PolicyDocument {
	doc := document()
	operator := doc.Roles["operator"]
	operator.Allow = append(operator.Allow, rule)
	doc.Roles["operator"] = operator
	return doc
}

// signedCall returns a host-call that enough people have signed, under a policy that grants every topic.
func signedCall(call, form, old string) *request {
	r := allowed()
	params := op.Params{Call: call, Form: form, Old: old, Caller: "alice@pve"}
	target := must(params.ParseCall()).Target()
	if target.Node = "pve1"; target.Guest == nil {
		r.order.Expect, r.facts = signedop.Expect{}, op.Facts{Found: true, Node: "pve1", Guests: []int{105}}
	}
	r.order.Class, r.order.Target, r.order.Params = op.HostCall, target, params
	r.intent, r.caller, r.policy = r.order.Intent(), params.Caller, documentWith(callRule(class.Topics()...))
	return r
}

func TestGateDecidesHostCalls(t *testing.T) {
	t.Parallel()
	const reboot, disk = "POST /nodes/pve1/status", "POST /nodes/pve1/qemu/105/move_disk"
	onOneNode := func(r *request) {
		rule := callRule(class.Topics()...)
		rule.Only = gate.Only{Nodes: []string{"pve1"}}
		r.policy = documentWith(rule)
	}
	for name, c := range map[string]struct {
		call, form, old string
		spoil           func(*request)
		want            gate.Reason
	}{
		"granted":             {reboot, "command=reboot", "", nil, gate.Signed},
		"granted, on a guest": {disk, "disk=scsi0&target-vmid=106", "", nil, gate.Signed},
		"another topic": {
			reboot, "command=reboot", "", func(r *request) { r.policy = documentWith(callRule(class.Retention)) }, gate.OutOfScope,
		},
		"the rule's node":  {reboot, "command=reboot", "", onOneNode, gate.Signed},
		"beyond that node": {"DELETE /storage/nfs", "", "", onOneNode, gate.OutOfScope},
		"another caller":   {reboot, "command=reboot", "", func(r *request) { r.caller = "carol@pve" }, gate.NotPermitted},
		"other old values": {
			"DELETE /storage/nfs", "", "type=nfs", func(r *request) { r.intent.Params.Old = "type=dir" }, gate.IntentMismatch,
		},
		"other parameters": {
			disk, "disk=scsi0&target-vmid=106", "",
			func(r *request) { r.intent.Params.Form = "disk=scsi1&target-vmid=106" }, gate.IntentMismatch,
		},
		"unsigned":    {reboot, "command=reboot", "", func(r *request) { r.bare = true }, gate.Unsigned},
		"writ's node": {reboot, "command=reboot", "", func(r *request) { r.facts.Guests = []int{105, 150} }, gate.Self},
		"a shutdown":  {reboot, "command=shutdown", "", nil, gate.Signed},
		"only reboots": {
			reboot, "command=shutdown", "", func(r *request) { r.policy = documentWith(callRule(class.NodeReboot)) }, gate.OutOfScope,
		},
		"writ's node goes off": {reboot, "command=shutdown", "", func(r *request) { r.facts.Guests = []int{105, 150} }, gate.Self},
		"writ's copies":        {"DELETE /cluster/replication/150-0", "", "", nil, gate.Self},
		"writ's storage":       {"DELETE /storage/ledger", "", "", nil, gate.Self},
		"retention there":      {"PUT /storage/ledger", "prune-backups=keep-last%3D1", "", nil, gate.Self},
		"a disk for writ":      {disk, "disk=scsi0&target-vmid=150", "", nil, gate.Self},
		"writ is restarted":    {"POST /nodes/pve1/migrateall", "target=pve2", op.OldContainers + "=120%2C150", nil, gate.Self},
		"a job that stops all": {"POST /cluster/backup", "all=1&mode=stop", "", nil, gate.Self},
		"one that spares writ": {"POST /cluster/backup", "all=1&exclude=150&mode=stop", "", nil, gate.Signed},
	} {
		r := signedCall(c.call, c.form, c.old)
		if c.spoil != nil {
			c.spoil(r)
		}
		if d := r.decide(); d.Reason != c.want {
			t.Errorf("%s: got %s (%s), want %s", name, d.Reason, d.Detail, c.want)
		}
	}
}

func TestHostCallsNeedARuleOfTheirOwn(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(*gate.Rule){
		"on.topics: missing":                 func(r *gate.Rule) { r.On = gate.On{VMIDs: []string{"100-199"}} },
		`"shells" is not one of`:             func(r *gate.Rule) { r.On.Topics = []class.Topic{"shells"} },
		"only host-call is granted by":       func(r *gate.Rule) { r.Classes = []op.Class{op.GuestStop} },
		"vmids, pools and storages don't":    func(r *gate.Rule) { r.On.VMIDs = []string{"105"} },
		"host-call needs a rule of its own":  func(r *gate.Rule) { r.Classes = append(r.Classes, op.GuestStop) },
		"standing orders never cover host-c": func(r *gate.Rule) { r.Standing = true },
	} {
		rule := callRule(class.Retention)
		spoil(&rule)
		if _, err := gate.Compile(documentWith(rule), 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStandingOrderCannotNameHostCalls(t *testing.T) {
	t.Parallel()
	order := coveredOp().standing
	order.Classes = []op.Class{op.HostCall}
	if _, err := order.Encode(); err == nil || !strings.Contains(err.Error(), "host-call") {
		t.Errorf("got %v, want an error about the class", err)
	}
}

func TestHostCallsAlwaysNeedApproval(t *testing.T) {
	t.Parallel()
	doc, on := document(), gate.On{VMIDs: []string{"105"}, Topics: class.Topics()}
	doc.Benign = []gate.BenignRule{
		{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: on},
		{Callers: []string{"ci"}, Classes: []op.Class{op.HostCall}, On: on},
	}
	doc.WithoutApproval = []gate.PowerRule{{Classes: []op.Class{op.GuestStop}, On: on}, {Classes: []op.Class{op.HostCall}, On: on}}
	_, err := gate.Compile(doc, 1)
	for _, want := range []string{
		"benign[0].on.topics", "benign[1].classes[0]", "without_approval[0].on.topics", "without_approval[1].on.topics[0]",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a problem with %s", err, want)
		}
	}
}
