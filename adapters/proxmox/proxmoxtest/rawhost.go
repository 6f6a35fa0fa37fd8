package proxmoxtest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/internal/rawhost"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

const (
	Token  = "svc@pve!writ"
	Secret = "3b1f6c0a-9d6e-4f37-8a11-5d2c7be90a44"
)

// Answer answers one request and reports whether the connection can be reused.
type Answer func(conn net.Conn, req *http.Request) (keep bool)

// Raw answers with exactly these bytes.
func Raw(bytes string) Answer { return rawhost.Raw(bytes) }

// Data answers 200 with a value.
func Data(json string) Answer { return rawhost.Data(json) }

// Refusal answers like the API's own errors: the text is the reason phrase and, with a line feed, in the body.
func Refusal(status int, text string) Answer { return rawhost.Refusal(status, text) }

// Bare answers with a status and no body, like Proxmox VE's proxy.
func Bare(status int, reason string) Answer { return rawhost.Bare(status, reason) }

// Body answers with a status and a body.
func Body(status int, reason, mime, text string) Answer {
	return rawhost.Body(status, reason, mime, text)
}

// Recorded answers with a recorded answer of Proxmox VE.
func Recorded(t *testing.T, name string) Answer {
	t.Helper()
	b, err := testdata.ReadFile("testdata/recorded/" + name + ".http")
	if err != nil {
		t.Fatal(err)
	}
	return Raw(string(b))
}

// Sequence sends one answer after the other and then repeats the last.
func Sequence(answers ...Answer) Answer {
	var mu sync.Mutex
	return func(conn net.Conn, req *http.Request) bool {
		mu.Lock()
		a := answers[0]
		if len(answers) > 1 {
			answers = answers[1:]
		}
		mu.Unlock()
		return a(conn, req)
	}
}

// RawHost is a TCP server with scripted answers. An unknown request fails the test.
type RawHost struct {
	*rawhost.Server

	t       *testing.T
	Headers []http.Header

	listedQuorum atomic.Bool // in the last answer to ClusterNow
}

func NewRawHost(t *testing.T) *RawHost {
	t.Helper()
	r := &RawHost{Server: rawhost.New(t), t: t}
	r.RecordHeaders(&r.Headers)
	// Unless a test scripts it, HA's status agrees with the cluster's.
	return r.On(QuorumNow, func(conn net.Conn, req *http.Request) bool {
		return LiveQuorum(r.listedQuorum.Load())(conn, req)
	})
}

// LiveQuorum answers QuorumNow for pve1.
func LiveQuorum(quorate bool) Answer {
	flag := 0
	if quorate {
		flag = 1
	}
	return Data(fmt.Sprintf(`[{"id":"quorum","type":"quorum","node":"pve1","quorate":%d}]`, flag))
}

// A quorumConn notes whether the answer that is written to it lists a quorum.
type quorumConn struct {
	net.Conn

	listed *atomic.Bool
}

func (c quorumConn) Write(answer []byte) (int, error) {
	c.listed.Store(strings.Contains(string(answer), `"quorate":1`))
	return c.Conn.Write(answer)
}

// On sets the answer to a request such as "GET /version".
func (r *RawHost) On(request string, a Answer) *RawHost {
	if scripted := a; request == ClusterNow && scripted != nil {
		a = func(conn net.Conn, req *http.Request) bool { return scripted(quorumConn{conn, &r.listedQuorum}, req) }
	}
	r.Server.On(request, a)
	return r
}

// Alone answers the requests about the volumes of the only guest, which has no snapshots.
func (r *RawHost) Alone(node string, g op.Guest, config Answer) *RawHost {
	guest := fmt.Sprintf("/nodes/%s/%s/%d", node, g.Type, g.VMID)
	var defined, active []string
	for s, definition := range map[string]string{
		"local": `"type":"dir","path":"/var/lib/vz"`, "lab": `"type":"dir","path":"/lab/store"`,
		"local-lvm": `"type":"lvmthin","vgname":"pve","thinpool":"data"`, "local-zfs": `"type":"zfspool","pool":"rpool/data"`,
		"ceph":  `"type":"rbd","pool":"ceph","shared":1`,
		"nfs.1": `"type":"nfs","server":"nas","export":"/disks","path":"/mnt/pve/nfs.1","shared":1`,
	} {
		defined = append(defined, fmt.Sprintf(`{"storage":%q,"content":"images",%s}`, s, definition))
		active = append(active, fmt.Sprintf(`{"storage":%q,"active":1,"enabled":1}`, s))
	}
	r.On("GET /nodes/"+node+"/storage?content=images%2Crootdir", Data("["+strings.Join(active, ",")+"]"))
	return r.On("GET "+guest+"/config?current=1", config).
		On("GET "+guest+"/snapshot", Data(`[{"name":"current","description":"You are here!"}]`)).
		On("GET "+guest+"/pending", Data(`[{"key":"name","value":"web"}]`)).
		On("GET /access/permissions?path=%2Fstorage", Data(`{"/storage":{"Datastore.Audit":1}}`)).
		On("GET /access/permissions?path=%2Fvms", Data(`{"/vms":{"VM.Audit":1}}`)).
		On("GET /cluster/resources?type=storage",
			Data(`[{"storage":"local","node":"`+node+`","status":"available","maxdisk":1},`+
				`{"storage":"nfs.1","node":"`+node+`","status":"available","maxdisk":2}]`)).
		On("GET /storage", Data("["+strings.Join(defined, ",")+"]")).
		On(Resources, Data("["+Row(string(g.Type), g.VMID, node)+"]"))
}

// Host makes a Host that uses this server for all nodes.
func (r *RawHost) Host() *proxmox.Host { return NewHost(r.t, proxmox.Config{BaseURL: r.URL()}) }

func NewHost(t *testing.T, c proxmox.Config) *proxmox.Host {
	t.Helper()
	c.TokenID, c.Secret = Token, Secret
	h, err := proxmox.New(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return h
}

func Target(typ op.GuestType, vmid int) op.Target {
	return op.Target{Node: "pve1", Guest: &op.Guest{Type: typ, VMID: vmid}}
}

// Launching announces the destroy of an observed guest.
func Launching(seen op.Observed, query string) *op.Launching {
	return &op.Launching{
		Header: op.Header{
			OpID: "00112233445566778899", Attempt: 1, Class: op.GuestDestroy,
			Target: op.Target{Node: seen.Node, Guest: &op.Guest{Type: seen.Type, VMID: seen.VMID}},
		},
		Node: seen.Node, Credential: Token, Observed: seen,
		Request: op.Request{Method: "DELETE", Path: fmt.Sprintf("/nodes/%s/%s/%d", seen.Node, seen.Type, seen.VMID), Query: query},
	}
}

// AttemptOf returns the announced attempt.
func AttemptOf(l *op.Launching, earlier ...int) host.Attempt {
	return host.Attempt{Nonce: l.Nonce, Number: l.Attempt, Intent: op.Intent{Class: l.Class, Target: l.Target}, Earlier: earlier}
}

// Launch launches an announced first attempt.
func Launch(ctx context.Context, x host.Executor, l *op.Launching) (string, error) {
	return x.Launch(ctx, AttemptOf(l), l)
}

var (
	VM105 = op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 105}
	CT201 = op.Observed{Found: true, Node: "pve1", Type: op.LXC, VMID: 201}
)
