//go:build slow || long

package gateway

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/clocktest"
)

// pageWithOnly returns the page of a user who has only some privileges, everywhere.
func pageWithOnly(w *servicetest.World, person string, privileges ...string) page {
	w.T.Helper()
	w.Sim.AddRole("Of"+person, privileges...)
	return pageWith(w, person, "Of"+person, "/")
}

func TestCephPoolNeedsNoRightToRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const pools = "/nodes/pve1/ceph/pool"
		w := newCallSite(t)
		w.Sim.AddCephPool("rbd")
		w.Start()
		blind, stranger := pageWithOnly(w, "blind", "Sys.Modify"), pageWithOnly(w, "stranger", "VM.Audit")

		answerAlways(w, "POST", pools, "null")
		blind.do("POST", pools, "name=new&size=3")
		blind.wantRefused("POST", pools, "name=../../../../storage/local", "has a slash")
		for _, name := range []string{"rbd", "new"} {
			stranger.wantRefused("POST", pools, "size=2&name="+name, "Permission check failed (/, Sys.Modify)")
		}

		r := blind.asks("POST", pools, "name=rbd&size=2")
		if old := documentOf(w, r).Params.Old; !strings.Contains(old, "replicated_rule") || w.Sim.CephPool("rbd")["size"] != "3" {
			t.Errorf("people read %q, and the pool has %v", old, w.Sim.CephPool("rbd"))
		}
		said := blind.call("POST", pools, "name=rbd&size=2").Body + blind.call("GET", "/cluster/tasks", "").Body
		if strings.Contains(said, "_rule") {
			t.Errorf("the caller reads the pool's settings: %s", said)
		}

		w.Sign(r)
		blind.do("POST", pools, "name=rbd&size=2")
		w.Until("the approved size", func() bool { return w.Sim.CephPool("rbd")["size"] == "2" })
		w.WantSound()
	})
}

func TestApprovedCallsNeedNoRightToRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=911&"+keepThree)
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		w.Start()
		blind := pageWithOnly(w, "blind", "Sys.Modify", "Datastore.Allocate", "VM.Config.Options", "VM.Allocate")

		for path, form := range map[string]string{nightlyJob: "prune-backups=keep-last%3D1", config911: "protection=0"} {
			blind.wantRefused("GET", path, "", "Permission check failed")
			w.Sign(blind.asks("PUT", path, form))
			blind.do("PUT", path, form)
		}

		blind.wantRefused("PUT", "/cluster/backup/missing", "enabled=1", "Parameter verification failed")
		blind.wantRefused("DELETE", "/nodes/pve1/qemu/4711", "", "4711.conf' does not exist")
		w.WantSound()
	})
}

func TestHiddenOptionsNeedNoApprovalToStayAsTheyAre(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		blind := pageWithOnly(w, "blind", "Sys.Modify")

		blind.do("PUT", "/cluster/options", "next-id=lower%3D200")
		w.Sim.SetOption("next-id", "unique=1")
		r := blind.asks("PUT", "/cluster/options", "next-id=lower%3D200")
		if old := documentOf(w, r).Params.Old; old != "next-id=unique%3D1" {
			t.Errorf("people read the old values %q", old)
		}
	})
}

func TestMaintenanceNeedsNoRightToReadHA(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const maintenance = "/nodes/pve1/maintenance"
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		answerAlways(w, "PUT", maintenance, "null")
		blind := pageWithOnly(w, "blind", "Sys.Modify")

		blind.wantRefused("GET", "/cluster/ha/status/manager_status", "", "Permission check failed")
		blind.do("PUT", maintenance, "maintenance-mode=enable")
	})
}

func TestFirewallNeedsNoRightToRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const options = "/cluster/firewall/options"
		defer func(link string) { localenv.NodeFolder = link }(localenv.NodeFolder)
		localenv.NodeFolder = filepath.Join(t.TempDir(), "local")
		w := servicetest.NewWorld(t)
		w.Conf.Listen = "0.0.0.0:7420" // only the check reads it now
		sitetest.NoError(t, os.Symlink("nodes/pve1", localenv.NodeFolder))
		blind := pageWithOnly(w, "blind", "Sys.Modify")

		pageWithOnly(w, "stranger", "VM.Audit").wantRefused("PUT", options, "enable=1", "Permission check failed (/, Sys.Modify)")
		blind.wantRefused("PUT", options, "enable=1", "would close writ's ports")
		blind.do("POST", "/cluster/firewall/rules", "type=in&action=ACCEPT&proto=tcp&dport=7420&enable=1")
		blind.do("PUT", options, "enable=1")
	})
}

func TestPruneOfStorageOnlyNeedsRightToAllocate(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const prune = "/nodes/pve1/storage/local/prunebackups?prune-backups=keep-last%3D1"
		w := servicetest.NewWorld(t)
		oldest := addBackups(w, 911, "local", 2)
		keeper := pageWithOnly(w, "keeper", "Datastore.Allocate")

		// The host refuses these, too.
		keeper.wantRefused("DELETE", prune+"&vmid=911", "", "Permission check failed")
		pageWithOnly(w, "auditor", "Datastore.Audit").wantRefused("DELETE", prune, "", "Permission check failed")

		upid := keeper.call("DELETE", prune, "").Text()
		clocktest.Pass(time.Minute)
		if open := w.Requests(); len(open) != 1 || open[0].Plan.Target.Volume != oldest {
			t.Errorf("got %+v and the log %q, want a request for %s", open, keeper.log(upid), oldest)
		}
	})
}
