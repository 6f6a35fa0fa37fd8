package call_test

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// A host has settings by path, and running containers 301 on pve1, 302 on pve1 and 303 on pve2. Only 301 may be rebooted.
type host map[string]map[string]string

func (h host) Settings(path string) (map[string]string, error) {
	if h[path] == nil {
		return nil, errors.New("can't read " + path)
	}
	return h[path], nil
}

func (host) RunningContainers(node string, vmids []int) (running []op.Target, _ error) {
	for vmid, at := range map[int]string{301: "pve1", 302: "pve1", 303: "pve2"} {
		if (node == "" || node == at) && (len(vmids) == 0 || slices.Contains(vmids, vmid)) {
			running = append(running, op.Target{Node: at, Guest: &op.Guest{Type: op.LXC, VMID: vmid}})
		}
	}
	return running, nil
}

func (host) Retention() (retention.Cluster, error) {
	return retention.Cluster{}, errors.New("can't read the jobs")
}

func (h host) RetentionOfPool(string) (retention.Cluster, error) { return h.Retention() }

func (host) HasNoBackups(string, []int) bool { return false }

func (host) MayReboot(guest op.Target) (bool, error) { return guest.Guest.VMID == 301, nil }

const (
	passes   = "passes"
	approval = "orders host-call"
)

// check compares the final verdict on a call.
func (h host) check(t *testing.T, method, path, form, want string) {
	t.Helper()
	checkVerdict(t, h, method, path, form, want)
}

func checkVerdict(t *testing.T, h call.Host, method, path, form, want string) {
	t.Helper()
	params, err := url.ParseQuery(form)
	if err != nil {
		t.Fatal(err)
	}
	v := call.Judge(call.Call{Method: method, Path: path, Params: call.Params(params)})
	if v.Depends != nil {
		v, err = v.Depends(h)
	}
	got := told(v)
	if err != nil {
		got = err.Error()
	}
	if !strings.HasPrefix(got, want) || want == passes && got != want {
		t.Errorf("%s %s %s\n got %s\nwant %s", method, path, form, got, want)
	}
}

func TestRunNowKeepsAllBackups(t *testing.T) {
	h := host{"/storage/keep": {"prune-backups": "keep-last=3"}, "/storage/plain": {}}
	for form, want := range map[string]string{
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1":           "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1&remove=1":  "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1&mode=stop": "passes if guest 100 is stopped; else orders backup-offline",
		"all=0&vmid=100&storage=keep":                                      "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain":                                     "passes with remove=0",
		"all=0&vmid=100&storage=forbidden":                                 "passes with remove=0",
	} {
		h.check(t, "POST", "/nodes/pve1/vzdump", form, want)
	}
}

func TestMigrationNeedsApprovalOnlyToRestartContainers(t *testing.T) {
	const ofNode, ofCluster = "/nodes/pve1/migrateall", "/cluster/bulk-action/guest/migrate"
	for _, c := range []struct{ path, form, want string }{
		{"/nodes/pve1/lxc/300/migrate", "restart=1", passes},
		{"/nodes/pve1/lxc/301/migrate", "restart=1", passes},
		{"/nodes/pve1/lxc/302/migrate", "restart=0", passes},
		{"/nodes/pve1/lxc/302/migrate", "restart=1", approval},
		{"/nodes/pve1/lxc/301/migrate", "online=1", passes},
		{"/nodes/pve1/lxc/302/migrate", "online=1", approval},
		{"/cluster/ha/resources/ct:300/migrate", "", passes},
		{"/cluster/ha/resources/ct:301/migrate", "", passes},
		{"/cluster/ha/resources/vm:100/migrate", "", passes},
		{"/cluster/ha/resources/100/migrate", "", passes},
		{"/cluster/ha/resources/ct:302/migrate", "", "refused: it restarts container 302"},
		{"/cluster/ha/resources/302/migrate", "", "refused: it restarts container 302"},
		{ofNode, "vms=100,300,301,303", passes},
		{ofNode, "vms=100,301,302", approval},
		{ofNode, "", approval},
		{ofNode, "vms=0302", "refused: vms"},
		{"/nodes/localhost/migrateall", "", "refused: node"},
		{ofCluster, "vms=302", passes},
		{ofCluster, "vms=301&vms=303&online=1", passes},
		{ofCluster, "vms=301&vms=302&online=1", approval},
	} {
		host{}.check(t, "POST", c.path, "target=pve2&"+c.form, c.want)
	}
}
