package call_test

import (
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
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

func (host) MayReboot(guest op.Target) (bool, error) { return guest.Guest.VMID == 301, nil }

const (
	passes   = "passes"
	approval = "orders host-call"
)

// check compares the final verdict on a call.
func (h host) check(t *testing.T, method, path, form, want string) {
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

func TestBackupJobIsJudgedByWhatChanges(t *testing.T) {
	const defaults = "/nodes/localhost/vzdump/defaults?storage="
	pruning := map[string]string{"storage": "plain", "vmid": "100,101", "mode": "snapshot", "prune-backups": `{"keep-daily":"7","keep-weekly":4}`}
	with := func(pairs ...string) map[string]string {
		job := maps.Clone(pruning)
		for pair := range slices.Chunk(pairs, 2) {
			if job[pair[0]] = pair[1]; pair[1] == "" {
				delete(job, pair[0])
			}
		}
		return job
	}
	h := host{
		defaults + "plain": {"prune-backups": "keep-all=1"}, defaults + "other": {"prune-backups": "keep-all=1"}, defaults + "tight": {"prune-backups": "keep-last=1"},
		"/storage/off":             {"prune-backups": "keep-last=1"},
		"/cluster/backup/pruning":  pruning,
		"/cluster/backup/plain":    with("prune-backups", ""),
		"/cluster/backup/override": with("storage", "tight"),
		"/cluster/backup/inherits": with("storage", "tight", "prune-backups", ""),
		"/cluster/backup/paused":   with("remove", "0"),
		"/cluster/backup/onnode":   with("node", "pve1"),
		"/cluster/backup/most":     with("vmid", "", "all", "1", "exclude", "100,101"),
		"/cluster/backup/pool":     with("vmid", "", "pool", "test"),
		"/cluster/backup/both":     with("vmid", "", "pool", "test", "all", "1"),
		"/storage/bare":            {},
		"/cluster/backup/stops":    with("mode", "stop", "prune-backups", ""),
		"/cluster/backup/old":      with("prune-backups", "", "maxfiles", "3"),
	}
	for _, c := range []struct{ job, form, want string }{
		{"pruning", "schedule=21:30&prune-backups=keep-weekly=4,keep-daily=7&vmid=101,100&storage=plain&mode=snapshot&delete=node", passes},
		{"pruning", "prune-backups=keep-daily=14,keep-weekly=4,keep-yearly=1", passes},
		{"pruning", "prune-backups=keep-all=1&vmid=100,101,102", passes},
		{"pruning", "delete=prune-backups", passes},
		{"pruning", "vmid=100", passes},
		{"pruning", "node=pve1", passes},
		{"pruning", "prune-backups=keep-daily=6,keep-weekly=4", approval},
		{"pruning", "prune-backups=keep-daily=70", approval},
		{"pruning", "prune-backups=keep-all=0,keep-last=1", approval},
		{"pruning", "vmid=100,101,102", approval},
		{"pruning", "all=1", approval},
		{"pruning", "exclude=100&delete=vmid", approval},
		{"pruning", "exclude=&delete=vmid&all=1", approval},
		{"pruning", "exclude=&delete=vmid", "refused: exclude: if it is empty"},
		{"pruning", "prune-backups=keep-last=1&script=/usr/local/bin/hook", "refused: script: this call needs approval, and its value may be secret"},
		{"pruning", "pool=test", approval},
		{"pruning", "storage=other", approval},
		{"pruning", "dumpdir=/mnt", "refused: dumpdir: this call needs approval"},
		{"pruning", "prune-backups=keep-daily=seven", `refused: prune-backups: "keep-daily=seven" can't be read`},
		{"pruning", "mode=stop", "refused: mode=stop"},
		{"plain", "vmid=100,102&storage=other&delete=prune-backups", passes},
		{"plain", "prune-backups=keep-last=99", approval},
		{"plain", "storage=tight", approval},
		{"plain", "storage=off", approval},
		{"plain", "storage=bare", approval}, // the node's default is unknown
		{"plain", "storage=unknown", "can't read /storage/unknown"},
		{"override", "delete=prune-backups", approval},
		{"override", "prune-backups=", approval},
		{"inherits", "delete=prune-backups&vmid=100,101", passes},
		{"inherits", "prune-backups=keep-last=2", passes},
		{"inherits", "vmid=102", approval},
		{"paused", "vmid=102", passes},
		{"paused", "remove=1", approval},
		{"paused", "delete=remove", approval},
		{"onnode", "delete=node", approval},
		{"most", "all=1&exclude=100,101,102", passes},
		{"most", "vmid=102", passes},
		{"most", "exclude=100", approval},
		{"most", "delete=exclude", approval},
		{"most", "vmid=100", approval},
		{"most", "pool=test", approval},
		{"pool", "pool=test&mode=suspend", passes},
		{"pool", "pool=production", approval},
		{"pool", "exclude=100", approval}, // the host then backs up all other guests
		{"pool", "all=0&exclude=", "refused: exclude: if it is empty"},
		{"pool", "pool=test&exclude=100", passes},
		{"both", "all=1", approval},
		{"both", "delete=pool", approval},
		{"both", "vmid=100", approval},
		{"both", "pool=test", passes},
		{"stops", "mode=stop&vmid=100,101&schedule=22:30", passes},
		{"stops", "mode=stop&vmid=100,101,102", "refused: mode=stop"},
		{"stops", "stop=1", "refused: stop"},
		{"pruning", "maxfiles=1", approval},
		{"pruning", "maxfiles=0", passes},
		{"old", "maxfiles=3", passes},
		{"old", "maxfiles=2", approval},
		{"unreadable", "schedule=22:30", passes},
		{"unreadable", "vmid=100", "can't read"},
		{"", "vmid=100&storage=plain", passes},
		{"", "vmid=100&storage=tight&prune-backups=keep-all=1", passes},
		{"", "vmid=100&storage=tight", approval},
		{"", "vmid=100&storage=plain&prune-backups=keep-last=7", approval},
		{"", "vmid=100&storage=plain&mode=stop", "refused: mode=stop"},
	} {
		if c.job == "" {
			h.check(t, "POST", "/cluster/backup", c.form, c.want)
		} else {
			h.check(t, "PUT", "/cluster/backup/"+c.job, c.form, c.want)
		}
	}
}

func TestStorageIsJudgedByWhatChanges(t *testing.T) {
	h := host{"/storage/keep": {"prune-backups": "keep-last=3", "digest": "abc"}, "/storage/plain": {"digest": "abc"}}
	for _, c := range []struct{ storage, form, want string }{
		{"keep", "content=iso,backup&prune-backups=keep-last=3&digest=abc", passes},
		{"keep", "prune-backups=keep-last=4", "passes with digest=abc"},
		{"keep", "prune-backups=keep-last=2", approval},
		{"keep", "delete=prune-backups", approval},
		{"keep", "prune-backups=keep-last=2&encryption-key=autogen", "refused: encryption-key"},
		{"plain", "delete=prune-backups&digest=abc", passes},
		{"plain", "prune-backups=keep-last=3", approval},
		{"plain", "maxfiles=1", approval},
	} {
		h.check(t, "PUT", "/storage/"+c.storage, c.form, c.want)
	}
	h.check(t, "POST", "/storage", "storage=new&prune-backups=keep-all=1", passes)
	h.check(t, "POST", "/storage", "storage=new&prune-backups=keep-last=1", approval)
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
