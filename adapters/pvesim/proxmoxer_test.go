package pvesim_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/slowtest"
)

// Uses the simulator with proxmoxer, an independent client, over TLS, with password and token, for each class of
// operation. Its output is compared with a file.
func TestWithProxmoxer(t *testing.T) {
	python := pythonWithProxmoxer(t)
	sim, err := pvesim.New(pvesim.Options{
		Nodes: []string{"pve1", "pve2"}, AuthDelay: -1,
		Pace: pvesim.Pace{
			Start: 2 * time.Millisecond, Volume: 5 * time.Millisecond, Cleanup: 2 * time.Millisecond, Power: 5 * time.Millisecond,
		},
	})
	must(t, err)
	t.Cleanup(sim.Close)
	sim.AddUser("root@pam", "correct horse")
	sim.AddUser("svc@pve", "correct horse")
	token, err := sim.AddToken("root@pam!old", pvesim.Token{})
	must(t, err)
	plugDisks(t, sim)
	must(t, sim.AddVolume(pvesim.Volume{VolID: "local-lvm:vm-300-disk-0", Node: "pve1", VMID: 300, Size: 1 << 30}))
	srv, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0"})
	must(t, err)
	t.Cleanup(func() { _ = srv.Close() })
	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, srv.CAPEM, 0o600))

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, python, filepath.Join("testdata", "drive.py"))
	cmd.Env = append(os.Environ(), "PVESIM_HOST="+strings.TrimPrefix(srv.URL, "https://"),
		"PVESIM_CA="+ca, "PVESIM_SECRET="+token, "PVESIM_PASSWORD=correct horse")
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("run the client: %v\nit printed\n%s\nand said\n%s", err, out, &said)
	}
	golden.Compare(t, "testdata/drive.txt", out)
	effectsOfEachClass(t, sim)
}

// effectsOfEachClass compares the effects with the client's requests.
func effectsOfEachClass(t *testing.T, sim *pvesim.Sim) {
	t.Helper()
	happened := map[cluster.EffectKind]int{}
	for _, e := range sim.Effects() {
		happened[e.Kind]++
	}
	for kind, want := range map[cluster.EffectKind]int{
		cluster.GuestDestroyed: 2, cluster.GuestRestored: 2, cluster.GuestRolledBack: 2,
		cluster.SnapshotCreated: 2, cluster.SnapshotDeleted: 2,
		cluster.BackupCreated: 2, cluster.BackupDeleted: 2, cluster.PoolDestroyed: 4, cluster.DiskWiped: 1,
		cluster.GuestStarted: 6, cluster.GuestStopped: 6,
	} {
		if happened[kind] != want {
			t.Errorf("effects of kind %s: got %d, want %d", kind, happened[kind], want)
		}
	}
}

// plugDisks makes a pool of each kind and an unused disk.
func plugDisks(t *testing.T, sim *pvesim.Sim) {
	t.Helper()
	for _, d := range []string{"sdb", "sdc", "sdd", "sdf"} {
		must(t, sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/" + d, Size: 1 << 30, Serial: "S-" + d}))
	}
	for _, p := range []pvesim.DiskPool{
		{Kind: storage.PoolZFS, Name: "tank", Size: 1 << 30, Members: []string{"/dev/sdb"}},
		{Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/sdc"}},
		{Kind: storage.PoolLVMThin, VG: "vg1", Name: "data", Size: 1 << 29},
		{Kind: storage.PoolDirectory, Name: "big", Members: []string{"/dev/sdd"}},
	} {
		p.Node = "pve1"
		must(t, sim.AddDiskPool(p))
	}
}

// pythonWithProxmoxer returns a Python that has the client. The system's comes first, as Debian's package is for that
// one. Without one, the test is skipped, or fails where all checks must run.
func pythonWithProxmoxer(t *testing.T) string {
	t.Helper()
	slowtest.OnlyInCI(t)
	tried := []string{}
	for _, python := range []string{"/usr/bin/python3", "python3"} {
		path, err := exec.LookPath(python)
		if err != nil || slices.Contains(tried, path) {
			continue
		}
		tried = append(tried, path)
		if exec.CommandContext(t.Context(), path, "-c", "import proxmoxer, requests").Run() == nil {
			return path
		}
	}
	const why = "no python3 with proxmoxer and requests was found (tried %q): install python3-proxmoxer and python3-requests, or let PYTHONPATH lead to them"
	t.Fatalf(why, tried)
	return ""
}
