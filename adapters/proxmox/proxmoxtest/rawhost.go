package proxmoxtest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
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
func Raw(bytes string) Answer {
	return func(conn net.Conn, _ *http.Request) bool {
		_, _ = io.WriteString(conn, bytes)
		return !strings.Contains(strings.ToLower(bytes), "connection: close") && strings.Contains(bytes, "Content-Length:")
	}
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

// Data answers 200 with a value.
func Data(json string) Answer {
	return Body(200, "OK", "application/json;charset=UTF-8", `{"data":`+json+`}`)
}

// Refusal answers like the API's own errors: the text is the reason phrase and, with a line feed, in the body.
func Refusal(status int, text string) Answer {
	return Body(status, text, "application/json;charset=UTF-8", fmt.Sprintf(`{"data":null,"message":%q}`, text+"\n"))
}

// Bare answers with a status and no body, like Proxmox VE's proxy.
func Bare(status int, reason string) Answer {
	return Raw(fmt.Sprintf("HTTP/1.1 %d %s\r\nServer: pve-api-daemon/3.0\r\nConnection: close\r\n\r\n", status, reason))
}

func Body(status int, reason, mime, text string) Answer {
	conn := "Keep-Alive"
	if status >= 400 {
		conn = "close"
	}
	return Raw(fmt.Sprintf("HTTP/1.1 %d %s\r\nContent-Type: %s\r\nConnection: %s\r\nContent-Length: %d\r\n\r\n%s",
		status, reason, mime, conn, len(text), text))
}

// InTurn sends one answer after the other and then repeats the last.
func InTurn(answers ...Answer) Answer {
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
	t  *testing.T
	ln net.Listener
	wg sync.WaitGroup

	mu      sync.Mutex
	answers map[string]Answer
	seen    []string
	Headers []http.Header
	conns   []net.Conn
}

func NewRawHost(t *testing.T) *RawHost {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &RawHost{t: t, ln: ln, answers: make(map[string]Answer)}
	r.wg.Go(r.Accept)
	t.Cleanup(func() {
		_ = ln.Close()
		r.mu.Lock()
		for _, c := range r.conns {
			_ = c.Close()
		}
		r.mu.Unlock()
		r.wg.Wait()
	})
	return r
}

func (r *RawHost) URL() string { return "http://" + r.ln.Addr().String() }

// On sets the answer to a request such as "GET /version".
func (r *RawHost) On(request string, a Answer) *RawHost {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers[request] = a
	return r
}

// Alone answers the requests about the volumes of the only guest, which has no snapshots.
func (r *RawHost) Alone(node string, g op.Guest, config Answer) *RawHost {
	guest := fmt.Sprintf("/nodes/%s/%s/%d", node, g.Type, g.VMID)
	var defined []string
	for s, definition := range map[string]string{
		"local": `"type":"dir","path":"/var/lib/vz"`, "lab": `"type":"dir","path":"/lab/store"`,
		"local-lvm": `"type":"lvmthin","vgname":"pve","thinpool":"data"`, "local-zfs": `"type":"zfspool","pool":"rpool/data"`,
		"ceph":  `"type":"rbd","pool":"ceph","shared":1`,
		"nfs.1": `"type":"nfs","server":"nas","export":"/disks","path":"/mnt/pve/nfs.1","shared":1`,
	} {
		defined = append(defined, fmt.Sprintf(`{"storage":%q,"content":"images",%s}`, s, definition))
		r.On("GET /nodes/"+node+"/storage/"+s+"/status", Data(`{"active":1,"enabled":1}`))
	}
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

// Mutations returns the requests that weren't reads.
func (r *RawHost) Mutations() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.seen), func(s string) bool { return strings.HasPrefix(s, "GET ") })
}

func (r *RawHost) Requests() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.seen)
}

func (r *RawHost) Accept() {
	for {
		conn, err := r.ln.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		r.conns = append(r.conns, conn)
		r.mu.Unlock()
		r.wg.Go(func() { r.Serve(conn) })
	}
}

func (r *RawHost) Serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	in := bufio.NewReader(conn)
	for {
		req, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		name := req.Method + " " + strings.TrimPrefix(req.RequestURI, "/api2/json")
		r.mu.Lock()
		r.seen = append(r.seen, name)
		r.Headers = append(r.Headers, req.Header)
		a := r.answers[name]
		r.mu.Unlock()
		if a == nil && name == "GET /cluster/ha/status/current" { // it is asked after every NotQuorate
			a = Data(`[{"id":"quorum","type":"quorum","node":"pve1","quorate":0}]`)
		}
		if a == nil {
			r.t.Errorf("the host was asked for %q, which the script does not know", name)
			return
		}
		if !a(conn, req) {
			return
		}
	}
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
