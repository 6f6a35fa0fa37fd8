//go:build slow || long

package gateway

import (
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// These tests play what Terraform and Ansible send for everyday changes.

func TestPeopleSignOnlyWhatRepeatingCallChanges(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const config, form = "/nodes/pve1/qemu/105/config", "protection=0&cores=2&delete=ciuser,shares"
		w := newCallSite(t)
		w.Sim.EditGuest(105, map[string]string{"protection": "1", "cores": "2"})
		w.Start()
		alice := pageOf(w, "alice")

		r := alice.asks("PUT", config, form)
		if signed := documentOf(w, r).Params.Form; signed != "protection=0" {
			t.Errorf("people sign %q", signed)
		}
		w.Sign(r)

		w.Sim.EditGuest(105, map[string]string{"cores": "4"})
		alice.wantRefused("PUT", config, form, "changes of the call: cores")
		w.Sim.EditGuest(105, map[string]string{"cores": "2"})
		alice.do("PUT", config, form)
		if g, _ := w.Sim.Guest(105); g.Protection || countSent(w, "PUT", config) != 1 {
			t.Errorf("want one call that takes the protection off; the host has %+v", g)
		}
		w.WantSound()
	})
}

func TestRepeatedSecretSettingOfStorageIsNotSigned(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const tighter = "prune-backups=keep-last%3D1"
		w := newCallSite(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Content: []string{"backup"}, Options: map[string]string{"options": "soft"}})
		w.Start()
		alice := pageOf(w, "alice")

		alice.wantRefused("PUT", "/storage/nas", "options=hard&"+tighter, "options: this call needs approval")
		if signed := documentOf(w, alice.asks("PUT", "/storage/nas", "options=soft&"+tighter)).Params.Form; signed != tighter {
			t.Errorf("people sign %q", signed)
		}
	})
}

func TestDeletingUnusedDiskWithRepeatsAsksPeople(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const config = "/nodes/pve1/lxc/200/config"
		w := servicetest.NewWorld(t)
		aMinuteAgo(w, func() {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 200, Name: "files", Disks: []string{"local-lvm:8", "local-lvm:4"}})
		})
		alice := pageOf(w, "alice")
		alice.do("PUT", config, "delete=mp0")

		alice.wantRefused("PUT", config, "delete=unused0&hostname=other", "changes of the call: hostname")
		a := alice.call("PUT", config, "delete=unused0&hostname=files&node=pve1&vmid=200")
		w.Until("the request", func() bool { return a.Success != 1 || len(w.Requests()) > 0 })
		if a.Success != 1 || documentOf(w, w.Requests()[0]).Target.Volume != "local-lvm:vm-200-disk-1" {
			t.Errorf("got %s, want a request for the volume", a.Body)
		}
	})
}

func TestRuleForFilesLetsTheirDeletionPass(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const rule = "\nwithout_approval: [{classes: [host-call], on: {topics: [files]}}]\n"
		content := func(volume string) string {
			storage, _, _ := strings.Cut(volume, ":")
			return "/nodes/pve1/storage/" + storage + "/content/" + volume
		}
		w := newCallSite(t)
		iso := []string{"iso"}
		w.Sim.AddStorage(pvesim.Storage{ID: "moved", Type: "dir", Content: iso, Options: map[string]string{"content-dirs": "iso=dump"}})
		w.Sim.AddStorage(pvesim.Storage{ID: "vendor", Type: "truenas", Content: iso})
		addFile(w, "local:iso/tools.iso")
		w.Sim.EditGuest(105, map[string]string{"ide2": "local:iso/tools.iso,media=cdrom"})
		w.Start()
		a := w.Call(w.Gateway, "DELETE", content("local:iso/tools.iso"))
		if said := a.Status + exitIfTask(w, a); !strings.Contains(said, "the topic files") {
			t.Errorf("without the rule, the deletion of a file in use gets %q", said)
		}
		w.Stop()

		policy, err := os.ReadFile(w.Conf.Policy.Path)
		sitetest.NoError(t, err)
		sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, append(policy, rule...), 0o600))
		w.Start()
		auditor := pageWith(w, "auditor", "PVEAuditor", "/")
		auditor.wantRefused("DELETE", content("local:iso/tools.iso"), "", "Permission check failed")
		if countSent(w, "DELETE", content("local:iso/tools.iso")) > 0 {
			t.Error("the call of a user without rights was sent")
		}

		for volume, passes := range map[string]bool{
			"local:iso/tools.iso": true, "moved:iso/a.iso": false, "vendor:iso/a.iso": false, "local-lvm:vm-105-disk-0": false,
		} {
			w.Call(w.Gateway, "DELETE", content(volume))
			if sent := countSent(w, "DELETE", content(volume)) > 0; sent != passes || hasChange(w, volume) != passes {
				t.Errorf("%s: it was sent: %t, and the changes are %q", volume, sent, passedChanges(w))
			}
		}
		pageOf(w, "bob").wantRefused("POST", shellOnPVE1, "", "a shell on a node can bypass writ")
		w.WantSound()
	})
}

func TestNewStorageWithContentDirsCanBeApproved(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const form = "storage=twin&type=dir&path=/var/lib/vz&content=iso&content-dirs=iso%3Dimages/100"
		w := newCallSite(t)
		w.Start()
		alice := pageOf(w, "alice")

		r := alice.asks("POST", "/storage", form)
		if old := documentOf(w, r).Params.Old; !strings.Contains(old, "an+upload+replaces") || countSent(w, "POST", "/storage") > 0 {
			t.Errorf("want a call that waits, and people who read its risk; they read %q", old)
		}
		w.Sign(r)
		if alice.do("POST", "/storage", form); countSent(w, "POST", "/storage") != 1 {
			t.Error("the call wasn't sent once")
		}
		w.WantSound()
	})
}

func TestCreatingExistingCephPoolRunsAsApprovedEdit(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const pools, form = "/nodes/pve1/ceph/pool", "name=rbd&size=2&add_storages=1"
		w := newCallSite(t)
		w.Sim.AddCephPool("rbd")
		w.Start()
		alice := pageOf(w, "alice")

		r := alice.asks("POST", pools, form)
		if signed := documentOf(w, r).Params; signed.Call != "PUT "+cephPool || signed.Form != "min_size=2&size=2" {
			t.Errorf("people sign %+v", signed)
		}
		w.Sign(r)
		alice.do("POST", pools, form)
		if size := w.Sim.CephPool("rbd")["size"]; size != "2" || countSent(w, "POST", pools) > 0 {
			t.Errorf("want only an edit; the pool's size is %s", size)
		}

		answerAlways(w, "POST", pools, "null")
		if a := alice.call("POST", pools, "name=new&size=2"); a.Success != 1 {
			t.Errorf("a new pool: got %s", a.Body)
		}
		w.WantSound()
	})
}

func TestWaitingJoinSaysThatNoJobCoversGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		w.Sim.AddPool("shop", "")
		addJob(w, "nightly", "pool=shop&prune-backups=keep-last%3D1")
		addJob(w, "other", "vmid=911&"+keepThree)
		w.Start()
		alice := pageOf(w, "alice")

		alice.wantRefused("PUT", "/pools", "poolid=shop&vms=105,911", "Until then, no backup job covers guest 105")
		if old := documentOf(w, alice.asks("PUT", "/pools", "poolid=shop&vms=105,911")).Params.Old; !strings.HasSuffix(old, "covers+guest+105") {
			t.Errorf("people read %q", old)
		}
		if a := alice.call("PUT", "/pools", "poolid=shop&vms=911"); strings.Contains(a.Message, "no backup job") {
			t.Errorf("a guest with a job: got %s", a.Message)
		}
	})
}

func TestRefusalsNameCommandThatFinishesRemoval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guests = "/nodes/pve1/qemu"
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Content: []string{"images"}})
		for _, step := range [][2]string{
			{guests, "vmid=900&name=base&scsi0=nas:1,format%3Dqcow2"}, {guests + "/900/template", ""}, {guests + "/900/clone", "newid=208&full=0"},
		} {
			awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", step[0], step[1]).Text())
		}
		w.Remove(208)
		w.Remove(900)

		if a := w.Call(w.Gateway, "POST", guests, "vmid=900"); !strings.Contains(a.Status, "writ bin destroy 208") {
			t.Errorf("a template behind its removed clone: got %+v", a)
		}
		pageOf(w, "alice").wantRefused("DELETE", guests+"/208", "", "writ bin destroy 208")
	})
}

func TestToolSeesAllVolumesButDisksOfItsRemovedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const list, disk, stays = "/nodes/pve1/storage/local-lvm/content", "vm-105-disk-0", "vm-105-pvc-detached"
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		claim := sitetest.Claimed("detached")
		claim.VolID, claim.VMID = "local-lvm:"+stays, 105
		sitetest.NoError(t, w.Sim.AddVolume(claim))

		shown := string(w.Call(w.Gateway, "GET", list).Data)
		if strings.Contains(shown, disk) || !strings.Contains(shown, stays) || !strings.Contains(shown, "vm-911-disk-0") {
			t.Errorf("the tool sees %s", shown)
		}
		if a := pageOf(w, "alice").call("GET", list, ""); !strings.Contains(a.Body, disk) {
			t.Errorf("people see %s", a.Body)
		}
	})
}
