package pvesim_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

const reader = "svc@pve!look"

// readWith grants the reader the role PVEAuditor and the extra privileges.
func (r *rig) readWith(privileges ...string) {
	r.t.Helper()
	r.sim.AddRole("More", privileges...)
	r.sim.Grant("/", "svc@pve", "PVEAuditor", true)
	r.sim.Grant("/", "svc@pve", "More", true)
}

func TestContainerWithEnvNeedsConfigOptions(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.token(reader, pvesim.Token{})
	r.vm(471, 1, func(g *pvesim.Guest) { g.Kind = pvesim.LXC })
	check(t, "set env", r.call("PUT", "/nodes/pve1/lxc/471/config?env=A%3D1", admin, "").Status, http.StatusOK)
	r.sim.AddSnapshot(471, "before", "")
	for _, path := range []string{"config", "config?current=1", "config?snapshot=before", "pending"} {
		r.readWith()
		got := r.call("GET", "/nodes/pve1/lxc/471/"+path, reader, "")
		check(t, path, fmt.Sprint(got.Status, " ", got.Reason), "403 Permission check failed (/vms/471, VM.Config.Options)")
		r.readWith("VM.Config.Options")
		check(t, path+" with the privilege", r.call("GET", "/nodes/pve1/lxc/471/"+path, reader, "").Status, http.StatusOK)
	}
	r.readWith()
	check(t, "status", r.call("GET", "/nodes/pve1/lxc/471/status/current", reader, "").Status, http.StatusOK)
}

func TestPrunePreviewShowsHiddenBackups(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.token(reader, pvesim.Token{})
	r.vm(472, 1)
	backup, err := r.sim.AddBackup(472, "local")
	must(t, err)
	const local = "/nodes/pve1/storage/local"
	for refusal, privileges := range map[string][]string{
		"Permission check failed (/storage/local, Datastore.AllocateSpace)": {"VM.Backup"},
		"Permission check failed (/vms/472, VM.Backup)":                     {"Datastore.AllocateSpace"},
	} {
		r.readWith(privileges...)
		check(t, "content", fmt.Sprint(r.call("GET", local+"/content?content=backup&vmid=472", reader, "").Data), "[]")
		check(t, "extractconfig", r.call("GET", "/nodes/pve1/vzdump/extractconfig?volume="+backup.VolID, reader, "").Reason, refusal)
	}
	r.readWith()
	want := []map[string]any{{"ctime": float64(backup.CTime), "mark": "keep", "type": "qemu", "vmid": 472, "volid": backup.VolID}}
	check(t, "preview", fmt.Sprint(r.call("GET", local+"/prunebackups?vmid=472&prune-backups=keep-all%3D1", reader, "").Data),
		fmt.Sprint(want))
	check(t, "pruning", r.call("DELETE", local+"/prunebackups?vmid=472&prune-backups=keep-last%3D1", reader, "").Status,
		http.StatusForbidden)
}
