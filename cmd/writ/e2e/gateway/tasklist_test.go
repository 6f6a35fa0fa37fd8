//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

// listedTasks returns the ids in a node's list of tasks, and its total.
func listedTasks(p page, query string) (upids []string, total int) {
	p.w.T.Helper()
	var list struct {
		Data  []struct{ UPID string }
		Total int
	}
	sitetest.NoError(p.w.T, json.Unmarshal([]byte(p.call("GET", "/nodes/pve1/tasks?"+query, "").Body), &list))
	for _, row := range list.Data {
		upids = append(upids, row.UPID)
	}
	return upids, list.Total
}

func TestOwnTasksObeyFiltersOfNodesList(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		declined := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/100").Text()
		withdrawAll(w)
		w.Sim.AddSnapshot(911, "clean", "")
		waiting := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/snapshot/clean/rollback").Text()

		for query, want := range map[string][2]bool{ // whether the waiting task is listed, and the declined one
			"source=all":                                            {true, true},
			"source=active&typefilter=qmrollback":                   {true, false},
			"source=all&typefilter=qmdestroy":                       {false, true},
			"source=all&typefilter=&userfilter=TERRAFORM":           {true, true},
			"source=all&userfilter=terraform@pve!tf":                {true, false},
			"source=all&userfilter=alice":                           {false, false},
			"source=all&statusfilter=unknown":                       {true, false},
			"source=all&statusfilter=ok,Error":                      {false, true},
			"source=all&statusfilter=ok,warning":                    {false, false},
			"source=all&statusfilter=ok&errors=1":                   {true, true},
			"source=all&vmid=100":                                   {false, true},
			"source=all&limit=1":                                    {true, false},
			"source=all&start=1":                                    {false, true},
			"source=all&limit=0":                                    {false, false},
			"typefilter=qmrollback":                                 {false, false},
			"source=all&until=" + fmt.Sprint(time.Now().Unix()-600): {false, false},
		} {
			a := w.Call(w.Gateway, "GET", "/nodes/pve1/tasks?"+query)
			got := [2]bool{strings.Contains(string(a.Data), waiting), strings.Contains(string(a.Data), declined)}
			if got != want || a.Status != "200 OK" {
				t.Errorf("%s: got %s %s", query, a.Status, a.Data)
			}
		}

		if a := w.Call(w.Gateway, "GET", "/nodes/pve1/tasks?source=all&start=1&limit=many"); !strings.HasPrefix(a.Status, "400") {
			t.Errorf("an invalid limit: got %+v", a)
		}
		alice := pageOf(w, "alice")
		for _, filter := range []string{"limit=1", "errors=1", "statusfilter=warning", "statusfilter=unknown", "typefilter=qmrollback"} {
			if upids, _ := listedTasks(alice, "source=all&"+filter); !slices.Contains(upids, waiting) {
				t.Errorf("with %s, a colleague's page lists %q", filter, upids)
			}
		}
	})
}

func TestOwnTasksTakeTheirPlaceInPagesOfNodesList(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "alice")
		var want []string // newest first
		for i := range 3 {
			snapshots := "/nodes/pve1/qemu/911/snapshot"
			made := alice.call("POST", snapshots, fmt.Sprint("snapname=s", i)).Text()
			clocktest.Pass(time.Minute)

			declined := alice.call("DELETE", fmt.Sprint(snapshots, "/s", i), "").Text()
			withdrawAll(w)
			clocktest.Pass(time.Minute)
			want = append([]string{declined, made}, want...)
		}

		for start := range len(want) + 5 {
			for limit := range 4 {
				got, total := listedTasks(alice, fmt.Sprintf("start=%d&limit=%d", start, limit))
				if page := want[min(start, len(want)):min(start+limit, len(want))]; !slices.Equal(got, page) || total != len(want) {
					t.Errorf("%d from %d: got %q of %d, want %q", limit, start, got, total, page)
				}
			}
		}
	})
}

func TestActiveTasksAreListedOldestFirst(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(911, "clean", "")
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmcreate", Times: 2})
		sitetest.NoError(t, err)
		alice := pageOf(w, "alice")

		var want []string
		for _, c := range [][3]string{
			{"POST", "/nodes/pve1/qemu", "vmid=300"},
			{"DELETE", "/nodes/pve1/qemu/911/snapshot/clean", ""},
			{"POST", "/nodes/pve1/qemu", "vmid=301"},
		} {
			want = append(want, alice.call(c[0], c[1], c[2]).Text())
			clocktest.Pass(time.Minute)
		}

		for start := range want {
			if got, _ := listedTasks(alice, fmt.Sprintf("source=active&start=%d&limit=1", start)); !slices.Equal(got, want[start:start+1]) {
				t.Errorf("row %d: got %q, want %q", start, got, want[start])
			}
		}
	})
}

func TestWaitingTaskStaysListedBehindManyNewerOnes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		waiting := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/100").Text()
		for i := range 26 {
			w.Call(w.Gateway, "DELETE", fmt.Sprint("/nodes/pve1/qemu/911/snapshot/missing", i))
		}

		if a := w.Call(w.Gateway, "GET", "/nodes/pve1/tasks?source=active"); strings.Count(string(a.Data), waiting) != 1 {
			t.Errorf("got %s, want %s once", a.Data, waiting)
		}
	})
}
