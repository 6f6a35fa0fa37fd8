package pvesim_test

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// newRig93 makes a cluster with release 9.3.
func newRig93(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, pvesim.Pace{})
	must(t, r.sim.Upgrade("9.3"))
	return r
}

// ofKind makes a machine or a container with one disk.
func (r *rig) ofKind(kind pvesim.Kind, vmid int) pvesim.Guest {
	r.t.Helper()
	return r.vm(vmid, 1, func(g *pvesim.Guest) { g.Kind = kind })
}

// registration returns a guest's uid and rtime as one text.
func (r *rig) registration(vmid int) string {
	g, _ := r.sim.Guest(vmid)
	return g.UID + " " + strconv.FormatInt(g.RTime, 10)
}

// succeeds makes a call, and fails the test unless the call and its task succeed.
func (r *rig) succeeds(method, path, body string) {
	r.t.Helper()
	rep := r.call(method, path, admin, body)
	check(r.t, method+" "+path+": "+rep.Reason, rep.Status, 200)
	if upid, ok := rep.Data.(string); ok {
		check(r.t, method+" "+path, r.exit(upid), "OK")
	}
}

var bothKinds = []pvesim.Kind{pvesim.QEMU, pvesim.LXC}

func TestFirstWriteAfterUpgradeAddsUID(t *testing.T) {
	metaForm := map[pvesim.Kind]*regexp.Regexp{
		pvesim.QEMU: regexp.MustCompile(`^creation-qemu=[0-9.]+,ctime=\d{10},rtime=\d{13},uid=[a-z2-7]{20}$`),
		pvesim.LXC:  regexp.MustCompile(`^rtime=\d{13},uid=[a-z2-7]{20}$`),
	}
	for _, kind := range bothKinds {
		path := "/nodes/pve1/" + string(kind) + "/105"
		writes := map[string]func(*rig){
			"option":    func(r *rig) { r.succeeds("PUT", path+"/config", "protection=0") },
			"backup":    func(r *rig) { r.succeeds("POST", "/nodes/pve1/vzdump", "vmid=105&storage=local") },
			"snapshot":  func(r *rig) { r.succeeds("POST", path+"/snapshot", "snapname=later") },
			"rollback":  func(r *rig) { r.succeeds("POST", path+"/snapshot/old/rollback", "") },
			"migration": func(r *rig) { must(r.t, r.sim.MoveGuest(105, "pve2")) },
		}
		for name, write := range writes {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				r := newRig(t, pvesim.Pace{})
				r.ofKind(kind, 105)
				r.sim.AddSnapshot(105, "old", "")
				must(t, r.sim.Upgrade("9.3"))
				check(t, "after the upgrade alone", r.registration(105), " 0")
				write(r)
				g, _ := r.sim.Guest(105)
				check(t, "meta "+g.Config["meta"], metaForm[kind].MatchString(g.Config["meta"]), true)

				first := r.registration(105)
				must(t, r.sim.MoveGuest(105, "pve1"))
				r.succeeds("POST", path+"/snapshot/old/rollback", "")
				r.succeeds("PUT", path+"/config", "protection=1")
				check(t, "after later writes", r.registration(105), first)
			})
		}
	}
}

func TestOlderReleaseDropsMetaWithUID(t *testing.T) {
	r := newRig93(t)
	r.vm(105, 1)
	must(t, r.sim.Upgrade("9.2"))
	r.succeeds("PUT", "/nodes/pve1/qemu/105/config", "protection=1")
	g, _ := r.sim.Guest(105)
	check(t, "meta", g.Config["meta"], "")
}

func TestNewGuestsGetTheirOwnUID(t *testing.T) {
	r := newRig93(t)
	r.succeeds("POST", "/nodes/pve1/qemu", "vmid=105&scsi0=local-lvm:1")
	r.succeeds("POST", "/nodes/pve1/qemu/105/clone", "newid=106")
	r.succeeds("POST", "/nodes/pve1/lxc", "vmid=107&storage=local-lvm&ostemplate=local:vztmpl/a.tar.zst")
	uids := map[string]bool{}
	for _, g := range r.sim.Guests() {
		uids[g.UID] = true
		check(t, fmt.Sprint("creation time of ", g.VMID), g.Created > 0, true)
		path := fmt.Sprintf("/nodes/pve1/%s/%d/status/current", g.Kind, g.VMID)
		check(t, "uid in "+path, strings.Contains(string(r.call("GET", path, admin, "").Body), `"uid":"`+g.UID+`"`), true)
		list := string(r.call("GET", "/cluster/resources", admin, "").Body)
		check(t, "uid in the list", strings.Contains(list, `"uid":"`+g.UID+`"`), true)
		check(t, "rtime in the list", strings.Contains(list, fmt.Sprintf(`"rtime":%d`, g.RTime)), true)
	}
	check(t, "different uids", len(uids), 3)
}

func TestRestoreAndUID(t *testing.T) {
	for _, kind := range bothKinds {
		t.Run(string(kind), func(t *testing.T) {
			r := newRig93(t)
			original := r.ofKind(kind, 105)
			archive, before := r.backup(105).VolID, r.registration(105)
			check(t, "over the guest", r.exit(r.restores(kind, "105", archive, "")), "OK")
			check(t, "over the guest", r.registration(105), before)

			check(t, "beside the guest", r.exit(r.restores(kind, "106", archive, "")), "OK")
			twin, _ := r.sim.Guest(106)
			check(t, "the copy has its own uid", twin.UID != original.UID && twin.UID != "", true)

			effects := len(r.sim.Effects())
			exit := r.exit(r.restores(kind, "106", archive, ""))
			check(t, exit, strings.Contains(exit, "backup belongs to another guest"), true)
			check(t, "effects of the refused restore", len(r.sim.Effects()), effects)
			check(t, "with the parameter", r.exit(r.restores(kind, "106", archive, "&allow-identity-mismatch=1")), "OK")
			check(t, "the copy keeps its uid", r.registration(106), fmt.Sprint(twin.UID, " ", twin.RTime))

			r.sim.DestroyGuest(105)
			r.clock.Advance(time.Second)
			check(t, "unique", r.exit(r.restores(kind, "107", archive, "&unique=1")), "OK")
			check(t, "after the destroy", r.exit(r.restores(kind, "105", archive, "")), "OK")
			successor, _ := r.sim.Guest(105)
			check(t, "the successor's uid", successor.UID, original.UID)
			check(t, "the successor's rtime is later", successor.RTime > original.RTime, true)
		})
	}
}

func TestRelease92LacksTheParametersOf93(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1)
	body := restoreBody(pvesim.QEMU, "105", r.backup(105).VolID, "&allow-identity-mismatch=1")
	check(t, "restore", r.call("POST", "/nodes/pve1/qemu", admin, body).Status, 400)
	check(t, "enforce", r.call("PUT", "/cluster/options", admin, "next-id=enforce%3D1").Status, 400)
	r.succeeds("PUT", "/cluster/options", "next-id=lower%3D200")
	check(t, "next VMID", r.call("GET", "/cluster/nextid", admin, "").Data, any("200"))
}

func TestNextIDOption(t *testing.T) {
	r := newRig93(t)
	r.vm(105, 0)
	r.vm(200, 0)
	r.succeeds("DELETE", "/nodes/pve1/qemu/200", "")
	set := func(rule string) { r.succeeds("PUT", "/cluster/options", "next-id="+url.QueryEscape(rule)) }
	refusal := func(vmid string) string { return r.call("GET", "/cluster/nextid?vmid="+vmid, admin, "").Errors["vmid"] }

	set("lower=200,upper=202,unique=1")
	check(t, "next VMID", r.call("GET", "/cluster/nextid", admin, "").Data, any("201"))
	check(t, "without enforce", refusal("200")+refusal("100"), "")

	set("lower=200,upper=202,unique=1,enforce=on")
	options := string(r.call("GET", "/cluster/options", admin, "").Body)
	check(t, options, strings.Contains(options, `"next-id":{"enforce":1,"lower":"200","unique":1,"upper":"202"}`), true)
	check(t, "in use", refusal("105"), "guest ID 105 is already in use")
	check(t, "used", refusal("200"), "guest ID 200 was used before\n")
	check(t, "low", refusal("100"), "guest ID 100 is below the lower boundary 200 of the next-id range\n")
	check(t, "high", refusal("202"), "guest ID 202 is not below the upper boundary 202 of the next-id range\n")
	archive := r.backup(105).VolID
	check(t, "create", r.call("POST", "/nodes/pve1/qemu", admin, "vmid=200").Status, 500)
	check(t, "clone", r.call("POST", "/nodes/pve1/qemu/105/clone", admin, "newid=200").Status, 500)
	check(t, "restore", r.call("POST", "/nodes/pve1/qemu", admin, restoreBody(pvesim.QEMU, "200", archive, "")).Status, 500)
	check(t, "restore over a guest", r.exit(r.restores(pvesim.QEMU, "105", archive, "")), "OK")

	r.succeeds("POST", "/nodes/pve1/qemu", "vmid=201")
	check(t, "none left", r.call("GET", "/cluster/nextid", admin, "").Reason, "unable to get any free VMID in range [200, 202]")
	r.node("pve1", pvesim.NodeControl{Quorate: new(false)})
	reason := r.call("DELETE", "/nodes/pve1/qemu/201", admin, "").Reason
	check(t, reason, strings.HasPrefix(reason, "unable to destroy VM 201 - unable to record guest ID 201 as used"), true)
}

func TestAdminInterfaceUpgradesAndSetsOptions(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	check(t, "no release", askAdmin(t, r.sim, "POST", "/upgrade", `{}`).Code, 400)
	check(t, "upgrade", askAdmin(t, r.sim, "POST", "/upgrade", `{"release": "9.3"}`).Code, 204)
	check(t, "options", askAdmin(t, r.sim, "POST", "/options", `{"next-id": "enforce=1,lower=200"}`).Code, 204)
	check(t, "enforced", r.call("GET", "/cluster/nextid?vmid=100", admin, "").Status, 400)
}
