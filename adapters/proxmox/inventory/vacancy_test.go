package inventory_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// The front node, pve1, is asked first. If it isn't quorate, its copy of the cluster's state is outdated.
func TestVMIDStatusAsksQuorateNode(t *testing.T) {
	off := false
	cutOff := func(nodes ...string) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) {
			for _, node := range nodes {
				r.Node(node, pvesim.NodeControl{Quorate: &off})
			}
		}
	}
	silent := func(node string) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "GET", Node: node, Times: -1})
		}
	}
	cases := map[string]struct {
		do   func(r *proxmoxtest.Rig)
		want op.Effect // none: an error
	}{
		"all agree":                             {func(*proxmoxtest.Rig) {}, op.EffectDone},
		"the front node is cut off":             {cutOff("pve1"), op.EffectDone},
		"the other node is cut off":             {cutOff("pve2"), op.EffectDone},
		"the front node does not answer":        {silent("pve1"), op.EffectDone},
		"no node has a quorum":                  {cutOff("pve1", "pve2"), op.EffectUnknown},
		"one is cut off, one does not answer":   {func(r *proxmoxtest.Rig) { cutOff("pve1")(r); silent("pve2")(r) }, op.EffectUnknown},
		"one does not answer, nor does another": {func(r *proxmoxtest.Rig) { silent("pve1")(r); silent("pve2")(r) }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewRig(t)
			r.Guest(pvesim.QEMU)
			l := r.Announce(op.QEMU, op.Params{})
			c.do(r)
			r.Sim.DestroyGuest(107)
			f, err := r.Exec.Probe(t.Context(), l, "OK", nil)
			if (err != nil) != (c.want == "") || f.Evidence.Effect != c.want {
				t.Errorf("got %s, %v, because %q; want %s", f.Evidence.Effect, err, f.Evidence.Reasons, c.want)
			}
		})
	}
}

func TestVMIDFreeAcceptsRefusalsOfFreeVMIDs(t *testing.T) {
	for text, want := range map[string]bool{
		`guest ID 300 was used before\n`:                                          true,
		`guest ID 300 is below the lower boundary 1000 of the next-id range\n`:    true,
		`guest ID 300 is not below the upper boundary 200 of the next-id range\n`: true,
		`guest ID 3000 was used before\n`:                                         false,
		`guest ID 300 is reserved\n`:                                              false,
	} {
		body := `{"data":null,"message":"Parameter verification failed.\n","errors":{"vmid":"` + text + `"}}`
		answer := proxmoxtest.Body(400, "Parameter verification failed.", "application/json", body)
		h := proxmoxtest.NewRawHost(t).On("GET /cluster/nextid?vmid=300", answer).Host()
		if free, err := h.VMIDFree(t.Context(), h.Front, 300); free != want || (err == nil) != want {
			t.Errorf("%s: got %v, %v, want free: %v, and otherwise an error", text, free, err, want)
		}
	}
}

func TestVMIDFreeKnowsBothWordings(t *testing.T) {
	for text, taken := range map[string]bool{
		"VM 300 already exists":                  true,
		"guest ID 300 is already in use":         true,
		"guest ID 3000 is already in use":        false,
		"value must have a minimum value of 100": false,
	} {
		body := `{"data":null,"message":"Parameter verification failed.\n","errors":{"vmid":"` + text + `"}}`
		answer := proxmoxtest.Body(400, "Parameter verification failed.", "application/json", body)
		h := proxmoxtest.NewRawHost(t).On("GET /cluster/nextid?vmid=300", answer).Host()
		if free, err := h.VMIDFree(t.Context(), h.Front, 300); free || (err == nil) != taken {
			t.Errorf("%s: got %v, %v, want taken: %v, and otherwise an error", text, free, err, taken)
		}
	}
}
