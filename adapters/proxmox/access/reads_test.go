package access_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/domain/op"
)

var (
	destroys = map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}}
	withEnv  = map[string]string{"env": "PASSWORD=hunter2"}
)

// releasedRights grants the token and the service user the rights that earlier versions set up for destroys.
func releasedRights(r *proxmoxtest.ClassRig) {
	r.T.Helper()
	r.SetUpWithoutUpgrade(destroys)
	r.Sim.AddRole("WritLookGuests", "VM.Audit", "VM.Backup", "VM.Config.Disk")
	r.Sim.AddRole("WritLookStorages", "Datastore.AllocateSpace", "Datastore.Audit")
	r.Sim.AddRole("WritServiceGuests", "VM.Allocate", "VM.Config.Options")
	r.Sim.Revoke("/storage", proxmoxtest.ServiceUser)
}

func TestTokenCannotDestroyAfterSetup(t *testing.T) {
	for _, c := range op.Classes() {
		for _, x := range access.Needs(access.ModeAttempt, map[op.Class]access.Reach{c: {Guests: true}}) {
			if !x.Launch && !strings.HasSuffix(x.Privilege, ".Audit") {
				t.Errorf("%s: the token gets %s on %s, want only audit rights", c, x.Privilege, x.Object)
			}
		}
	}
	for name, want := range map[string]int{"released": http.StatusOK, "today": http.StatusForbidden} {
		r := proxmoxtest.NewClassRig(t, true)
		if releasedRights(r); name == "today" {
			r.SetUp(allClasses())
		}
		r.Guest(pvesim.QEMU)
		backup := r.Backup(107)
		for _, call := range []string{
			"PUT /qemu/107/config?delete=scsi1&force=1",
			"POST /qemu?vmid=107&force=1&archive=" + backup,
			"PUT /storage/local/content/" + backup + "?protected=0",
			"DELETE /storage/local/prunebackups?vmid=107&prune-backups=keep-last%3D1",
			"DELETE /storage/local/content/" + backup,
		} {
			method, target, _ := strings.Cut(call, " ")
			path, query, _ := strings.Cut(target, "?")
			got := r.Sim.Do(t.Context(), pvesim.Request{
				Node: "pve1", Method: method, Path: "/api2/json/nodes/pve1" + path, Query: query,
				Header: http.Header{"Authorization": {"PVEAPIToken=" + proxmoxtest.Token + "=" + proxmoxtest.Secret}},
			})
			if got.Status != want {
				t.Errorf("%s rights, %s: got %d %s, want %d", name, call, got.Status, got.Reason, want)
			}
		}
	}
}

// A running service sees disks and backups before, between and after the commands that move the rights.
func TestServiceKeepsReadingWhileRightsMove(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	releasedRights(r)
	r.Guest(pvesim.QEMU)
	backup := r.Backup(107)
	have, _, err := r.Host.Access.ReadAccess(t.Context(), func(string) {})
	r.Add(err)
	r.Add(r.Host.Access.CheckLogin(t.Context()))
	check := func(when string) {
		t.Helper()
		p := r.Plan(proxmoxtest.OfVM)
		text := proxmoxtest.FormatPlan(p)
		if len(p.Obstacles)+len(p.Unknown) > 0 || strings.Contains(text, "missing") ||
			!strings.Contains(proxmoxtest.Remains(p, backup), "of this guest") {
			t.Errorf("%s: got %s", when, text)
		}
	}
	check("with the released rights")
	for _, line := range r.Host.Access.Setup(destroys).Commands(have) {
		_, err := pveumtest.Run(r.Sim, line, "")
		r.Add(err)
		check("after " + line)
	}
	if got := r.Host.Lister(); got != "user "+proxmoxtest.ServiceUser {
		t.Errorf("storages are listed by %s, want the service user", got)
	}
	r.Order(proxmoxtest.OfVM).Play().Want(t, "none", op.EffectDone)
}

// The token's empty lists must not make disks count as missing.
func TestFailedLoginHidesNoDisk(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(destroys)
	r.Guest(pvesim.QEMU)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/access/ticket", Status: 596})
	found := r.Another(func(*proxmox.Config) {}).CheckVolumes(t.Context(), "pve1", 107, []string{"local-lvm:vm-107-disk-0"})
	if len(found.Missing) > 0 || found.Failed == nil {
		t.Errorf("got %+v, want a failure that a retry may fix", found)
	}
}

func TestContainersWithEnvAreRead(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *proxmoxtest.ClassRig){
		"beside a destroy": func(t *testing.T, r *proxmoxtest.ClassRig) {
			t.Helper()
			r.SetUpWithoutUpgrade(map[op.Class]access.Reach{op.GuestDestroy: {Pools: []string{"team"}}})
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Pool = "team" })
			r.Sim.EditGuest(471, map[string]string{"mp0": "local-lvm:vm-107-disk-1,mp=/data"})
			if seen, why := r.Look(proxmoxtest.OfVM); len(seen.NotSeen) > 0 || !strings.Contains(why, "lxc/471 mp0") {
				t.Errorf("got %q and %q not seen, want that the container uses a disk", why, seen.NotSeen)
			}
			r.Sim.EditGuest(471, map[string]string{"mp0": ""})
			r.Order(proxmoxtest.OfVM).Play().Want(t, "none", op.EffectDone)
		},
		"beside a deleted volume": func(t *testing.T, r *proxmoxtest.ClassRig) {
			t.Helper()
			r.SetUpWithoutUpgrade(map[op.Class]access.Reach{op.VolumeDelete: {}})
			r.Order(r.OneOf(op.VolumeDelete)).Play().Want(t, "none", op.EffectDone)
		},
		"as the target, with a snapshot": func(t *testing.T, r *proxmoxtest.ClassRig) {
			t.Helper()
			r.SetUpWithoutUpgrade(destroys)
			r.Guest(pvesim.LXC)
			r.Sim.EditGuest(107, withEnv)
			r.Sim.AddSnapshot(107, "before", "")
			in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC)
			p, o := r.Plan(in), r.Order(in)
			if text := fmt.Sprintf("%+v %+v", p, o.L); len(p.Unknown) > 0 || strings.Contains(text, "hunter2") {
				t.Errorf("got %s, want a whole plan, and no value of a variable", text)
			}
			o.Play().Want(t, "none", op.EffectDone)
		},
		"to be started": func(t *testing.T, r *proxmoxtest.ClassRig) {
			t.Helper()
			r.SetUpWithoutUpgrade(map[op.Class]access.Reach{op.GuestStart: {Pools: []string{"team"}}})
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Pool = "team" })
			r.Sim.EditGuest(107, withEnv)
			r.Order(proxmoxtest.GuestIntent(op.GuestStart, pvesim.LXC)).Play().Want(t, "none", op.EffectDone)
		},
	} {
		for _, release := range []string{"9.2", "9.3"} {
			t.Run(name+" on "+release, func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					r.T = t
					r.Add(r.Sim.Upgrade(release))
					r.Neighbour(471, "pve1", pvesim.LXC, withEnv)
					test(t, r)
				})
			})
		}
	}
}

// A container that waits has one of these fingerprints on record. Updates of writ and of the host must not look like changes.
func TestFingerprintOnlyChangesWithVariables(t *testing.T) {
	changed := map[string]string{"env": "PASSWORD=other"}
	for name, c := range map[string]struct {
		release       string
		byToken       bool // as earlier versions read it
		before, after map[string]string
		stays         bool // the host isn't updated
		same          bool
	}{
		"added, with an old record":     {release: "9.2", byToken: true, after: withEnv, stays: true},
		"untouched on an older host":    {release: "9.2", before: withEnv, stays: true, same: true},
		"from before the host hid them": {release: "9.2", before: withEnv, same: true},
		"from a token that saw none":    {release: "9.3", byToken: true, before: withEnv, same: true},
		"from a token, without any":     {release: "9.2", byToken: true, same: true},
		"untouched":                     {release: "9.3", before: withEnv, same: true},
		"changed":                       {release: "9.3", before: withEnv, after: changed},
		"changed after the update":      {release: "9.2", before: withEnv, after: changed},
		"removed":                       {release: "9.3", before: withEnv, after: map[string]string{"env": ""}},
		"added":                         {release: "9.3", after: withEnv},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.SetUpWithoutUpgrade(destroys)
			r.Add(r.Sim.Upgrade(c.release))
			r.Guest(pvesim.LXC)
			r.Sim.EditGuest(107, c.before)

			first := r.Host
			if c.byToken {
				first = r.Another(func(c *proxmox.Config) { c.ServiceUser, c.ServicePassword = "", "" })
			}
			before, err := first.ReadGuest(t.Context(), proxmoxtest.Target(op.LXC, 107))
			r.Add(err)

			if !c.stays {
				r.Add(r.Sim.Upgrade("9.3"))
			}
			r.Sim.EditGuest(107, c.after)
			now, err := r.Host.ReadGuest(t.Context(), proxmoxtest.Target(op.LXC, 107))
			r.Add(err)

			if got := now.Config.Matches(before.Config.Fingerprint); got != c.same {
				t.Errorf("the fingerprint matches: got %t, want %t", got, c.same)
			}
		})
	}
}

func TestUnreadableContainerIsNamed(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	releasedRights(r)
	r.Guest(pvesim.QEMU)
	r.Neighbour(471, "pve1", pvesim.LXC, withEnv)
	const name = "lxc/471 on node pve1"
	restore := proxmoxtest.RestoreOf(pvesim.QEMU, r.Backup(107))
	for _, in := range []op.Intent{proxmoxtest.OfVM, restore} {
		if seen, why := r.Look(in); why != "" || fmt.Sprint(seen.Unread) != "["+name+"]" {
			t.Errorf("%s: got %q, and %q unread; want no obstacle, and the container", in.Class, why, seen.Unread)
		}
		text := proxmoxtest.FormatPlan(r.Plan(in))
		if !strings.Contains(text, "unknown whether its disks are used by "+name) || strings.Contains(text, "no digest") {
			t.Errorf("got %s, want a plan that can be signed and names the container", text)
		}
	}
	// Only its configuration could show that a volume is in use.
	if _, why := r.Look(r.OneOf(op.VolumeDelete)); !strings.Contains(why, "give user writ@pve VM.Audit and VM.Config.Options on /vms/471") {
		t.Errorf("deleting a volume: got %q, want the missing rights", why)
	}
	r.Order(proxmoxtest.OfVM).Play().Want(t, "none", op.EffectDone, name)
}

func TestSignersHostChangesNothing(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(destroys)
	r.Guest(pvesim.LXC)
	signer := r.Another(func(c *proxmox.Config) { c.ForSigner = true })
	if _, err := signer.Enrol(t.Context(), proxmoxtest.Target(op.LXC, 107)); err == nil || !strings.Contains(err.Error(), "only reads") {
		t.Errorf("marking a guest: got %v, want a refusal", err)
	}
	o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC))
	o.X = signer.Executors()[op.GuestDestroy]
	if e := o.Play(); e.Effect != op.EffectNone || !strings.Contains(fmt.Sprint(e.Err), "only reads") {
		t.Errorf("destroying a guest: got %s, %v, want a refusal", e.Effect, e.Err)
	}
}

func TestVNetInPoolIsNotAGuest(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(destroys)
	r.Fault(cluster.Fault{
		Kind: cluster.FaultAnswer, Method: "GET", Path: "/pools", Status: http.StatusOK, Times: -1,
		Body: `{"data":[{"poolid":"web","members":[{"type":"network"},{"type":"lxc","vmid":107},{"type":"storage","storage":"local"}]}]}`,
	})
	have, _, err := r.Host.Access.ReadAccess(t.Context(), func(string) {})
	r.Add(err)
	if got := strings.Join(have.Pools["web"], " "); got != "/vms/107 /storage/local" {
		t.Errorf("got the members %s, want only the guest and the storage", got)
	}
}
