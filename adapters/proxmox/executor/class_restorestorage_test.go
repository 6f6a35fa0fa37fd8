package executor_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestStorageThatIsOffOnlyStopsRestoresOntoIt(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.NAS()
	r.Guest(pvesim.QEMU)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Disks = 106, []string{"local-lvm:1", "nas:1"} })
	in := proxmoxtest.RestoreOf(pvesim.QEMU, r.Backup(106))

	for _, disabled := range []bool{false, true} {
		r.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Offline, s.Disabled = !disabled, disabled })
		for target, stopped := range map[string]bool{"": true, "nas": true, "local-lvm": false} {
			in.Params.Storage = target
			_, why := r.Look(in)
			if strings.HasPrefix(why, op.FieldStorageOff+": storage nas") != stopped || (why != "") != stopped {
				t.Errorf("disabled %t, onto %q: got the obstacles %q", disabled, target, why)
			}
		}
	}
}

func TestUncheckedStorageWarnsSignersAndStopsAttempts(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.NAS()
	r.Guest(pvesim.QEMU)
	in := proxmoxtest.RestoreOf(pvesim.QEMU, r.Backup(107))
	in.Params.Storage = "nas"
	for _, path := range []string{"/nodes/*/storage", "/nodes/*/storage/nas/**"} {
		r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 596, Reason: "Broken pipe", Times: -1})
	}

	p := r.Plan(in)
	if got := fmt.Sprint(p.Warnings()); len(p.Obstacles) > 0 || !strings.Contains(got, "Storage nas couldn't be checked") {
		t.Errorf("got the obstacles %q and the warnings %s, want only a warning", p.Obstacles, got)
	}

	_, err := r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Nonce: proxmoxtest.Nonce, Intent: in})
	if err == nil || !strings.Contains(err.Error(), "storage nas has failed (596") {
		t.Errorf("got %v, want the storage and its error", err)
	}
}

func TestContainersOldVolumeMayHoldDataAfterFailedRestore(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	o := r.Restore(pvesim.LXC)

	r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageFree + "0", Text: "mkfs failed"})
	o.Play().Want(t, "none", op.EffectPartial, "configuration is lost", "may still hold the container's data", "vm-107-disk-0")
}

// writ only restores over a guest that exists.
func TestAdviceAfterFailedRestoreFitsWhatIsLeft(t *testing.T) {
	for kind, advice := range map[pvesim.Kind]string{
		pvesim.QEMU: "restore again through writ",
		pvesim.LXC:  "restore to a free VMID in Proxmox VE",
	} {
		r := proxmoxtest.NewClassRig(t, true)
		o := r.Restore(kind)

		r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageExtract, Text: "the archive is damaged"})
		o.Play().Want(t, "none", op.EffectPartial, advice)
	}
}

func TestHostsRefusalOfContainersStorageIsDefinite(t *testing.T) {
	for _, kind := range []string{"nfs", "dir", "zfspool"} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Sim.AddStorage(pvesim.Storage{ID: "other", Type: kind, Content: []string{"rootdir"}})
		r.Guest(pvesim.LXC)
		in := proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107))
		in.Params.Storage = "other"
		o := r.Order(in)

		r.Sim.EditStorage("other", func(s *pvesim.Storage) { s.Offline = true })
		_, err := o.Launch(t.Context())
		if !host.IsDefinite(err) {
			t.Errorf("%s: got %v, want a definite refusal", kind, err)
		}
	}
}

func TestRawSettingsCountWithEitherSeparator(t *testing.T) {
	for _, separator := range []string{": ", " = ", "="} {
		a, err := inventory.ParseArchive(fmt.Sprintf(
			"rootfs: local:107/a.raw\nlxc.idmap%[1]su 0 1 2\nlxc.cgroup2.devices.allow%[1]sc 10:200 rwm\n", separator))
		got := fmt.Sprint(a.RootOnly(op.Params{}, op.Observed{}), a.Drops())
		if err != nil || got != "[lxc.idmap (a custom id map)] [lxc.cgroup2.devices.allow]" {
			t.Errorf("%q: got %s and error %v", separator, got, err)
		}
	}
}

func backUpToServer(r *proxmoxtest.ClassRig, kind pvesim.Kind) string {
	r.Guest(kind)
	r.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
	backup, err := r.Sim.AddBackup(107, "pbs")
	r.Add(err)
	return backup.VolID
}

func TestBackupThatLeavesServerAfterSurveyCostsNothing(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := proxmoxtest.NewClassRig(t, true)
		o := r.Order(proxmoxtest.RestoreOf(kind, backUpToServer(r, kind)))

		r.DropBackup()
		o.Play().Want(t, "none", op.EffectNone)
	}
}

func TestRecoveryRecognisesVerifiedBackup(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	archive := backUpToServer(r, pvesim.QEMU)
	o := r.Order(proxmoxtest.BackupDeletionOf(archive))

	r.Add(r.Sim.VerifyBackup("pve1", archive, "ok"))
	r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "imgdel", Stage: cluster.StageFree + "0", Text: "connection reset"})
	o.Play().Want(t, "none", op.EffectNone, "with the same time")
}
