//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// A readDifference says why some reads differ between a guest in the recycle bin and a destroyed one.
type readDifference struct {
	reads, why string
	// unsimulated: the simulator lacks these reads, so they can't be compared.
	unsimulated bool
}

const (
	aNode  = `/nodes/{node}`
	aGuest = aNode + `/(qemu|lxc)/{vmid}`
)

var readDifferences = []readDifference{
	{reads: `/cluster/nextid`, why: "Its number stays taken, and a tool must not pick it for a new guest"},
	{
		reads: aNode + `/storage(/{storage}/(status|content.*))?`,
		why:   "Its disks still take their names and their space",
	},
	{
		reads: `/cluster/backup(/{id})?|/access/(acl|permissions)`,
		why:   "Tools write back what they read, so a kept guest would have lost its backup jobs and permissions",
	},
	{
		reads: `/cluster/ha/(resources.*|rules|status/.+)|/cluster/replication.*|` + aNode + `/replication`,
		why:   "Its HA resource and replication jobs stay for a keep, and their own tools must be able to remove them",
	},
	{reads: `/cluster/(tasks|log)|` + aNode + `/tasks`, why: "Tasks say what has really happened"},
	{reads: `/cluster/options`, why: "Its tags are still in use"},
	{reads: aGuest + `/firewall/rules`, why: "The host lists no rules for a missing guest, and the gateway says that it is gone"},

	{reads: aGuest + `.*`, unsimulated: true, why: "The gateway says that the guest is gone, whatever is asked about it"},
	{
		reads: `/cluster/(backup/{id}/included_volumes|ha/rules/{rule})|` + aNode + `/replication/.*`, unsimulated: true,
		why: "These are details of the jobs and rules above",
	},
	{reads: `/cluster/sdn/ipams/{ipam}/status`, unsimulated: true, why: "Its addresses stay reserved for a keep"},
	{
		reads: `/cluster/metrics/export|` + aNode + `/(journal|syslog|report|firewall/log|(storage/{storage}/)?rrd.*)`, unsimulated: true,
		why: "Logs and statistics say what has really happened",
	},
}

// aboutNoGuest matches the other reads that the simulator lacks: indexes, settings and hardware. Only running guests are on a network.
const aboutNoGuest = `/access.*|/cluster(/backup-info|/ha|/ha/status)?|` +
	`/cluster/(acme|bulk-action|ceph|config|firewall|ha/groups|jobs|mapping|metrics|notifications|qemu|sdn).*|` +
	aNode + `(/tasks/{upid}|/storage/{storage}(/file-restore.*|/import-metadata|/identity)?)?|` +
	aNode + `/(aplinfo|apt|capabilities|ceph|certificates|config|disks|dns|firewall|hardware|hosts|netstat|network|query-|scan|sdn|` +
	`services|version|vncwebsocket).*`

func isRead(pattern, read string) bool {
	path, _, _ := strings.Cut(read, "?")
	return regexp.MustCompile(`^(` + pattern + `)$`).MatchString(path)
}

// noise matches values that change with the time, or with the space in use.
// The host also lists a storage's content types in random order.
var noise = regexp.MustCompile(`"(uptime|time|localtime|disk)":[0-9]+|"content":"[a-z,]+"`)

func TestToolReadsClusterAsIfRemovedGuestWereDestroyed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Sim.AddPool("runners", "", "local")
		guests := map[int]pvesim.Kind{101: pvesim.QEMU, 102: pvesim.LXC}
		for vmid, kind := range guests {
			aMinuteAgo(w, func() {
				mustAddGuest(w, pvesim.Guest{Kind: kind, VMID: vmid, Name: "runner", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
			})
			w.Sim.EditGuest(vmid, map[string]string{"tags": "ci"})
			w.Sim.AddSnapshot(vmid, "clean", "")
			w.Sim.SetPool(vmid, "runners")
			w.Sim.SetHA(vmid, "stopped")
			w.Sim.Grant(fmt.Sprint("/vms/", vmid), "terraform@pve", "Administrator", true)
		}
		w.Sim.SetPool(105, "runners")
		addJob(w, "nightly", "vmid=101,105")
		replication, backup := w.Sim.AddReplication(101, "pve2"), backUp(w, 101)
		w.Behind.Store(0)
		task := w.Call(w.Host, "POST", "/nodes/pve1/qemu/105/snapshot", "snapname=other").Text()
		awaitTask(w, w.Host, task)
		w.Start()

		fill := strings.NewReplacer("qemu/{vmid}", "qemu/101", "lxc/{vmid}", "lxc/102", "{node}", "pve1", "{snapname}", "clean",
			"{storage}/prune", "local/prune", "{storage}", "local-lvm", "{volume}", "vm-101-disk-0", "{poolid}", "runners", "{sid}", "vm:101",
			"backup/{id}", "backup/nightly", "replication/{id}", "replication/"+replication, "{userid}", "terraform@pve", "{tokenid}", "tf",
			"{upid}", task, "?volume", "?volume="+url.QueryEscape(backup.VolID), "timeframe", "timeframe=hour", "?feature", "?feature=clone",
			"{", "", "}", "")
		reads := append(linesOf(t, "testdata/reads.txt")[1:],
			"/pools?poolid=runners", "/pools/{poolid}?type=lxc", "/cluster/resources?type=vm", "/cluster/nextid?vmid=101")
		removeAndRead := func(at string) map[string]string {
			for vmid, kind := range guests {
				a := w.Call(at, "DELETE", fmt.Sprintf("/nodes/pve1/%s/%d?purge=1", kind, vmid))
				if a.Text() == "" || w.Ended(a.Text()) != "OK" {
					t.Fatalf("remove guest %d: %+v", vmid, a)
				}
			}
			answers := make(map[string]string)
			for _, read := range reads {
				a := w.Call(at, "GET", fill.Replace(read))
				answers[read] = a.Status + " " + noise.ReplaceAllString(sortedJSON(a.Data), "")
			}
			return answers
		}
		removed := removeAndRead(w.Gateway)
		if pool := w.Call(w.Host, "GET", "/pools/runners"); strings.Count(string(pool.Data), `"vmid"`) != 3 {
			t.Errorf("the pool has lost a member at the host: %s", pool.Data)
		}
		sitetest.Stop(t, w.Service)
		w.Service, w.Gateway = nil, w.Host
		for vmid := range guests {
			w.Sim.EditGuest(vmid, map[string]string{"protection": ""})
		}
		destroyed := removeAndRead(w.Host)

		unused := slices.Clone(readDifferences)
		for _, read := range reads {
			unsimulated := strings.HasPrefix(destroyed[read], "501")
			explains := func(d readDifference) bool { return d.unsimulated == unsimulated && isRead(d.reads, read) }
			switch {
			case isRead(aGuest+".*", read) && !strings.Contains(removed[read], ".conf' does not exist"):
				t.Errorf("%s shows the guest: %s", read, removed[read])
			case !unsimulated && removed[read] == destroyed[read]:
			case slices.ContainsFunc(readDifferences, explains):
				unused = slices.DeleteFunc(unused, explains)
			case !unsimulated || !isRead(aboutNoGuest, read):
				t.Errorf("filter %s, or add a reason to readDifferences\n  removed: %s\ndestroyed: %s", read, removed[read], destroyed[read])
			}
		}
		for _, d := range unused {
			t.Errorf("no read differs for this reason: %s", d.why)
		}
	})
}

func sortedJSON(text []byte) string {
	var value any
	_ = json.Unmarshal(text, &value) // errors have no data
	text, _ = json.Marshal(value)
	return string(text)
}

func TestNoProgramListsTemplateInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		aMinuteAgo(w, func() {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 300, Name: "golden", Template: true, Disks: []string{"local-lvm:1"}})
		})
		w.Sim.AddPool("images", "")
		w.Sim.SetPool(300, "images")
		alice := pageOf(w, "alice")
		want := func(listed bool) {
			for _, list := range []string{"/cluster/resources", "/nodes/pve1/qemu", "/pools/images", "/pools?poolid=images"} {
				tool, page := w.Call(w.Gateway, "GET", list), alice.call("GET", list, "")
				if tool.Status != "200 OK" || strings.Contains(string(tool.Data), "golden") != listed || !strings.Contains(page.Body, "golden") {
					t.Errorf("%s: want it listed for the tool: %t; the tool gets %s, and the page %s", list, listed, tool.Data, page.Body)
				}
			}
		}
		alice.remove(300)
		want(false)
		w.Keep(300)
		want(true)
	})
}
