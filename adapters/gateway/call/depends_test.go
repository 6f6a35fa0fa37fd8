package call_test

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// A host has settings by path, and running containers 301 on pve1, 302 on pve1 and 303 on pve2. Only 301 may be rebooted.
type host map[string]map[string]string

func (h host) Settings(path string) (map[string]string, error) {
	if h[path] == nil && strings.HasPrefix(path, "/nodes/pve1/vzdump/defaults") {
		return map[string]string{"mode": "snapshot"}, nil
	}
	if h[path] == nil {
		return nil, errors.New("can't read " + path)
	}
	return h[path], nil
}

func (h host) AuditedSettings(path string) (map[string]string, error) { return h.Settings(path) }

// ReplicatedConfig gives every guest a replication job.
func (h host) ReplicatedConfig(path string, _ int) (map[string]string, error) {
	return h.Settings(path)
}

func (host) HAConfig(string) (map[string]retention.Settings, error) {
	return map[string]retention.Settings{}, nil
}

func (host) Recycled() ([]int, error) { return nil, nil }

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

func (host) Shelf(string, string, int) (retention.Shelf, error) { return retention.Shelf{}, nil }

func (host) BackupTimes(string, []int) (map[int][]time.Time, bool) { return nil, false }

func (host) MayReboot(guest op.Target) (bool, error) { return guest.Guest.VMID == 301, nil }

func (host) MayStop(guest op.Target) (bool, error) { return guest.Guest.VMID < 200, nil }

func (host) MayShutDown(vmid int) (bool, error) { return vmid < 200, nil }

func (host) MakesGuest(upid string) bool { return strings.Contains(upid, ":912:") }

// BulkGuests has guests that may be stopped below VMID 200.
func (host) BulkGuests(listed []int) ([]op.Observed, error) {
	return slices.DeleteFunc([]op.Observed{
		{Type: op.QEMU, VMID: 100, Node: "pve1"},
		{Type: op.QEMU, VMID: 201, Node: "pve1", HAManaged: true},
		{Type: op.QEMU, VMID: 202, Node: "pve1", Template: true},
		{Type: op.QEMU, VMID: 103, Node: "pve1"},
		{Type: op.QEMU, VMID: 204, Node: "pve2"},
		{Type: op.LXC, VMID: 301, Node: "pve1"},
	}, func(g op.Observed) bool { return len(listed) > 0 && !slices.Contains(listed, g.VMID) }), nil
}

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
	if !strings.HasPrefix(got, want) || (want == passes && got != want) {
		t.Errorf("%s %s %s\n got %s\nwant %s", method, path, form, got, want)
	}
}

func TestBackupKeepsAllBackups(t *testing.T) {
	h := host{"/storage/keep": {"prune-backups": "keep-last=3"}, "/storage/plain": {}}
	for form, want := range map[string]string{
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1":           "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1&remove=1":  "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain&prune-backups=keep-last=1&mode=stop": "passes if guest 100 is stopped; else orders backup-offline",
		"all=0&vmid=100&storage=keep":                                      "passes with prune-backups=keep-all=1",
		"all=0&vmid=100&storage=plain":                                     "passes with prune-backups=keep-all=1",
		"vmid=100&storage=keep&remove=1":                                   "passes with prune-backups=keep-all=1",
		"vmid=100&storage=keep&remove=0":                                   "passes with prune-backups=keep-all=1",
		"vmid=100&storage=keep&maxfiles=1":                                 "passes with remove=0",
		"vmid=100&storage=keep&remove=1&mode=stop":                         "passes if guest 100 is stopped; else orders backup-offline",
		"vmid=100&storage=forbidden&remove=1":                              "passes with remove=0",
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

func TestBulkActionsPickGuestsAsTheHostDoes(t *testing.T) {
	const ofCluster = "/cluster/bulk-action/guest/"
	for _, c := range []struct{ path, form, want string }{
		{"/nodes/pve1/stopall", "", `orders guest-shutdown of each of [100 103 301] on node "pve1" force_stop=true timeout=180`},
		{ofCluster + "shutdown", "timeout=60", `orders guest-shutdown of each of [100 103 204 301] on node "" force_stop=true timeout=60`},
		{"/nodes/pve3/stopall", "", "passes with vms=999999999"},
		{"/nodes/pve1/stopall", "vms=", "refused: vms: choose the guests"},
		{"/nodes/localhost/stopall", "", "refused: node"},
		{"/nodes/pve1/suspendall", "", passes},
		{"/nodes/pve1/suspendall", "vms=100,103,204,301", passes},
		{"/nodes/pve1/suspendall", "vms=100,201", "refused: guest 201 can't be stopped without approval"},
		{ofCluster + "suspend", "vms=100&to-disk=1", passes},
		{ofCluster + "suspend", "", "refused: guest 204"},
	} {
		host{}.check(t, "POST", c.path, c.form, c.want)
	}
}

func TestCephPoolNeedsApprovalOnlyForFewerCopies(t *testing.T) {
	const pools = "/nodes/pve1/ceph/pool/"
	h := host{
		pools + "rbd/status":  {"size": "3", "min_size": "2"},
		pools + ".mgr/status": {"size": "3", "min_size": "3"}, pools + "odd/status": {},
	}
	for _, c := range []struct{ pool, form, want string }{
		{"rbd", "name=rbd&size=3&min_size=2&pg_num=64", passes},
		{"rbd", "size=4&min_size=2", passes},
		{"rbd", "min_size=3", passes},
		{"unread", "pg_num=64", passes},
		{"rbd", "name=rbd&size=2&min_size=2&crush_rule=ssd&pg_autoscale_mode=on&target_size=1G&application=rbd", approval},
		{"rbd", "min_size=1", approval},
		{"rbd", "size=03", approval},
		{".mgr", "size=4&min_size=3", approval}, // Ceph resets min_size to 2
		{"odd", "size=3", approval},
		{"unread", "size=3", "can't read"},
	} {
		h.check(t, "PUT", pools+c.pool, c.form, c.want)
	}
}
