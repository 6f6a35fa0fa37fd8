package proxmox_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// The list of all guests is used only to find the node. Everything else comes from the guest's configuration and its pool.
func TestTheListOfAllGuestsDecidesNothing(t *testing.T) {
	lies := map[string]string{
		"name": `"prod-1"`, "tags": `"disposable;prod"`, "status": `"running"`, "template": "1", "lock": `"backup"`, "hastate": `"started"`,
		"storage": `"tank"`, "disk": "1", "maxdisk": "1",
	}
	for _, typ := range []op.GuestType{op.QEMU, op.LXC} {
		path := fmt.Sprintf("GET /nodes/pve1/%s/107/config", typ)
		facts := func(row string) op.Facts {
			r := proxmoxtest.NewRawHost(t).Alone("pve1", op.Guest{Type: typ, VMID: 107},
				proxmoxtest.Data(proxmoxtest.ConfigFile(t,
					string(typ)+"-full"))).On(path, proxmoxtest.Data(proxmoxtest.ConfigFile(t,
				string(typ)+"-full"))).On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate)).On(proxmoxtest.Resources,
				proxmoxtest.Data("["+row+"]"))
			f, err := r.Host().Facts(t.Context(), proxmoxtest.Target(typ, 107))
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		honest := fmt.Sprintf(`{"id":"%s/107","type":%q,"vmid":107,"node":"pve1"}`, typ, typ)
		want := facts(honest)
		if !want.Found || want.Name == "" || len(want.Tags) == 0 || len(want.Storages) == 0 {
			t.Fatalf("%s: got %+v, want a guest with name, tags and storages to lie about", typ, want)
		}
		for member, lie := range lies {
			if got := facts(strings.TrimSuffix(honest, "}") + fmt.Sprintf(`,%q:%s}`, member, lie)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %s in the list is %s: got %+v, want %+v", typ, member, lie, got, want)
			}
		}
	}
}

// For ten seconds the list shows the previous guest with a VMID, but the scope is the present one's.
func TestScopeIsThatOfTheGuestThatIsThere(t *testing.T) {
	test := func(g *pvesim.Guest) { g.Name, g.Tags, g.Pool = "test-1", []string{"disposable"}, "team" }
	prod := func(g *pvesim.Guest) { g.Name, g.Tags, g.Disks = "prod-1", []string{"prod"}, []string{"local:1"} }
	rules := map[string]struct {
		rule gate.BenignRule
		says string
	}{
		"granted by pool":    {gate.BenignRule{On: gate.On{Pools: []string{"team"}}}, "it is in no pool"},
		"granted by storage": {gate.BenignRule{On: gate.On{Storages: []string{"local-lvm"}}}, `storage "local" is not in`},
		"granted by VMID, only by tag": {
			gate.BenignRule{On: gate.On{VMIDs: []string{"107"}}, Only: gate.Only{Tags: []string{"disposable"}}}, `it has "prod"`,
		},
		"granted by VMID, only by name": {
			gate.BenignRule{On: gate.On{VMIDs: []string{"107"}}, Only: gate.Only{Names: []string{"test-*"}}},
			`its name "prod-1" matches none`,
		},
		"granted by VMID, only by node": {
			gate.BenignRule{On: gate.On{VMIDs: []string{"107"}}, Only: gate.Only{Nodes: []string{"pve1"}}}, `it is on "pve2"`,
		},
		"granted by pool, only by names": {
			gate.BenignRule{On: gate.On{Pools: []string{"team"}}, Only: gate.Only{Names: []string{"test-1"}}}, "it is in no pool",
		},
	}
	for name, tt := range rules {
		for _, kind := range proxmoxtest.Kinds {
			t.Run(fmt.Sprintf("%s, %s", name, kind), func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, true)
				r.Rig.Guest(kind, test)
				r.Broadcast()
				r.WantScope(tt.rule, kind, gate.Benign, "")

				r.Sim.DestroyGuest(107)
				r.Rig.Guest(kind, prod)
				r.Add(r.Sim.MoveGuest(107, "pve2"))
				if row := r.Listed(); row["name"] != "test-1" {
					t.Fatalf("the list shows %v, want the guest of before: else this test shows nothing", row)
				}
				r.WantScope(tt.rule, kind, gate.NotPermitted, tt.says)

				// And vice versa.
				r.Broadcast()
				r.Sim.DestroyGuest(107)
				r.Rig.Guest(kind, test)
				if row := r.Listed(); row["name"] != "prod-1" {
					t.Fatalf("the list shows %v, want the guest of before", row)
				}
				r.WantScope(tt.rule, kind, gate.Benign, "")
			})
		}
	}
}

// A change of pools takes effect at once.
func TestScopeByPoolIsThatOfNow(t *testing.T) {
	rule := gate.BenignRule{On: gate.On{Pools: []string{"team"}}}
	for _, kind := range proxmoxtest.Kinds {
		r := proxmoxtest.NewClassRig(t, true)
		r.Sim.AddPool("other", "")
		r.Rig.Guest(kind)
		r.WantScope(rule, kind, gate.NotPermitted, "it is in no pool")
		r.Sim.SetPool(107, "team")
		r.WantScope(rule, kind, gate.Benign, "by pool team")
		r.Sim.SetPool(107, "other")
		r.WantScope(rule, kind, gate.NotPermitted, `pool "other" is not in "team"`)
	}
}

// Facts about other targets come from their names and the configured storages, not from the list of resources.
func TestScopeOfVolumesAndPools(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	all := r.Others()
	want := map[op.Class][]string{op.VolumeDelete: {"local-lvm"}, op.BackupDelete: {"local"}}
	check := func(when string, storages func(in op.Intent) []string) {
		t.Helper()
		asked := len(r.Sim.Requests())
		for _, in := range all {
			f, err := r.Host.Facts(t.Context(), in.Target)
			if err != nil {
				t.Fatal(err)
			}
			if got := f.Storages; !f.Found || f.Node != "pve1" || f.Name != "" || f.Pool != "" || !slices.Equal(got, storages(in)) {
				t.Errorf("%s, %s: got %+v, want it on pve1, known as %v", when, in.Target, f, storages(in))
			}
		}
		for _, q := range r.Sim.Requests()[asked:] {
			if strings.Contains(q.Path, "/cluster/resources") {
				t.Errorf("%s: asked %s, which is up to ten seconds late", when, q.Path)
			}
		}
	}
	bare := func(in op.Intent) []string {
		if in.Target.Pool != nil {
			return []string{in.Target.Pool.Name}
		}
		return want[in.Class]
	}
	check("without a storage on a pool", bare)
	for _, p := range proxmoxtest.AllPools {
		r.Sim.AddStorage(proxmoxtest.StorageOn[p])
	}
	check("with one on each", func(in op.Intent) []string {
		if p := in.Target.Pool; p != nil {
			return []string{proxmoxtest.StorageOn[*p].ID, p.Name}
		}
		return want[in.Class]
	})
	for _, p := range proxmoxtest.AllPools {
		r.Sim.RemoveStorage(proxmoxtest.StorageOn[p].ID)
	}
	check("without them again", bare)
}
