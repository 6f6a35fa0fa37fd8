//go:build slow || long

package gateway

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// onTheNode is where refusals send people for work that the gateway doesn't do.
const onTheNode = "do it on the node itself"

// refusedMaintenance are the recorded calls that stay refused, each with the way out that its refusal must name.
var refusedMaintenance = map[string]string{
	"Initialize a disk with GPT":      onTheNode,
	"Create a ZFS pool":               onTheNode,
	"Create an OSD":                   onTheNode,
	"Stop an OSD":                     onTheNode,
	"Turn the datacenter firewall on": "IN ACCEPT -source +dc/management -p tcp -dport 7420",
}

// The recording has maintenance calls from Proxmox VE's page that sent an administrator around writ. The policy lets stops pass,
// and has every topic and storage, as setup writes it for several people.
func TestMaintenanceCallsWorkOrNameAWayOut(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		defer func(link string) { localenv.NodeFolder = link }(localenv.NodeFolder)
		localenv.NodeFolder = filepath.Join(t.TempDir(), "local")
		d := newMaintenance(t)
		if err := os.Symlink("nodes/pve1", localenv.NodeFolder); err != nil {
			t.Fatal(err)
		}
		for run, advice := range refusedMaintenance {
			x := d.take(run)
			d.alice.wantRefused(x.Method, withoutAPIRoot(x.Path), x.Body, advice)
		}
		removal := d.take("Remove a guest that HA manages")
		d.alice.call(removal.Method, withoutAPIRoot(removal.Path), removal.Body)
		d.Until("a request to remove it", func() bool { return len(d.Requests()) == 1 })
		withdrawAll(d.World)
		for _, c := range d.clicks() {
			x := d.take(c.run)
			if c.before != nil {
				c.before()
			}
			if c.done() {
				t.Fatalf("%s: it is done before the click", x.Run)
			}
			if how := d.replay(x, c.done); how != c.how {
				t.Errorf("%s: it %s, want that it %s", x.Run, how, c.how)
			}
			d.Until(x.Run, c.done)
		}
		// This simulator speaks plain HTTP. TestServiceFollowsClusterAuthority covers a renewed certificate.
		d.take("Open the page after the node's certificate was renewed")
		if len(d.recorded) > 0 {
			t.Errorf("the recording has more calls: %v", d.recorded)
		}
		d.WantSound()
	})
}

// A maintenance is the cluster of that recording.
type maintenance struct {
	*clickReplay

	recorded []pageRequest // those that haven't been replayed yet
	oldest   string        // backup of guest 101
}

func newMaintenance(t *testing.T) *maintenance {
	t.Helper()
	w := newCallSite(t, "pve1", "pve2")
	letBobWorkAlone(w)
	editPolicy(w, strings.NewReplacer("[local, local-lvm, tank]", `["*"]`, "backup-delete]",
		"backup-delete, storage-wipe]", "topics: [", "topics: [shell, ").Replace)
	aMinuteAgo(w, func() {
		for _, vmid := range []int{101, 104, 108, 122} {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "day", Disks: []string{"local-lvm:1"}})
		}
	})
	w.Sim.AddReplication(104, "pve2")
	w.Sim.SetHA(122, "stopped")
	if err := w.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdz", Size: 1 << 30, Serial: "Z1", GPT: true}); err != nil {
		t.Fatal(err)
	}
	w.Sim.SetPassword("root@pam", "for wipes")
	w.Conf.Host.Proxmox.WipePasswordFile = writtest.File(t, "root-password", "for wipes\n")
	w.Sim.AddCephPool("rbd")
	answerAlways(w, "POST", "/nodes/pve1/suspendall", "null")
	w.Start()
	w.Conf.Listen = "0.0.0.0:7420" // only the firewall's check reads it now
	letStopsPass(w, "100-9999")
	w.Sim.AddStorage(pvesim.Storage{ID: "keep", Type: "dir", Path: "/mnt/keep", Content: []string{"backup"}, PruneBackups: "keep-last=2"})

	d := &maintenance{clickReplay: &clickReplay{World: w, alice: page{w: w, at: w.Gateway}}, oldest: addBackups(w, 101, "keep", 2)}
	d.alice.ticket, d.alice.csrf = w.Sim.Ticket("root@pam") // only root may wipe a disk or upgrade a node
	text, err := os.ReadFile("testdata/tools/maintenance.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var x pageRequest
		if err := json.Unmarshal([]byte(line), &x); err != nil {
			t.Fatal(err)
		}
		d.recorded = append(d.recorded, x)
	}
	return d
}

// take returns the recorded call whose description begins with some words.
func (d *maintenance) take(run string) pageRequest {
	d.T.Helper()
	i := slices.IndexFunc(d.recorded, func(x pageRequest) bool { return strings.HasPrefix(x.Run, run) })
	if i < 0 {
		d.T.Fatalf("the recording has no call %q", run)
	}
	x := d.recorded[i]
	d.recorded = slices.Delete(d.recorded, i, i+1)
	return x
}

// clicks are the calls that work now. Those that disturb the cluster come last.
func (d *maintenance) clicks() []dayClick {
	arrived := make(map[string]int)
	reached := func(method, path string, times int) func() bool {
		return func() bool {
			for _, call := range d.Calls.Take() {
				call, _, _ = strings.Cut(call, "?")
				verb, at, _ := strings.Cut(call, " ")
				arrived[verb+" "+withoutAPIRoot(at)]++
			}
			return arrived[method+" "+path] == times
		}
	}
	backups := func(n int) func() bool { return func() bool { return countBackups(d.World, 101) == n } }
	nextSecond := func() { d.Behind.Add(-int64(time.Second)) } // names of backups have their time
	return []dayClick{
		{"Shell on a node", nil, repeated, reached("POST", "/nodes/pve1/termproxy", 1)},
		{"Updates: Upgrade", nil, repeated, reached("POST", "/nodes/pve1/termproxy", 2)},
		{
			"Remove a replication job", nil, repeated,
			func() bool { return !strings.Contains(d.alice.call("GET", "/cluster/replication", "").Body, "104-0") },
		},
		{"Backup now with Prune ticked", nil, atOnce, backups(3)},
		{"The same with Prune unticked", nextSecond, atOnce, backups(4)},
		{"A script backs up", nextSecond, atOnce, backups(5)},
		{"Delete a backup on a storage that was added", nil, approved, func() bool { return !hasVolume(d.World, d.oldest) }},
		{"HA: set the state stopped", func() {
			d.Sim.PowerGuest(108, true)
			d.Sim.SetHA(108, "started")
		}, atOnce, func() bool { return !isRunning(d.World, 108) }},
		{"Bulk Suspend", func() { d.Sim.PowerGuest(100, true) }, atOnce, reached("POST", "/nodes/pve1/suspendall", 1)},
		{"Wipe a disk", nil, approved, func() bool {
			return !slices.ContainsFunc(d.Sim.Disks(), func(disk pvesim.Disk) bool { return disk.DevPath == "/dev/sdz" && disk.GPT })
		}},
		{"Edit a Ceph pool", nil, atOnce, reached("PUT", cephPool, 1)},
		{"Shut a node down", nil, repeated, reached("POST", "/nodes/pve2/status", 1)},
		{"Stop while listing another storage", func() {
			d.Sim.PowerGuest(105, true)
			sitetest.HangStorageAndNode(d.T, d.Sim)
		}, atOnce, func() bool { return !isRunning(d.World, 105) }},
	}
}

var (
	recordedBackup = regexp.MustCompile(`keep:backup/[^?]*`)
	recordedDigest = regexp.MustCompile(`&digest=[0-9a-f]+`)
)

// replay sends a recorded call as its client did, and returns how it got done.
func (d *maintenance) replay(x pageRequest, done func() bool) (how string) {
	d.T.Helper()
	x.Path = recordedBackup.ReplaceAllString(x.Path, url.PathEscape(d.oldest))
	x.Body = recordedDigest.ReplaceAllString(x.Body, "")
	if !strings.HasPrefix(x.Run, "A script") {
		return d.click(x, done)
	}
	a := d.Call(d.Gateway, http.MethodPost, withoutAPIRoot(x.Path), x.Body)
	if exit := d.Ended(a.Text()); exit != "OK" {
		d.T.Fatalf("%s: got %s and %q", x.Run, a.Status, exit)
	}
	return atOnce
}

func withoutAPIRoot(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, "/api2/json"), "/api2/extjs")
}
