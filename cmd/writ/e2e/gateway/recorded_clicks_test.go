//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// How a click gets done.
const (
	atOnce   = "passes"
	approved = "runs once it is approved"
	repeated = "runs when it is repeated after approval"
)

// A dayClick is what a recorded click needs and does.
type dayClick struct {
	run    string // begins the recording's words for it
	before func()
	how    string
	done   func() bool
}

// The recording has the everyday clicks in Proxmox VE's page for which administrators would otherwise need the host's own address.
func TestEverydayClicksWorkThroughGateway(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		file, err := os.Open("testdata/tools/clicks.jsonl")
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		d := newClickReplay(t)
		clicks := json.NewDecoder(file)
		for _, c := range d.clicks() {
			var x pageRequest
			if err := clicks.Decode(&x); err != nil || !strings.HasPrefix(x.Run, c.run) {
				t.Fatalf("got %q, %v; want %q", x.Run, err, c.run)
			}
			if c.before != nil {
				c.before()
			}
			if c.done() {
				t.Fatalf("%s: it is done before the click", x.Run)
			}
			if how := d.click(x, c.done); how != c.how {
				t.Errorf("%s: it %s, want that it %s", x.Run, how, c.how)
			}
			d.Until(x.Run, c.done)
		}
		if clicks.More() {
			t.Error("the recording has more clicks")
		}
		d.WantSound()
	})
}

// A clickReplay is the cluster of the recording, with the administrator's page at the gateway and at the host.
type clickReplay struct {
	*servicetest.World

	alice, direct page
	backup        string // of guest 506
}

func newClickReplay(t *testing.T) *clickReplay {
	t.Helper()
	w := newCallSite(t, "pve1", "pve2")
	editPolicy(w, func(text string) string { return strings.Replace(text, "tank]", "tank, shared, second]", 1) })
	for id, content := range map[string]string{
		"shared": "iso,backup,images,rootdir", "second": "images", "pg-keep": "backup", "pg-iso": "iso",
	} {
		s := pvesim.Storage{ID: id, Type: "dir", Path: "/mnt/" + id, Content: strings.Split(content, ","), Shared: id == "shared"}
		if id == "pg-keep" {
			s.PruneBackups = "keep-last=3"
		}
		w.Sim.AddStorage(s)
	}
	d := &clickReplay{World: w}
	aMinuteAgo(w, func() {
		for _, g := range []pvesim.Guest{
			{Kind: pvesim.QEMU, VMID: 500, Node: "pve2", Disks: []string{"shared:1"}},
			{Kind: pvesim.LXC, VMID: 503, Disks: []string{"shared:1"}},
			{Kind: pvesim.QEMU, VMID: 504, Disks: []string{"local:1", "local:1"}},
			{Kind: pvesim.QEMU, VMID: 505, Disks: []string{"shared:1"}},
			{Kind: pvesim.QEMU, VMID: 506, Disks: []string{"shared:1"}},
			{Kind: pvesim.QEMU, VMID: 510, Disks: []string{"shared:1", "shared:1"}},
		} {
			g.Name = "pg"
			mustAddGuest(w, g)
		}
		for _, vmid := range []int{500, 506} {
			v, err := w.Sim.AddBackup(vmid, "shared")
			if d.backup = v.VolID; err != nil {
				t.Fatal(err)
			}
		}
	})
	w.Start()
	d.alice = pageOf(w, "pg-alice")
	d.direct = d.alice
	d.direct.at = w.Host
	for _, job := range []string{
		"pg-plain&mode=snapshot", "pg-nightly&mode=snapshot&prune-backups=keep-weekly%3D4,keep-daily%3D7", "pg-stopmode&mode=stop",
	} {
		d.direct.do("POST", "/cluster/backup", "storage=shared&schedule=21:00&vmid=500&enabled=0&id="+job)
	}
	return d
}

func (d *clickReplay) clicks() []dayClick {
	shows := func(path, text string) func() bool {
		return func() bool { return strings.Contains(d.direct.call("GET", path, "").Body, text) }
	}
	not := func(is func() bool) func() bool { return func() bool { return !is() } }
	on := func(vmid int, node string) bool { g, _ := d.Sim.Guest(vmid); return g.Node == node }
	source := "" // of the last move
	moved := func(vmid int) func() {
		return func() {
			placeGuest(d.World, "pve1", vmid)
			aMinuteAgo(d.World, func() {
				d.alice.do("POST", fmt.Sprintf("/nodes/pve1/qemu/%d/move_disk", vmid), "storage=second&disk=scsi0")
			})
			source = configValue(d.World, vmid, "unused0")
		}
	}
	sourceGone := func() bool { return !hasVolume(d.World, source) }
	backup := "/nodes/pve1/storage/shared/content/" + d.backup
	return []dayClick{
		{"Upload an ISO", nil, atOnce, func() bool { return hasVolume(d.World, "shared:iso/pg-tools.iso") }},
		{"Edit a backup job that has no retention", nil, atOnce, shows("/cluster/backup/pg-plain", "23:30")},
		{"Edit a backup job that has retention", nil, atOnce, shows("/cluster/backup/pg-nightly", "21:30")},
		{"Edit a backup job in stop mode", nil, atOnce, shows("/cluster/backup/pg-stopmode", "22:30")},
		{"Create a backup job with retention", nil, repeated, shows("/cluster/backup", "sat 02:00")},
		// The job's retention would prune the backup of a minute ago.
		{"Run now", nil, atOnce, func() bool { return countBackups(d.World, 500) == 2 }},
		{"Edit a storage that has retention", nil, atOnce, shows("/storage/pg-keep", "iso")},
		{"Remove an empty storage", nil, repeated, func() bool { return !hasStorage(d.World, "pg-iso") }},
		{
			"Untick Protection that the same user", func() {
				d.alice.do("PUT", "/nodes/pve1/qemu/504/config", "protection=1")
			}, atOnce, func() bool { return configValue(d.World, 504, "protection") == "" },
		},
		{"Remove an unused disk; another disk", moved(504), approved, sourceGone},
		{"Move a disk with Delete source", func() {
			d.direct.do("POST", "/nodes/pve1/qemu/504/move_disk", "storage=local&disk=scsi0&delete=1")
			source, _, _ = strings.Cut(configValue(d.World, 504, "scsi0"), ",")
		}, atOnce, sourceGone},
		{
			"Reassign a disk", func() { placeGuest(d.World, "pve1", 500) }, repeated,
			func() bool {
				return configValue(d.World, 500, "scsi1") != "" && configValue(d.World, 510, "scsi1") == ""
			},
		},
		{
			"Remove the protection of a backup", func() { d.direct.do("PUT", backup, "protected=1") },
			repeated, not(shows(backup, `"protected":1`)),
		},
		{"Restore over a guest with Start", nil, approved, func() bool { return isRunning(d.World, 506) }},
		{
			"Migrate a running container", func() { d.Sim.PowerGuest(503, true) },
			repeated, func() bool { return on(503, "pve2") && isRunning(d.World, 503) },
		},
		// The migration has to be as long past as the next move.
		{"Bulk Migrate", func() { d.Behind.Store(int64(time.Minute)) }, atOnce, func() bool { return on(505, "pve2") && on(506, "pve2") }},
		{"Remove the source after Move disk", moved(505), approved, sourceGone},
		{"Untick Protection of a guest in the recycle bin", func() {
			d.alice.do("PUT", "/nodes/pve1/qemu/505/config", "delete=unused0")
			d.Remove(505)
		}, atOnce, func() bool { return configValue(d.World, 505, "protection") == "" && len(d.Requests()) == 0 }},
	}
}

var backupOf506 = regexp.MustCompile(`vzdump-qemu-506-[^&]*`)

// click sends a recorded call, has it approved if it needs that, and returns how it got done.
func (d *clickReplay) click(x pageRequest, done func() bool) (how string) {
	d.T.Helper()
	path := withoutAPIRoot(x.Path)
	if strings.HasSuffix(path, "/upload") {
		d.alice.finish(d.alice.upload(path, "pg-tools.iso", "Origin", d.Gateway).Text())
		return atOnce
	}
	name := backupOf506.FindString(d.backup)
	path, body := backupOf506.ReplaceAllString(path, name), backupOf506.ReplaceAllString(x.Body, name)
	if digestInBody.MatchString(body) {
		var now struct{ Digest string }
		if err := json.Unmarshal(d.alice.call(http.MethodGet, path, "").Data, &now); err != nil {
			d.T.Fatal(err)
		}
		body = digestInBody.ReplaceAllString(body, "&digest="+now.Digest)
	}
	a := d.alice.call(x.Method, path, body)
	switch open := d.Requests(); {
	case len(open) > 1, len(open) == 1 && a.Text()+a.Message != "" && done():
		d.T.Fatalf("%s: %d requests, and done: %t", x.Run, len(open), done())
	case strings.HasPrefix(a.Message, "waits for approval: "):
		d.Sign(open[0])
		how, a = repeated, d.alice.call(x.Method, path, body)
	case len(open) == 1 && a.Text() != "":
		how = approved
	default:
		how = atOnce
	}
	if a.Success != 1 {
		d.T.Fatalf("%s: %s", x.Run, a.Message)
	}
	if how == repeated {
		d.Until("the end of its request", func() bool { return len(d.Requests()) == 0 })
	}
	d.alice.finish(a.Text())
	return how
}

func placeGuest(w *servicetest.World, node string, vmid int) {
	w.T.Helper()
	if err := w.Sim.MoveGuest(vmid, node); err != nil {
		w.T.Fatal(err)
	}
}

func countBackups(w *servicetest.World, vmid int) (n int) {
	for _, v := range w.Sim.Volumes() {
		if v.Content == "backup" && v.VMID == vmid {
			n++
		}
	}
	return n
}

// editPolicy changes the policy of a service that isn't started yet.
func editPolicy(w *servicetest.World, edit func(text string) string) {
	w.T.Helper()
	text, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		err = os.WriteFile(w.Conf.Policy.Path, []byte(edit(string(text))), 0o600)
	}
	if err != nil {
		w.T.Fatal(err)
	}
}
