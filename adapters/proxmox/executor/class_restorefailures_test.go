package executor_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

type driveSettings = map[string]string

const (
	cloudInitImage = "local-lvm:vm-107-cloudinit"
	cloudInitDrive = cloudInitImage + ",media=cdrom"
)

func inSlot(slot, image string) driveSettings { return driveSettings{slot: image + ",media=cdrom"} }

// A drivesCase is a machine's restore, with its additional drives in the backup and at present.
type drivesCase struct {
	backup, present driveSettings
	onto            string
	imageMissing    bool
	images          []string // beside cloudInitImage
	fails           bool
}

func (c drivesCase) prepare(t *testing.T) (*proxmoxtest.ClassRig, op.Intent) {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, false)
	r.NAS()
	for _, s := range []pvesim.Storage{
		{ID: "san", Type: "iscsi"},
		{ID: "direct", Type: "iscsidirect"},
		{ID: "disabled", Type: "dir", Disabled: true},
		{ID: "dead", Type: "dir", Offline: true},
		{ID: "files", Type: "dir", Path: "/mnt/files"},
		{ID: "alias", Type: "dir", Path: "/mnt/files"},
		{ID: "retired", Type: "dir", Path: "/mnt/files", Disabled: true},
		{ID: "offline", Type: "dir", Path: "/mnt/files", Offline: true},
		{ID: "remote", Type: "dir", Path: "/mnt/files", Nodes: []string{"pve2"}},
		{ID: "twin", Type: "dir", Path: "/mnt/twin"},
		{ID: "inner", Type: "dir", Path: "/mnt/files/inner"},
		{ID: "east", Type: "zfs", Pool: "tank", On: "east", Options: map[string]string{"portal": "east", "target": "iqn.2005-10.lab:pve"}},
		{ID: "west", Type: "zfs", Pool: "tank", On: "west", Options: map[string]string{"portal": "west", "target": "iqn.2005-10.lab:pve"}},
		{ID: "tree", Type: "btrfs"},
		{ID: "thick", Type: "lvm"},
		{ID: "chains", Type: "lvm", Options: map[string]string{"snapshot-as-volume-chain": "1"}},
	} {
		s.Content = []string{"images"}
		r.Sim.AddStorage(s)
	}

	r.Guest(pvesim.QEMU)
	if !c.imageMissing {
		r.Add(r.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: cloudInitImage, VMID: 107, Size: 4 << 20}))
	}
	for _, volid := range c.images {
		r.Add(r.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: volid, VMID: 107, Size: 4 << 20}))
	}
	r.Sim.EditGuest(107, c.backup)
	in := proxmoxtest.RestoreOf(pvesim.QEMU, r.Backup(107))
	in.Params.Storage = c.onto

	for key := range c.backup {
		r.Sim.EditGuest(107, driveSettings{key: ""})
	}
	r.Sim.EditGuest(107, c.present)
	return r, in
}

// The test sends each restore despite its obstacles, to compare them with what the host does.
func TestRestoreIsRefusedExactlyIfItsDrivesMakeItFail(t *testing.T) {
	slowtest.OnlyInCI(t)
	lun := driveSettings{"scsi5": "san:0.0.1.scsi-36001,size=1G"}
	inIDE := driveSettings{"ide2": cloudInitDrive}
	inSCSI := driveSettings{"scsi5": cloudInitDrive}
	const raw, qcow2 = "files:107/vm-107-cloudinit.raw", "files:107/vm-107-cloudinit.qcow2"

	for name, c := range map[string]drivesCase{
		"removed: disk":         {present: driveSettings{"scsi5": "old:vm-107-disk-5"}, fails: true},
		"removed: backup=0":     {present: driveSettings{"scsi5": "old:vm-107-disk-5,backup=0"}, fails: true},
		"removed: foreign disk": {present: driveSettings{"scsi5": "old:vm-999-disk-0"}, fails: true},
		"removed: cloud-init":   {present: driveSettings{"scsi5": "old:vm-107-cloudinit,media=cdrom"}, fails: true},
		"removed: unused disk":  {present: driveSettings{"unused0": "old:vm-107-disk-5"}},
		"removed: ISO image":    {present: driveSettings{"ide2": "old:iso/debian.iso,media=cdrom"}},
		"device":                {present: driveSettings{"scsi5": "/dev/disk/by-path/pci-0000:00:17.0-ata-1"}},
		"disabled storage":      {present: driveSettings{"scsi5": "disabled:107/vm-107-disk-5.raw"}},
		"dead storage":          {present: driveSettings{"scsi5": "dead:107/vm-107-disk-5.raw"}},

		"LUN":                      {backup: lun, present: lun, fails: true},
		"LUN onto another storage": {backup: lun, present: lun, onto: "local-lvm"},
		"LUN with backup=0":        {backup: driveSettings{"scsi5": lun["scsi5"] + ",backup=0"}},
		"onto iscsidirect":         {onto: "direct", fails: true},

		"cloud-init: moved":                {backup: inIDE, present: inSCSI, fails: true},
		"cloud-init: unused":               {backup: inIDE, present: driveSettings{"unused0": cloudInitImage}, fails: true},
		"cloud-init: same slot":            {backup: inIDE, present: inIDE},
		"cloud-init: new":                  {present: inSCSI},
		"cloud-init: onto another storage": {backup: inIDE, present: inSCSI, onto: "nas"},
		"cloud-init: missing":              {backup: inIDE, present: inSCSI, imageMissing: true},
		"cloud-init: in a restored slot": {
			backup: driveSettings{"ide2": cloudInitDrive, "scsi5": "local-lvm:vm-107-disk-5,size=1G"}, present: inSCSI,
		},
		"cloud-init: onto its storage": {
			backup: driveSettings{"ide2": "nas:107/vm-107-cloudinit.raw,media=cdrom"}, present: inSCSI, onto: "local-lvm", fails: true,
		},
		"cloud-init: leftover":                     {backup: inIDE, fails: true},
		"cloud-init: leftover, and none in backup": {},
		"cloud-init: leftover file":                {backup: inSlot("ide2", qcow2), images: []string{qcow2}, fails: true},
		"cloud-init: moved, with another format":   {backup: inSlot("ide2", qcow2), present: inSlot("scsi5", raw), images: []string{raw}},
		"cloud-init: from LVM to a raw leftover":   {backup: inIDE, onto: "files", images: []string{raw}, fails: true},
		"cloud-init: from LVM to a qcow2 leftover": {backup: inIDE, onto: "files", images: []string{qcow2}},
		"cloud-init: leftover beside a freed one": {
			backup: inSlot("ide2", qcow2), present: inSlot("ide2", raw), images: []string{raw, qcow2}, fails: true,
		},
		"cloud-init: raw on btrfs": {
			backup: inSlot("ide2", qcow2), onto: "tree", images: []string{"tree:107/vm-107-cloudinit.raw"}, fails: true,
		},
		"cloud-init: raw from a removed storage": {
			backup: inSlot("ide2", "old:107/vm-107-cloudinit.qcow2"), onto: "files", images: []string{raw}, fails: true,
		},
		"cloud-init: freed under another name": {backup: inSlot("ide2", raw), present: inSlot("ide2", raw), onto: "alias", images: []string{raw}},
		"cloud-init: under a disabled name": {
			backup: inSlot("ide2", raw), present: inSlot("ide2", "retired:107/vm-107-cloudinit.raw"), images: []string{raw}, fails: true,
		},
		"cloud-init: under an offline name": {
			backup: inSlot("ide2", raw), present: inSlot("ide2", "offline:107/vm-107-cloudinit.raw"), images: []string{raw}, fails: true,
		},
		"cloud-init: under a name for other nodes": {
			backup: inSlot("ide2", raw), present: inSlot("ide2", "remote:107/vm-107-cloudinit.raw"), images: []string{raw}, fails: true,
		},
		"cloud-init: a leftover that only looks the same": {
			backup: inSlot("ide2", raw), present: inSlot("ide2", raw), onto: "twin",
			images: []string{raw, "twin:107/vm-107-cloudinit.raw"}, fails: true,
		},
		"cloud-init: a leftover behind another portal": {
			backup: inSlot("ide2", "east:vm-107-cloudinit"), present: inSlot("ide2", "east:vm-107-cloudinit"), onto: "west",
			images: []string{"east:vm-107-cloudinit", "west:vm-107-cloudinit"}, fails: true,
		},
		"cloud-init: a leftover in a subfolder": {
			backup: inSlot("ide2", raw), present: inSlot("ide2", raw), onto: "inner",
			images: []string{raw, "inner:107/vm-107-cloudinit.raw"}, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, in := c.prepare(t)

			_, why := r.Look(in)
			if strings.HasPrefix(why, op.FieldRestore+":") != c.fails || (why != "") != c.fails {
				t.Errorf("got the obstacles %q, want a refusal: %t", why, c.fails)
			}

			ending := r.Order(in).Play()
			g, _ := r.Sim.Guest(107)
			if lost := g.Config["scsi0"] == ""; lost != c.fails {
				t.Errorf("got the configuration %v, want a lost machine: %t (%s)", g.Config, c.fails, ending.Reasons())
			}
		})
	}
}

func TestUnreadableBackupAddsNoRefusal(t *testing.T) {
	drives := driveSettings{"ide2": cloudInitDrive}
	r, in := drivesCase{backup: drives, present: drives, onto: "local-lvm"}.prepare(t)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/extractconfig", Status: 500, Reason: "bad header", Times: -1})

	if _, why := r.Look(in); why != "" {
		t.Errorf("got the obstacles %q, want none", why)
	}
}

func TestFailedSearchForCloudInitImageLeavesDestinationUnproven(t *testing.T) {
	r, in := drivesCase{backup: inSlot("ide2", cloudInitImage), onto: "files"}.prepare(t)
	// The first list proves the destination.
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: filesContent, Status: 200, Reason: "OK", Body: `{"data":[]}`})
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: filesContent, Status: 500, Reason: "I/O error", Times: -1})

	if seen, _ := r.Look(in); !strings.Contains(seen.Archive.Unproven, "cloud-init") {
		t.Errorf("got %+v, want the failed search as the reason to wait", seen.Archive)
	}
}

const filesContent = "/nodes/pve1/storage/files/content"

func TestRestoreIsRefusedExactlyIfCloudInitFailsOnVolumeChains(t *testing.T) {
	const qcow2 = "files:107/vm-107-cloudinit.qcow2"
	for name, c := range map[string]drivesCase{
		"qcow2 in place":     {backup: inSlot("ide2", "chains:vm-107-cloudinit.qcow2"), fails: true},
		"qcow2 from a file":  {backup: inSlot("ide2", qcow2), onto: "chains", fails: true},
		"raw":                {backup: inSlot("ide2", "chains:vm-107-cloudinit")},
		"no drive":           {onto: "chains"},
		"LVM without chains": {backup: inSlot("ide2", qcow2), onto: "thick"},
		"another storage":    {backup: inSlot("ide2", "chains:vm-107-cloudinit.qcow2"), onto: "files"},
	} {
		t.Run(name, func(t *testing.T) {
			r, in := c.prepare(t)

			if _, why := r.Look(in); (why != "") != c.fails || strings.Contains(why, "choose another storage") != c.fails {
				t.Errorf("got the obstacles %q, want a refusal: %t", why, c.fails)
			}

			ending := r.Order(in).Play()
			g, _ := r.Sim.Guest(107)
			if lost := g.Config["scsi0"] == ""; lost != c.fails {
				t.Errorf("got the configuration %v, want a lost machine: %t (%s)", g.Config, c.fails, ending.Reasons())
			}
		})
	}
}

func TestHiddenStorageIsNotCalledRemoved(t *testing.T) {
	const disk = "files:107/vm-107-disk-5.raw"
	hide := func(t *testing.T, onto string) (*proxmoxtest.ClassRig, op.Intent) {
		r, in := drivesCase{present: driveSettings{"scsi5": disk}, images: []string{disk}, onto: onto}.prepare(t)
		user, _, _ := strings.Cut(proxmoxtest.Token, "!")
		r.Sim.Grant("/storage/files", user, "NoAccess", true)
		return r, in
	}

	t.Run("with a present disk", func(t *testing.T) {
		r, in := hide(t, "local-lvm")

		p := r.Plan(in)
		if note := proxmoxtest.Remains(p, disk); len(p.Obstacles) > 0 || !strings.Contains(note, "Datastore.Audit on /storage/files") {
			t.Errorf("got the obstacles %q and the note %q, want only a note with the missing right", p.Obstacles, note)
		}
		r.Order(in).Play().Want(t, "none", op.EffectDone)
	})

	t.Run("as the destination", func(t *testing.T) {
		r, in := hide(t, "files")

		if seen, _ := r.Look(in); len(seen.Archive.StoragesOff) > 0 || !strings.Contains(seen.Archive.Unproven, "Datastore.Audit") {
			t.Errorf("got %+v, want an unproven destination with the missing right", seen.Archive)
		}
	})

	t.Run("without an answer", func(t *testing.T) {
		r, in := hide(t, "local-lvm")
		r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: filesContent, Status: 500, Reason: "busy", Times: -1})

		if got := fmt.Sprint(r.Plan(in).Obstacles); !strings.Contains(got, "can't tell whether storage files exists") {
			t.Errorf("got the obstacles %s, want the unanswered question", got)
		}
	})
}

func TestRestoreIsRefusedIfItMayReuseContainersMissingVolume(t *testing.T) {
	const volid = "local-lvm:vm-107-disk-0"
	for _, c := range []struct {
		kind           pvesim.Kind
		onto           string
		missing, fails bool
	}{
		{kind: pvesim.LXC, onto: "local-lvm", missing: true, fails: true},
		{kind: pvesim.LXC, onto: "local-lvm"},
		{kind: pvesim.LXC, onto: "nas", missing: true},
		{kind: pvesim.QEMU, onto: "local-lvm", missing: true},
	} {
		r := proxmoxtest.NewClassRig(t, false)
		r.NAS()
		r.Guest(c.kind)
		in := proxmoxtest.RestoreOf(c.kind, r.Backup(107))
		in.Params.Storage = c.onto
		if c.missing {
			r.Sim.DropVolume("pve1", volid)
		}

		if _, why := r.Look(in); (why != "") != c.fails || strings.Contains(why, "free VMID") != c.fails {
			t.Errorf("%+v: got the obstacles %q", c, why)
		}
	}
}

// The test sends each restore despite its obstacles, to compare them with what the host does.
func TestRestoreIsRefusedExactlyIfHostCannotDeleteMissingVolume(t *testing.T) {
	for typ, fails := range map[string]bool{"lvm": true, "rbd": true, "btrfs": true, "lvmthin": false, "zfspool": false, "dir": false} {
		t.Run(typ, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Sim.AddStorage(pvesim.Storage{ID: "san", Type: typ, Content: []string{"rootdir"}})
			r.Guest(pvesim.LXC)
			in := proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107))
			in.Params.Storage = "local-lvm"

			names := map[string]string{"btrfs": "107/vm-107-disk-5.raw", "dir": "107/vm-107-disk-5.raw", "zfspool": "subvol-107-disk-5"}
			r.Sim.EditGuest(107, driveSettings{"mp5": "san:" + cmp.Or(names[typ], "vm-107-disk-5") + ",mp=/srv"})

			if _, why := r.Look(in); (why != "") != fails || strings.Contains(why, "free VMID") != fails {
				t.Errorf("got the obstacles %q, want a refusal: %t", why, fails)
			}

			ending := r.Order(in).Play()
			if g, _ := r.Sim.Guest(107); (g.Config["rootfs"] == "") != fails {
				t.Errorf("got the configuration %v, want a lost container: %t (%s)", g.Config, fails, ending.Reasons())
			}
		})
	}
}

func TestRestoreIsRefusedIfBackupIsOfOtherKind(t *testing.T) {
	for _, c := range []struct {
		kind    pvesim.Kind
		backup  string
		refused bool
	}{
		{pvesim.QEMU, "vzdump-lxc-108-2026_01_02-03_04_05.tar.zst", true},
		{pvesim.LXC, "vzdump-qemu-108-2026_01_02-03_04_05.vma.zst", true},
		{pvesim.QEMU, "vzdump-qemu-108-2026_01_02-03_04_05.vma.zst", false},
		{pvesim.LXC, "vzdump-lxc-108-2026_01_02-03_04_05.tar.zst", false},
		{pvesim.LXC, "renamed.tar.zst", false},
	} {
		r := proxmoxtest.NewClassRig(t, false)
		r.Guest(c.kind)
		volid := "local:backup/" + c.backup
		r.Add(r.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: volid, Content: "backup", Size: 1 << 20}))

		_, why := r.Look(proxmoxtest.RestoreOf(c.kind, volid))
		if (why != "") != c.refused || strings.Contains(why, "container") != c.refused || strings.Contains(why, "lose") {
			t.Errorf("%+v: got the obstacles %q", c, why)
		}
	}
}

func TestMachineWithoutDisksIsRestoredDespiteExpectedFailure(t *testing.T) {
	r, in := drivesCase{backup: inSlot("ide2", "chains:vm-107-cloudinit.qcow2"), present: inSlot("ide2", cloudInitImage)}.prepare(t)
	before, _ := r.Look(in)
	for _, volid := range before.Volumes {
		if volid != cloudInitImage {
			r.Sim.DropVolume("pve1", volid)
		}
	}

	if _, why := r.Look(in); len(before.Archive.Failures) == 0 || why != "" {
		t.Errorf("got the failures %q with disks, and the obstacles %q without, want only the former", before.Archive.Failures, why)
	}
}

func TestContainersRestoreWaitsForItsBackupsConfiguration(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.LXC)
	in := proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107))
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/extractconfig", Status: 500, Reason: "bad header", Times: -1})

	seen, why := r.Look(in)
	if waits := host.UnprovenDestination(seen).Text; why != "" || !strings.Contains(waits, "bad header") || strings.Contains(waits, "storage") {
		t.Errorf("got the obstacles %q and the reason to wait %q, want only the host's words and a way that works", why, waits)
	}

	for _, volid := range seen.Volumes {
		r.Sim.DropVolume("pve1", volid)
	}
	if seen, _ = r.Look(in); host.UnprovenDestination(seen).Exists() {
		t.Errorf("a container without volumes waits: %s", host.UnprovenDestination(seen))
	}
}
