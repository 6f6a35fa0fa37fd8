package proxmox_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestFingerprintShowsChangesOnly(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	const disk = "local-lvm:vm-107-disk-0"
	r.Sim.EditGuest(107, map[string]string{"scsi0": disk + ",size=1G,ssd=1", "description": "ours"})
	for _, c := range []struct {
		key, value string
		changes    bool
	}{
		{"lock", "backup", false},
		{"parent", "before", false},
		{"onboot", "1", false},
		{"protection", "1", false},
		{"description", "ours \n\nKept by writ (1f2e3d4c).", false},
		{"scsi0", "file=" + disk + ",ssd=on,size=1024M", false},
		{"scsi0", disk + ",size=2G,ssd=1", true},
		{"description", "needed", true},
		{"tags", "keep", true},
		{"unused0", "local-lvm:vm-107-disk-7", true},
	} {
		before := readGuest(r, pvesim.QEMU).Config.Fingerprint
		r.Sim.EditGuest(107, map[string]string{c.key: c.value})
		if now := readGuest(r, pvesim.QEMU).Config.Fingerprint; len(now) != 64 || (now != before) != c.changes {
			t.Errorf("%s=%q: got %s after %s, want a change: %t", c.key, c.value, now, before, c.changes)
		}
	}
}

func TestVolumesThatBackupsLeaveOut(t *testing.T) {
	volume := func(n int) string { return fmt.Sprintf("local-lvm:vm-107-disk-%d", n) }
	for kind, c := range map[pvesim.Kind]struct {
		options map[string]string
		want    []string
	}{
		pvesim.QEMU: {map[string]string{
			"scsi1": volume(1) + ",backup=0", "efidisk0": volume(2), "unused0": volume(3), "scsi2": "local-lvm:vm-108-disk-0,backup=0",
			"ide2": "local-lvm:vm-107-cloudinit,media=cdrom",
		}, []string{"efidisk0 (" + volume(2) + ")", "scsi1 (" + volume(1) + ")", "unused0 (" + volume(3) + ")"}},
		pvesim.LXC: {map[string]string{
			"mp0": volume(1) + ",mp=/a", "mp1": volume(2) + ",mp=/b,backup=1", "mp2": "/srv,mp=/c",
		}, []string{"mp0 (" + volume(1) + ")"}},
	} {
		r := newBinRig(t)
		r.Guest(kind)
		r.Sim.EditGuest(107, c.options)
		if got := readGuest(r, kind).Config.NotBackedUp; !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", kind, got, c.want)
		}
	}
}

func TestMissingFiles(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	target := proxmoxtest.Target(op.QEMU, 107)
	if got, err := r.Host.MissingFiles(t.Context(), target); err != nil || got != nil {
		t.Errorf("got %q, %v; want nothing", got, err)
	}
	r.Sim.EditGuest(107, map[string]string{
		"ide2": "local:iso/seed.iso,media=cdrom", "cicustom": "user=gone:snippets/user.yaml", "sata0": "/dev/disk/by-path/pci-0:1",
	})
	r.Sim.DropVolume("pve1", "local-lvm:vm-107-disk-1")
	want := []string{"cicustom user (gone:snippets/user.yaml)", "ide2 (local:iso/seed.iso)", "scsi1 (local-lvm:vm-107-disk-1)"}
	if got, err := r.Host.MissingFiles(t.Context(), target); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// A kept guest that seems to have lost a disk doesn't get its autostart back.
func TestGuestThatMigratesDuringTheSearchMissesNoFile(t *testing.T) {
	for calls := range 4 {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU)
		r.Calls.After(calls, func() { r.Add(r.Sim.MoveGuest(107, "pve2")) })
		if got, _ := r.Host.MissingFiles(t.Context(), proxmoxtest.Target(op.QEMU, 107)); got != nil {
			t.Errorf("a migration after %d calls: got %q, want nothing", calls, got)
		}
	}
}

// A busyNode remembers 500 tasks.
type busyNode struct {
	*proxmoxtest.RawHost

	rows []string // newest first
	made int
}

func newBusyNode(t *testing.T) *busyNode {
	n := &busyNode{RawHost: proxmoxtest.NewRawHost(t)}
	n.On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("qemu", 107, "pve1")+"]"))
	n.On("GET /cluster/status", proxmoxtest.Data(`[{"type":"node","name":"pve1","online":1}]`))
	return n
}

// run adds tasks that have ended at a time.
func (n *busyNode) run(count int, task string, at time.Time) {
	for range count {
		n.made++
		n.rows = slices.Insert(n.rows, 0,
			fmt.Sprintf(`{"upid":"UPID:pve1:%08X:00026D28:%08X:%s:root@pam:","endtime":%d,"status":"OK"}`,
				n.made, at.Unix(), task, at.Unix()))
	}
	n.rows = n.rows[:min(len(n.rows), 499)]
	n.On("GET /nodes/pve1/time", proxmoxtest.Data(fmt.Sprintf(`{"time":%d}`, time.Now().Unix())))
	for _, page := range [][2]int{{0, 500}, {0, 50}, {40, 500}} {
		rows := n.rows[min(page[0], len(n.rows)):min(page[0]+page[1], len(n.rows))]
		n.On(fmt.Sprintf("GET /nodes/pve1/tasks?limit=%d&source=all&start=%d", page[1], page[0]),
			proxmoxtest.Data("["+strings.Join(rows, ",")+"]"))
	}
}

func TestBusyNodeCannotOutrunStarts(t *testing.T) {
	n := newBusyNode(t)
	h, target := n.Host(), proxmoxtest.Target(op.QEMU, 107)
	busy := func(tasks int) map[int]time.Time {
		t.Helper()
		n.run(tasks, "vncproxy:100", time.Now())
		starts, err := h.FollowStarts(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return starts
	}
	n.run(1, "qmcreate:107", time.Now())
	busy(1)
	since := time.Now()
	busy(400)
	busy(400)
	if got, err := h.Started(t.Context(), target, host.Since{At: since}); err != nil || got != "" {
		t.Errorf("made right before, and not started: got %q, %v", got, err)
	}
	busy(600)
	if got, err := h.Started(t.Context(), target, host.Since{At: since}); !errors.Is(err, host.ErrTasksMissing) {
		t.Errorf("after a gap: got %q, %v; want ErrTasksMissing", got, err)
	}
	since = time.Now()
	busy(1)
	n.run(1, "qmstart:107", time.Now().Add(-time.Hour)) // the node's clock was wrong for a moment
	busy(400)
	if starts := busy(400); starts[107].Before(since) {
		t.Errorf("got %v, want a start after %v", starts, since)
	}
	if got, err := h.Started(t.Context(), target, host.Since{At: since}); err != nil || !strings.Contains(got, ":qmstart:107:") {
		t.Errorf("a start that the node has forgotten: got %q, %v", got, err)
	}
}

func TestFollowingStartsTakesOneReadForEachNode(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	r.AsRoot("POST", "/nodes/pve1/qemu/107/status/start")
	r.AsRoot("POST", "/nodes/pve1/qemu/107/status/stop")
	var paths []string
	for range 2 {
		_, before := r.Calls.Since(0)
		if starts, err := r.Host.FollowStarts(t.Context()); err != nil || starts[107].IsZero() {
			t.Fatalf("got %v, %v", starts, err)
		}
		paths, _ = r.Calls.Since(before)
	}
	if paths = slices.DeleteFunc(paths, func(p string) bool { return !strings.Contains(p, "/pve1/") }); len(paths) != 1 {
		t.Errorf("got %q, want one list of tasks", paths)
	}
}
