package proxmoxtest

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
)

var Kinds = []pvesim.Kind{pvesim.QEMU, pvesim.LXC}

// GuestIntent returns an op of a class on guest 107 with the required parameters: a snapshot from Live, a storage for
// backups, and for a restore an archive that doesn't exist.
func GuestIntent(c op.Class, kind pvesim.Kind) op.Intent {
	in := op.Intent{Class: c, Target: Target(op.GuestType(kind), 107)}
	snapshot := Before
	if in.About().Requires(class.SnapshotNameFree) {
		snapshot = Next
	}
	in.Params = optest.Params(c, in.Target, map[string]string{"snapshot": snapshot, "storage": "local", "archive": "local:backup/none"})
	return in
}

// TakingDisks returns the classes that remove, replace or roll back a guest's disks.
func TakingDisks() []op.Class {
	var all []op.Class
	for _, d := range class.All() {
		if d.Requires(class.DisksInPlace) {
			all = append(all, op.Class(d.Name))
		}
	}
	return all
}

func Running(g *pvesim.Guest) { g.Running = true }

// Powered sets the guest's power state for an op of a class.
func Powered(c op.Class) func(*pvesim.Guest) {
	about := c.On(Target(op.QEMU, 107))
	return func(g *pvesim.Guest) {
		g.Running, g.Paused = !about.Requires(class.NotRunning) && !about.Requires(class.Stopped), about.Requires(class.Asleep)
	}
}

// ActsOn reports whether a class is for guests of a kind.
func ActsOn(c op.Class, kind pvesim.Kind) bool {
	in := GuestIntent(c, kind)
	return in.About().ActsOn(in.Target.Kind())
}

// LaunchKind returns what a launch's error proves.
func LaunchKind(err error) string {
	switch {
	case err == nil:
		return "none"
	case host.IsDefinite(err):
		return "definite"
	}
	return "ambiguous"
}

const (
	Quorate = `[{"type":"cluster","name":"lab","quorate":1,"nodes":2,"version":2,"id":"cluster"},` +
		`{"type":"node","name":"pve1","online":1,"local":1,"nodeid":1},` +
		`{"type":"node","name":"pve2","online":1,"local":0,"nodeid":2}]`
	NotQuorate = `[{"type":"cluster","name":"lab","quorate":0,"nodes":2,"version":2,"id":"cluster"},` +
		`{"type":"node","name":"pve1","online":1,"local":1,"nodeid":1},` +
		`{"type":"node","name":"pve2","online":0,"local":0,"nodeid":2}]`
	Standalone = `[{"type":"node","name":"pve1","online":1,"local":1,"nodeid":0,"level":""}]`
	Stopped    = `{"status":"stopped","qmpstatus":"stopped","ha":{"managed":0},"name":"x","vmid":107}`
	Managed    = `{"status":"running","ha":{"managed":1,"state":"started"},"name":"x","vmid":107}`
)

func ConfigFile(t testing.TB, name string) string {
	t.Helper()
	b, err := testdata.ReadFile("testdata/config/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const (
	Config107  = "GET /nodes/pve1/qemu/107/config"
	Current107 = "GET /nodes/pve1/qemu/107/status/current"
	Resources  = "GET /cluster/resources?type=vm"
	NextID107  = "GET /cluster/nextid?vmid=107"
	ClusterNow = "GET /cluster/status"
	QuorumNow  = "GET /cluster/ha/status/current"
)

var (
	Missing107 = Refusal(500, "Configuration file 'nodes/pve1/qemu-server/107.conf' does not exist")
	Taken107   = Body(400, "Parameter verification failed.", "application/json",
		`{"data":null,"errors":{"vmid":"VM 107 already exists"},"message":"Parameter verification failed.\n"}`)
	Free107 = Data(`"107"`)
)

func Row(typ string, vmid int, node string) string {
	return fmt.Sprintf(`{"id":"%s/%d","type":%q,"vmid":%d,"node":%q,"name":"stale","status":"unknown"}`, typ, vmid, typ, vmid, node)
}

const (
	UPID105 = "UPID:pve1:0000ABCD:00ABCDEF:68A60E01:qmdestroy:105:svc@pve!writ:"
	UPID201 = "UPID:pve1:0000ABCD:00ABCDEF:68A60E01:vzdestroy:201:svc@pve!writ:"
	Page    = "<html><body><h1>Bad Gateway</h1></body></html>"
)

func HangUp(net.Conn, *http.Request) bool { return false }
