package inventory_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Guest 105 was on pve1 at the last check, a day ago.
func TestStartedMissesNoStart(t *testing.T) {
	const hour = 3600
	since := time.Now().Add(-24 * time.Hour)
	// The times are seconds after the last check.
	task := func(node, typ string, start, end int64, status string) string {
		return fmt.Sprintf(`{"upid":"UPID:%s:00002117:00026D28:%08X:%s:105:root@pam:","endtime":%d,"status":%q}`,
			node, since.Unix()+start, typ, since.Unix()+end, status)
	}
	for name, c := range map[string]struct {
		on    string              // where the guest is now
		tasks map[string][]string // of each node of the cluster, newest first
		want  string              // in the task or the error; empty: it was not started
	}{
		"migrated": {"pve2", map[string][]string{"pve1": {task("pve1", "qmigrate", hour, 2*hour, "OK")}, "pve2": nil}, ""},
		"on its way to another node during the check, and back now": {"pve1", map[string][]string{
			"pve1": {task("pve1", "qmigrate", -hour, hour, "OK")},
			"pve2": {task("pve2", "qmigrate", 3*hour, 4*hour, "OK"), task("pve2", "qmstart", 2*hour, 2*hour, "OK")},
		}, ":qmstart:"},
		"its node has left the cluster": {"pve2", map[string][]string{"pve2": nil}, "pve1, where it may have run, has left the cluster"},
		"back from another cluster": {"pve1", map[string][]string{
			"pve1": {task("pve1", "qmtunnel", 3*hour, 4*hour, "OK"), task("pve1", "qmigrate", hour, 2*hour, "OK")},
		}, ":qmtunnel:"},
		"a new node with few tasks": {
			"pve1", map[string][]string{"pve1": slices.Repeat([]string{task("pve1", "vzdump", hour, hour, "OK")}, 300)}, "",
		},
		"long errors have filled the history": {"pve1", map[string][]string{
			"pve1": slices.Repeat([]string{task("pve1", "vncproxy", hour, hour, strings.Repeat("e", 100))}, 300),
		}, "doesn't reach back"},
	} {
		t.Run(name, func(t *testing.T) {
			raw := proxmoxtest.NewRawHost(t).On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("qemu", 105, c.on)+"]"))
			status := []string{`{"type":"cluster","quorate":1}`}
			for node, tasks := range c.tasks {
				status = append(status, fmt.Sprintf(`{"type":"node","name":%q,"online":1}`, node))
				raw.On("GET /nodes/"+node+"/time", proxmoxtest.Data(fmt.Sprintf(`{"time":%d}`, time.Now().Unix())))
				for _, limit := range []string{"500", "50"} {
					raw.On("GET /nodes/"+node+"/tasks?limit="+limit+"&source=all&start=0",
						proxmoxtest.Data("["+strings.Join(tasks, ",")+"]"))
				}
			}
			raw.On("GET /cluster/status", proxmoxtest.Data("["+strings.Join(status, ",")+"]"))
			got, err := raw.Host().Started(t.Context(), proxmoxtest.Target(op.QEMU, 105), host.Since{At: since})
			if err != nil {
				if got = err.Error(); !errors.Is(err, host.ErrTasksMissing) {
					t.Errorf("got %v, want ErrTasksMissing", err)
				}
			}
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The guest has moved from pve1 to pve2, and pve1 is off.
func TestStartedWhileANodeIsOff(t *testing.T) {
	now := time.Now().Unix()
	start := fmt.Sprintf(`{"upid":"UPID:pve2:00002117:00026D28:%08X:qmstart:105:root@pam:","endtime":%d,"status":"OK"}`, now-60, now-60)
	for tasks, want := range map[string]error{"": host.ErrNodeOff, start: nil} {
		raw := nodeWithTasks(t, "pve2", tasks)
		raw.On("GET /cluster/status", proxmoxtest.Data(`[{"type":"cluster","quorate":1},`+
			`{"type":"node","name":"pve1","online":0},{"type":"node","name":"pve2","online":1}]`))
		got, err := raw.Host().Started(t.Context(), proxmoxtest.Target(op.QEMU, 105), host.Since{At: time.Now().Add(-time.Hour)})
		if !errors.Is(err, want) || errors.Is(err, host.ErrTasksMissing) || (got == "") != (tasks == "") {
			t.Errorf("with the tasks [%s]: got %q, %v; want %v", tasks, got, err, want)
		}
	}
}

// The clock that dated the request was 25 s ahead, and has been corrected since.
func TestStartedGoesByTheNodesClock(t *testing.T) {
	requested := time.Now().Add(-time.Hour)
	for name, c := range map[string]struct {
		start  time.Duration // after the request
		onNode time.Time
		found  bool
	}{
		"a start after the request":             {5 * time.Second, requested, true},
		"a start before it":                     {-5 * time.Second, requested, false},
		"an old start by a clock that was fast": {-10 * time.Minute, requested.Add(-time.Hour), false},
	} {
		at := requested.Add(c.start).Unix()
		raw := nodeWithTasks(t, "pve1",
			fmt.Sprintf(`{"upid":"UPID:pve1:00002117:00026D28:%08X:qmstart:105:root@pam:","endtime":%d,"status":"OK"}`, at, at))
		since := host.Since{At: requested.Add(25 * time.Second), Skew: time.Minute, OnNode: c.onNode}
		if got, err := raw.Host().Started(t.Context(), proxmoxtest.Target(op.QEMU, 105), since); err != nil || (got != "") != c.found {
			t.Errorf("%s: got %q, %v; want it found: %t", name, got, err, c.found)
		}
	}
}

// nodeWithTasks returns a host on which a node has guest 105, and some tasks.
func nodeWithTasks(t *testing.T, node, tasks string) *proxmoxtest.RawHost {
	t.Helper()
	raw := proxmoxtest.NewRawHost(t).On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("qemu", 105, node)+"]"))
	raw.On("GET /nodes/"+node+"/time", proxmoxtest.Data(fmt.Sprintf(`{"time":%d}`, time.Now().Unix())))
	return raw.On("GET /nodes/"+node+"/tasks?limit=500&source=all&start=0", proxmoxtest.Data("["+tasks+"]"))
}
