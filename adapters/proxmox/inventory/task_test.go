package inventory_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
)

func taskPath(upid string) string {
	node := strings.Split(upid, ":")[1]
	return "GET /nodes/" + node + "/tasks/" + url.PathEscape(upid)
}

func TestTask(t *testing.T) {
	const (
		ok     = "UPID:pve1:00002117:00026D28:6B03E1E0:qmdestroy:110:bars@pve!t1:"
		locked = "UPID:pve1:00002169:00026DB9:6B03E1E1:qmdestroy:113:bars@pve!t1:"
		warned = "UPID:pve1:000039C1:00029258:6B03E23F:qmdestroy:133:bars@pve!t1:"
		gone   = "UPID:pve1:0000ABCD:00001234:6B03E100:qmstop:100:bars@pve!t1:"
	)
	status := func(rest string) proxmoxtest.Answer {
		return proxmoxtest.Data(fmt.Sprintf(`{"upid":%q,%s}`, proxmoxtest.UPID105, rest))
	}
	cases := []struct {
		name   string
		upid   string
		status proxmoxtest.Answer
		log    proxmoxtest.Answer
		want   host.Task
		text   string // of an error
	}{
		{
			"ended well", ok, proxmoxtest.Recorded(t, "qemu-task-ok"), proxmoxtest.Recorded(t, "qemu-task-ok-log"),
			host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Log: []string{"TASK OK"}},
			"",
		},
		{
			"ended with an error", locked, proxmoxtest.Recorded(t, "qemu-task-locked"),
			proxmoxtest.Recorded(t, "qemu-task-locked-log"),
			host.Task{Phase: host.TaskEnded, ExitStatus: "VM is locked (backup)", Log: []string{"TASK ERROR: VM is locked (backup)"}},
			"",
		},
		{
			"ended with warnings", warned, proxmoxtest.Recorded(t, "qemu-task-warnings"),
			proxmoxtest.Recorded(t, "qemu-task-warnings-log"),
			host.Task{Phase: host.TaskEnded, ExitStatus: "WARNINGS: 1", Log: []string{
				"WARN: Could not remove disk 'lab:133/vm-133-disk-0.qcow2', check manually: unlink '/var/lib/vz/images/133/vm-133-disk-0.qcow2' failed - Operation not permitted",
				"TASK WARNINGS: 1",
			}},
			"",
		},
		{"running", proxmoxtest.UPID105, status(`"status":"running"`), nil, host.Task{Phase: host.TaskActive}, ""},
		{"forgotten", gone, proxmoxtest.Recorded(t, "task-forgotten"), nil, host.Task{Phase: host.TaskForgotten}, ""},
		{
			"log unreadable", proxmoxtest.UPID105, status(`"status":"stopped","exitstatus":"OK"`),
			proxmoxtest.Bare(596, "x"),
			host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Log: []string{
				"(the task's log could not be read: " + taskPath(proxmoxtest.UPID105) + "/log: 596 x)",
			}},
			"",
		},
		{"another user's", proxmoxtest.UPID105, proxmoxtest.Recorded(t, "task-foreign"), nil, host.Task{}, "Sys.Audit"},
		{"unreachable", proxmoxtest.UPID105, proxmoxtest.Bare(595, "Connection refused"), nil, host.Task{}, "595"},
		{
			"unavailable, with data null", proxmoxtest.UPID105,
			proxmoxtest.Body(503, "x", "application/json", `{"data":null}`), nil,
			host.Task{},
			"503",
		},
		{"hung up", proxmoxtest.UPID105, proxmoxtest.HangUp, nil, host.Task{}, "no usable answer"},
		{"empty", proxmoxtest.UPID105, proxmoxtest.Body(200, "OK", "application/json", ""), nil, host.Task{}, "empty"},
		{"null", proxmoxtest.UPID105, proxmoxtest.Data("null"), nil, host.Task{}, "null"},
		{
			"another task", proxmoxtest.UPID105,
			proxmoxtest.Data(fmt.Sprintf(`{"upid":%q,"status":"running"}`, ok)), nil,
			host.Task{},
			"is about",
		},
		{"no status", proxmoxtest.UPID105, status(`"pid":1`), nil, host.Task{}, "not valid for a task"},
		{"unknown status", proxmoxtest.UPID105, status(`"status":"OK"`), nil, host.Task{}, "not valid for a task"},
		{
			"running with an exit status", proxmoxtest.UPID105,
			status(`"status":"running","exitstatus":"OK"`), nil,
			host.Task{},
			"not valid for a task",
		},
		{"stopped without an exit status", proxmoxtest.UPID105, status(`"status":"stopped"`), nil, host.Task{}, "not valid for a task"},
		{
			"stopped with an empty one", proxmoxtest.UPID105,
			status(`"status":"stopped","exitstatus":""`), nil,
			host.Task{},
			"not valid for a task",
		},
		{"forgotten, says a proxy", proxmoxtest.UPID105, proxmoxtest.Bare(400, "no such task"), nil, host.Task{}, "400"},
		{"not a UPID", "hello", nil, nil, host.Task{}, "not a UPID"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewRawHost(t)
			r.On("GET /nodes/pve1/tasks?limit=500&since=1795416320&source=all&until=1795416320", proxmoxtest.Data("[]"))
			if c.status != nil {
				r.On(taskPath(c.upid)+"/status", c.status)
			}
			if c.log != nil {
				r.On(taskPath(c.upid)+"/log?limit=30&start=0", c.log)
			}
			got, err := r.Host().Task(t.Context(), c.upid)
			if (err != nil) != (c.text != "") || (err != nil && !strings.Contains(err.Error(), c.text)) {
				t.Fatalf("got %v, want an error with %q", err, c.text)
			}
			if got.Phase != c.want.Phase || got.ExitStatus != c.want.ExitStatus || !slices.Equal(got.Log, c.want.Log) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestTaskLogKeepsEnd(t *testing.T) {
	lines := func(from, to int) string {
		var rows []string
		for n := from; n <= to; n++ {
			rows = append(rows, fmt.Sprintf(`{"n":%d,"t":"line %d"}`, n, n))
		}
		return "[" + strings.Join(rows, ",") + "]"
	}
	page := func(rows string) proxmoxtest.Answer {
		return proxmoxtest.Body(200, "OK", "application/json", `{"total":100,"data":`+rows+`}`)
	}
	path := taskPath(proxmoxtest.UPID105)
	r := proxmoxtest.NewRawHost(t).On(path+"/status",
		proxmoxtest.Data(fmt.Sprintf(`{"upid":%q,"status":"stopped","exitstatus":"OK"}`, proxmoxtest.UPID105))).
		On(path+"/log?limit=30&start=0", page(lines(1, 30))).
		On(path+"/log?limit=30&start=70", page(lines(71, 100)))
	got, err := r.Host().Task(t.Context(), proxmoxtest.UPID105)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Log) != 30 || got.Log[0] != "line 71" || got.Log[29] != "line 100" {
		t.Errorf("got %q, want lines 71 to 100", got.Log)
	}
}

// Some storages write a hundred lines for each volume, between the warnings about volumes that stay.
func TestTaskLogKeepsWarnings(t *testing.T) {
	var rows []string
	for n := 1; n <= 200; n++ {
		text := fmt.Sprintf("Removing image: %d%% complete...", n%100)
		if n == 3 {
			text = "WARN: Could not remove disk 'ceph:vm-105-disk-0', check manually: rbd error"
		}
		rows = append(rows, fmt.Sprintf(`{"n":%d,"t":%q}`, n, text))
	}
	page := func(rows []string) proxmoxtest.Answer {
		return proxmoxtest.Body(200, "OK", "application/json", `{"total":200,"data":[`+strings.Join(rows, ",")+`]}`)
	}
	path := taskPath(proxmoxtest.UPID105)
	r := proxmoxtest.NewRawHost(t).On(path+"/status",
		proxmoxtest.Data(fmt.Sprintf(`{"upid":%q,"status":"stopped","exitstatus":"WARNINGS: 1"}`, proxmoxtest.UPID105))).
		On(path+"/log?limit=30&start=0", page(rows[:30])).
		On(path+"/log?limit=5000&start=0", page(rows))
	got, err := r.Host().Task(t.Context(), proxmoxtest.UPID105)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Log) != 31 || !strings.Contains(got.Log[0], "ceph:vm-105-disk-0") || got.Log[30] != "Removing image: 0% complete..." {
		t.Errorf("got %q, want the warning and the last 30 lines", got.Log)
	}
}
