package gate_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestPassesWithoutApproval(t *testing.T) {
	t.Parallel()
	doc := document()
	doc.WithoutApproval = []gate.PowerRule{
		{Classes: []op.Class{op.GuestShutdown, op.GuestReboot}, On: gate.On{VMIDs: []string{"100-199"}}},
		{Classes: []op.Class{op.GuestStop}, On: gate.On{Pools: []string{"test"}}, Only: gate.Only{Tags: []string{"cattle"}}},
	}
	policy := must(gate.Compile(doc, 1))
	plain := op.Facts{Found: true, Node: "pve1"}
	cattle := op.Facts{Found: true, Node: "pve1", Pool: "test", Tags: []string{"cattle"}}
	for name, c := range map[string]struct {
		class  op.Class
		vmid   int
		forced bool
		facts  op.Facts
		want   bool
	}{
		"listed":                       {op.GuestReboot, 105, false, plain, true},
		"another number":               {op.GuestReboot, 205, false, plain, false},
		"another class":                {op.GuestReset, 105, false, plain, false},
		"class of another rule":        {op.GuestStop, 105, false, plain, false},
		"pool and tag":                 {op.GuestStop, 205, false, cattle, true},
		"pool without the tag":         {op.GuestStop, 205, false, op.Facts{Found: true, Node: "pve1", Pool: "test"}, false},
		"writ's own guest":             {op.GuestReboot, 150, false, plain, false},
		"missing guest":                {op.GuestReboot, 105, false, op.Facts{}, false},
		"guest on another node":        {op.GuestReboot, 105, false, op.Facts{Found: true, Node: "pve2"}, false},
		"forced shutdown":              {op.GuestShutdown, 105, true, plain, false},
		"forced shutdown, stop passes": {op.GuestShutdown, 105, true, cattle, true},
	} {
		in := op.Intent{
			Class: c.class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: c.vmid}},
			Params: op.Params{ForceStop: &c.forced},
		}
		if got := policy.Passes(site, in, c.facts); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		if old := must(gate.Compile(document(), 1)); old.MayPass(c.class) || old.Passes(site, in, c.facts) {
			t.Errorf("%s: passes under a policy without the section", name)
		}
	}
	const want = "Without approval, now allowed: guest-shutdown, guest-reboot on guests 100-199, through the gateway."
	if got := gate.Diff(document(), doc); len(got) != 2 || got[0] != want {
		t.Errorf("got the changes %q, want %q and one more", got, want)
	}
}

func TestOnlyPowerClassesPassWithoutApproval(t *testing.T) {
	t.Parallel()
	doc := document()
	doc.WithoutApproval = []gate.PowerRule{{Classes: []op.Class{op.GuestStop, op.GuestDestroy}}}
	_, err := gate.Compile(doc, 1)
	for _, want := range []string{"without_approval[0].classes[1]: guest-destroy can't be listed here", "without_approval[0].on: empty"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
