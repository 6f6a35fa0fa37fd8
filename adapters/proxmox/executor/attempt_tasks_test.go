package executor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestFindTasks(t *testing.T) {
	cases := map[string]struct {
		do       func(r *proxmoxtest.Rig)
		found    bool
		complete bool
		reason   string
	}{
		"ended":          {func(*proxmoxtest.Rig) {}, true, true, "was asked for all its tasks"},
		"still active":   {func(r *proxmoxtest.Rig) { r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107}) }, true, true, ""},
		"ended in error": {func(r *proxmoxtest.Rig) { r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107}) }, true, true, ""},
		"forgotten, but in the log": {func(r *proxmoxtest.Rig) {
			r.SeeLog()
			r.Fault(cluster.Fault{Kind: cluster.TaskForget, VMID: 107})
		}, true, true, ""},
		"never listed, but in the log": {func(r *proxmoxtest.Rig) {
			r.SeeLog()
			r.Fault(cluster.Fault{Kind: cluster.FaultActiveLock, Method: "DELETE", Unlisted: true})
		}, true, true, ""},
		"never listed, and the log is hidden": {func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultActiveLock, Method: "DELETE", Unlisted: true})
		}, false, true, "Sys.Syslog"},
		"never ran": {func(r *proxmoxtest.Rig) { r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE"}) }, false, true, ""},
		"the log can't be read": {func(r *proxmoxtest.Rig) {
			r.SeeLog()
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/cluster/log", Status: 596})
		}, true, true, "log could not be read"},
		"the other node can't be asked": {func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve2/tasks", Status: 596})
		}, true, true, "which can't have run the request"},
		"the guest's clock is ahead": {
			func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Skew: new(50 * time.Minute)}) }, true, true, "",
		},
		"the guest's clock is behind": {
			func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Skew: new(-50 * time.Minute)}) }, true, true, "",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			c.do(r)
			upid, _ := r.Exec.Launch(t.Context(), a, l)
			s := r.Tasks(l)
			if len(s.UPIDs) == 1 != c.found || (c.found && upid != "" && s.UPIDs[0] != upid) {
				t.Errorf("tasks: got %q, want found: %v, %s", s.UPIDs, c.found, upid)
			}
			if !s.Exact || s.Complete != c.complete || !strings.Contains(strings.Join(s.Reasons, "; "), c.reason) {
				t.Errorf("got %+v, want exact, complete: %v, and the reason %q", s, c.complete, c.reason)
			}
		})
	}
}

func TestFindTasksIsNotComplete(t *testing.T) {
	cases := map[string]struct {
		do     func(r *proxmoxtest.Rig)
		reason string // empty: the host could not be asked
	}{
		"history cut off":            {func(r *proxmoxtest.Rig) { r.Sim.RotateTasks("pve1") }, "does not reach back"},
		"other tokens' tasks hidden": {func(r *proxmoxtest.Rig) { r.Sim.Grant("/nodes", "svc@pve", "NoAccess", true) }, ""},
		"the node is down":           {func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Up: new(false)}) }, ""},
		"the node does not answer": {func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/tasks", Status: 596})
		}, ""},
		"the node's clock is not read": {func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/time", Status: 596})
		}, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			_, l := r.Attempt(1)
			c.do(r)
			s, err := r.Exec.FindTasks(t.Context(), l)
			if c.reason == "" {
				if err == nil {
					t.Errorf("got %+v, want an error", s)
				}
				return
			}
			if err != nil || s.Complete || len(s.UPIDs) != 0 || !strings.Contains(strings.Join(s.Reasons, "; "), c.reason) {
				t.Errorf("got %+v, %v, want nothing, not complete, and the reason %q", s, err, c.reason)
			}
		})
	}
}

// Finds a task in the log if its node's tasks can't be read.
func TestFindTasksByTheLogAlone(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.SeeLog()
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	upid, err := r.Exec.Launch(t.Context(), a, l)
	if err != nil {
		t.Fatal(err)
	}
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/tasks", Status: 596})
	s, err := r.Exec.FindTasks(t.Context(), l)
	if err != nil || s.Complete || !slices.Equal(s.UPIDs, []string{upid}) {
		t.Errorf("got %+v, %v, want %s, not complete", s, err, upid)
	}
}

// Of a shared token's tasks, any that began after the announcement may be the attempt's.
func TestFindTasksOfASharedToken(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	r.OldTask("pve1")
	destroy := func() string {
		r.Guest(pvesim.QEMU)
		l := r.Announce(op.QEMU, op.Params{})
		upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
		if err != nil {
			t.Fatal(err)
		}
		return upid
	}
	r.Node("pve1", pvesim.NodeControl{Skew: new(-10 * time.Minute)})
	destroy()
	r.Node("pve1", pvesim.NodeControl{Skew: new(time.Duration(0))})
	r.Guest(pvesim.QEMU)
	l := r.Announce(op.QEMU, op.Params{})
	l.At = time.Now()
	if s := r.Tasks(l); len(s.UPIDs) != 0 || s.Exact || !s.Complete {
		t.Errorf("before: got %+v, want none, complete and not exact", s)
	}
	r.Sim.DestroyGuest(107)
	want := []string{destroy(), destroy()}
	slices.Sort(want)
	s := r.Tasks(l)
	if slices.Sort(s.UPIDs); !slices.Equal(s.UPIDs, want) {
		t.Errorf("after: got %q, want %q", s.UPIDs, want)
	}
}

// A long history is read by pages until it reaches back far enough. It is sorted by the tasks' ends, so an old long task comes
// first.
func TestTaskHistoryIsReadByPages(t *testing.T) {
	const from = 2_000_000_000
	cred := proxmoxtest.Token
	l := proxmoxtest.Launching(proxmoxtest.VM105, "")
	l.Credential, l.At = cred, time.Now()
	rowAt := func(start, end int64) string {
		return fmt.Sprintf(`{"upid":"UPID:pve1:0000ABCD:00ABCDEF:%08X:vncproxy:105:root@pam:","starttime":%d,"endtime":%d,"status":"OK"}`,
			start, start, end)
	}
	mine := fmt.Sprintf(`{"upid":"UPID:pve1:0000ABCD:00ABCDEF:%08X:qmdestroy:105:%s:","endtime":%d,"status":"OK"}`, from+5, cred, from+9)
	page := func(n int, rows ...string) string {
		for len(rows) < n {
			rows = append(rows, rowAt(from+100, from+100))
		}
		return "[" + strings.Join(rows, ",") + "]"
	}
	const list = "GET /nodes/pve1/tasks?limit=500&source=all&start="
	cases := map[string]struct {
		pages    []string
		found    int
		complete bool
	}{
		"the second page reaches back":         {[]string{page(500), page(3, mine, rowAt(from-500, from-400))}, 1, true},
		"it ends without":                      {[]string{page(500), page(3, mine)}, 1, false},
		"long tasks that began before":         {[]string{page(2, rowAt(from-9000, from+50))}, 0, false},
		"what is behind is not asked for":      {[]string{page(500, mine, rowAt(from-500, from-400))}, 1, true},
		"an exact number of pages":             {[]string{page(500), page(500), "[]"}, 0, false},
		"the same row twice while pages shift": {[]string{page(500, mine), page(2, mine, rowAt(from-500, from-400))}, 1, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRawHost(t).On("GET /nodes/pve1/time", proxmoxtest.Data(fmt.Sprintf(`{"time":%d}`, from+15))).
				On("GET /cluster/log?max=5000", proxmoxtest.Data("[]"))
			for i, p := range c.pages {
				r.On(fmt.Sprint(list, 500*i), proxmoxtest.Data(p))
			}
			s, err := r.Host().Executors()[op.GuestDestroy].FindTasks(t.Context(), l)
			if err != nil || len(s.UPIDs) != c.found || s.Complete != c.complete {
				t.Errorf("got %+v, %v, want %d tasks, complete: %v", s, err, c.found, c.complete)
			}
		})
	}
}

// The node's clock is changed between launch and search. Tasks dated by both clocks come before the attempt's, and must not
// complete the search too early.
func TestFindTasksAfterAStepOfTheClock(t *testing.T) {
	for name, step := range map[string]time.Duration{"forth": 40 * time.Minute, "back": -40 * time.Minute, "not at all": 0} {
		for ran, reply := range map[string]cluster.Fault{
			"ran":       {Kind: cluster.FaultCut, Method: "DELETE", After: true},
			"never ran": {Kind: cluster.FaultCut, Method: "DELETE"},
		} {
			t.Run(name+", "+ran, func(t *testing.T) {
				t.Parallel()
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(pvesim.QEMU)
				a, l := r.Attempt(1)
				r.Fault(reply)
				r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageCheck, Text: "VM is locked (backup)"})
				_, err := r.Exec.Launch(t.Context(), a, l)
				proxmoxtest.WantKind(t, err, "ambiguous")
				for range 3 {
					r.SomeTask("pve1")
				}
				r.Node("pve1", pvesim.NodeControl{Skew: &step})
				r.SomeTask("pve1")
				s := r.Tasks(l)
				if !s.Exact || !s.Complete || (len(s.UPIDs) == 1) != (ran == "ran") {
					t.Errorf("got %+v, want exact, complete and found: %v", s, ran == "ran")
				}
			})
		}
	}
}

// The attempt's token has the clock at the launch. Without it, finding nothing proves nothing.
func TestFindTasksWithoutTheTokensWord(t *testing.T) {
	for name, do := range map[string]func(r *proxmoxtest.Rig, credential string){
		"not readable": func(r *proxmoxtest.Rig, _ string) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: proxmoxtest.TokenPath, Status: 596, Times: -1})
		},
		"not there": func(r *proxmoxtest.Rig, credential string) {
			r.Sim.Do(r.T.Context(), pvesim.Request{
				Method: "DELETE", Path: "/api2/json/access/users/" + proxmoxtest.ServiceUser + "/token/" +
					strings.TrimPrefix(credential, proxmoxtest.ServiceUser+"!"),
				Header: map[string][]string{"Authorization": {"PVEAPIToken=root@pam!old=" + proxmoxtest.Secret}},
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE"})
			_, err := r.Exec.Launch(t.Context(), a, l)
			proxmoxtest.WantKind(t, err, "ambiguous")
			do(r, l.Credential)
			s := r.Tasks(l)
			if s.Complete || len(s.UPIDs) != 0 ||
				!strings.Contains(strings.Join(s.Reasons, "; "), "can't tell what that clock showed at the launch") {
				t.Errorf("got %+v, want nothing, not complete, and a reason", s)
			}
		})
	}
}
