package inventory_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestGuestsAreDescribed(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(kind, func(g *pvesim.Guest) {
				g.Running, g.Tags, g.Disks = true, []string{"shop", "legacy"}, []string{"local-lvm:32", "local-lvm:200"}
				g.Config = map[string]string{
					"cores": "4", "memory": "8192", "description": "Owner: the shop team" + strings.Repeat(" wiki", 100),
				}
			})
			r.Shift.Store(int64(50 * time.Hour))
			d, found, err := r.Host.DescribeGuest(t.Context(), 107)
			if err != nil || !found {
				t.Fatalf("got found %t, error %v", found, err)
			}
			if d.Seen.Status != "running" || d.Seen.Uptime < 50*3600 || !slices.Equal(d.Tags, []string{"shop", "legacy"}) ||
				d.Cores != 4 || d.Memory != 8<<30 || !strings.HasPrefix(d.Notes,
				"Owner: the shop team") || len(d.Notes) > 300 || d.Disks != 2 || d.Size == nil || *d.Size != 232<<30 {
				t.Errorf("got %+v", d)
			}
			if ran := time.Since(d.LastStart); (ran - time.Duration(d.Seen.Uptime)*time.Second).Abs() > time.Minute {
				t.Errorf("got the last start %s, want it %d s ago", d.LastStart, d.Seen.Uptime)
			}
			var sum int64
			for _, day := range d.Traffic {
				sum += day.Bytes
			}
			if hours := float64(sum) / 1000 / 3600; hours < 42 || hours > 51 || len(d.Traffic) < 2 {
				t.Errorf("traffic: got %+v, want 50 hours at 1000 bytes a second, less a step of 6 hours", d.Traffic)
			}
			guests, err := r.Host.NamedGuests(t.Context())
			if err != nil || len(guests) != 1 || guests[0].Status != "running" || guests[0].Uptime < 50*3600 ||
				!slices.Equal(guests[0].Tags, d.Tags) {
				t.Errorf("list: got %+v, %v", guests, err)
			}
		})
	}
}

func TestUnknownPartsOfGuestsAreNotDescribedAsNone(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	g, _ := r.Sim.Guest(107)
	r.Sim.EditGuest(107, map[string]string{"scsi0": g.Disks[0]}) // without its size
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/qemu/*/rrddata", Status: 500, Reason: "RRD error"})
	d, found, err := r.Host.DescribeGuest(t.Context(), 107)
	if err != nil || !found || d.Size != nil || d.Disks != 2 || d.Traffic != nil {
		t.Errorf("got %+v, %t, %v; want neither size nor traffic", d, found, err)
	}
	if _, found, err := r.Host.DescribeGuest(t.Context(), 108); found || err != nil {
		t.Errorf("no guest: got found %t, error %v", found, err)
	}
}

func TestTrafficIsOfTheLast60Days(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Running = true })
	r.Shift.Store(int64(100 * 24 * time.Hour))
	describe := func(want int) {
		t.Helper()
		d, _, err := r.Host.DescribeGuest(t.Context(), 107)
		if n := len(d.Traffic); err != nil || n < want-1 || n > want+1 {
			t.Errorf("got %d days, %v; want %d", n, err, want)
		}
	}
	describe(60)
	// A guest from Proxmox VE 8 has one value a week, which doesn't show single days.
	r.Fault(cluster.Fault{
		Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/qemu/*/rrddata", Status: 200,
		Body: `{"data":[{"time":1795000000,"netin":1,"netout":1},{"time":1795604800,"netin":1,"netout":1}]}`,
	})
	describe(30)
}

func TestAgeAndLastStartAreOfThisGuest(t *testing.T) {
	type task struct {
		kind   string
		start  int64
		status string
	}
	for name, c := range map[string]struct {
		tasks            []task // newest first
		created, started int64
	}{
		"newest start": {
			[]task{{"vzstart", 40, "no space"}, {"vzstart", 30, "WARNINGS: 1"}, {"vzstart", 20, "OK"}, {"vzcreate", 10, "OK"}}, 10, 30,
		},
		"started by creation": {[]task{{"vzcreate", 10, "OK"}, {"vzstart", 11, "OK"}}, 10, 11},
		"number reused":       {[]task{{"vzcreate", 30, "OK"}, {"vzstart", 20, "OK"}, {"vzcreate", 10, "OK"}}, 30, 0},
		"cloned":              {[]task{{"vzdestroy", 30, "OK"}, {"vzstart", 20, "OK"}, {"vzcreate", 10, "OK"}}, 0, 0},
		"migrated and back":   {[]task{{"vzmigrate", 30, "OK"}, {"vzstart", 20, "OK"}}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.LXC)
			var rows []string
			for _, task := range c.tasks {
				rows = append(rows, fmt.Sprintf(`{"upid":"UPID:pve1:00000001:00000001:%08X:%s:107:root@pam:","status":%q}`,
					task.start, task.kind, task.status))
			}
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/tasks",
				Status: 200, Body: `{"data":[` + strings.Join(rows, ",") + `]}`,
			})
			d, _, err := r.Host.DescribeGuest(t.Context(), 107)
			if err != nil || max(0, d.Created.Unix()) != c.created || max(0, d.LastStart.Unix()) != c.started {
				t.Errorf("got created %s, started %s, %v; want %d and %d", d.Created, d.LastStart, err, c.created, c.started)
			}
		})
	}
}
