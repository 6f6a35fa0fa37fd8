package launch

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestEveryClassHasARule(t *testing.T) {
	for _, c := range op.Classes() {
		if c.ActsOnGuest() && onGuests[c].call == "" {
			t.Errorf("%s: write in the map onGuests (classes.go) what Proxmox VE does with it, from its code and not from domain/class", c)
		}
	}
}

// What an order says is never taken for a name in a rule, nor for another parameter.
func TestWhatIsOrderedStaysAValue(t *testing.T) {
	guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	got := requestOf(op.Intent{Class: op.BackupCreate, Target: guest, Params: op.Params{Storage: "{vmid}&mode=stop"}}, "pve1")
	if want := "mode=snapshot&remove=0&storage=%7Bvmid%7D%26mode%3Dstop&vmid=105"; got.Query != want {
		t.Errorf("got %s, want %s", got.Query, want)
	}
}

func TestBothFormsOfTheBinsWrites(t *testing.T) {
	const line = "description=In+writ%27s+recycle+bin+%281f2e3d4c%29%2C+can+be+destroyed+from+2027-01-06+on.+To+keep+it%3A+writ+keep+--qemu+105.&"
	for class, queries := range map[op.Class]map[string]bool{
		op.GuestSetAside: {
			line + "digest=d&onboot=0&protection=1": true, line + "digest=d&protection=1": true, "digest=d&protection=1": true,
			"digest=d": false, "digest=d&onboot=1&protection=1": false, "description=x&digest=d&protection=1": false,
		},
		op.GuestKeep: {
			"delete=protection&description=Kept+by+writ+%281f2e3d4c%29.&digest=d": true,
			"delete=protection&digest=d":                                          true, "delete=protection&digest=d&onboot=1": true,
			"delete=protection": false, "delete=scsi0&digest=d": false,
		},
	} {
		in := op.Intent{
			Class: class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
			Params: op.Params{SetAside: "1f2e3d4c5b6a79880716253443526170", Digest: "d", Day: "2027-01-06"},
		}
		for query, sound := range queries {
			l := &op.Launching{
				Node: "pve1", Observed: op.Observed{Node: "pve1"},
				Request: op.Request{Method: "PUT", Path: "/nodes/pve1/qemu/105/config", Query: query},
			}
			if got := CompareRequest(&op.Started{Intent: in}, l).String(); (got == "") != sound {
				t.Errorf("%s %s: got %q, want it sound: %t", class, query, got, sound)
			}
		}
	}
}

func TestIdentityMismatchIsOnlySentIfSigned(t *testing.T) {
	const plain = "archive=local%3Abackup%2Fa.vma&force=1&vmid=105"
	for _, signed := range []bool{false, true} {
		in := op.Intent{Class: op.RestoreOverwrite, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
		in.Params.Archive = "local:backup/a.vma"
		if signed {
			in.Params.AllowIdentityMismatch = &signed
		}
		for query, sent := range map[string]bool{plain: false, "allow-identity-mismatch=1&" + plain: true} {
			l := &op.Launching{Node: "pve1", Observed: op.Observed{Node: "pve1"}}
			l.Request = op.Request{Method: "POST", Path: "/nodes/pve1/qemu", Query: query}
			if why := CompareRequest(&op.Started{Intent: in}, l).String(); (why == "") != (sent == signed) {
				t.Errorf("signed %v, sent %v: got the finding %q", signed, sent, why)
			}
		}
	}
}
