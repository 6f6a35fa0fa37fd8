package proxmoxtest

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

const (
	ServiceUser = "writ@pve"
	Nonce       = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	TokenPath   = "/access/users/*/token/*"
)

// NewAttemptRig makes a rig whose Host makes a token for each attempt. Its API token can only read, and its service
// user has only the rights it needs.
func NewAttemptRig(t *testing.T, change ...func(*pvesim.Options)) *Rig {
	t.Helper()
	r := NewRig(t, change...)
	r.Sim.AddRole("Guests", "VM.Audit", "VM.Config.Disk")
	r.Sim.AddRole("WritAttempt", "VM.Allocate")
	r.Sim.AddRole("WritService", "VM.Allocate", "VM.Config.Options")
	r.Sim.AddUser(ServiceUser, "correct horse")
	r.Sim.Grant("/vms", ServiceUser, "WritService", true)
	r.Host = r.Another(func(*proxmox.Config) {})
	r.Exec = r.Host.Executors()[op.GuestDestroy]
	r.OldTask("pve1")
	r.OldTask("pve2")
	return r
}

// Another makes a second process on the same cluster: one after a crash, or one with a copy of the ledger.
func (r *Rig) Another(change func(*proxmox.Config)) *proxmox.Host {
	r.T.Helper()
	c := r.Conf
	c.ServiceUser, c.ServicePassword = ServiceUser, "correct horse"
	change(&c)
	return NewHost(r.T, c)
}

// OldTask adds a task from before the test to a node.
func (r *Rig) OldTask(node string) {
	r.T.Helper()
	if _, err := r.Sim.AddToken("root@pam!old", pvesim.Token{Secret: Secret}); err != nil {
		r.T.Fatal(err)
	}
	if _, err := r.Sim.AddGuest(pvesim.Guest{VMID: 900, Node: node}); err != nil {
		r.T.Fatal(err)
	}
	r.Node(node, pvesim.NodeControl{Skew: new(-time.Hour)})
	defer r.Node(node, pvesim.NodeControl{Skew: new(time.Duration(0))})
	r.AsRoot("POST", "/nodes/"+node+"/qemu/900/status/start")
	r.Sim.DestroyGuest(900)
	r.Before = len(r.Sim.Effects())
	r.Asked = len(r.Sim.Requests())
}

// AsRoot sends a request as another administrator, and returns the body of the answer.
func (r *Rig) AsRoot(method, target string) []byte {
	r.T.Helper()
	path, query, _ := strings.Cut(target, "?")
	below, _ := strings.CutPrefix(path, "/nodes/")
	node, _, onNode := strings.Cut(below, "/")
	if !onNode || below == path {
		node = ""
	}
	got := r.Sim.Do(r.T.Context(), pvesim.Request{
		Node: node, Method: method, Path: "/api2/json" + path, Query: query,
		Header: map[string][]string{"Authorization": {"PVEAPIToken=root@pam!old=" + Secret}},
	})
	if got.Status != 200 {
		r.T.Errorf("%s %s: got %d %s", method, target, got.Status, got.Reason)
	}
	return got.Body
}

// Attempt observes the guest and announces an attempt.
func (r *Rig) Attempt(number int, earlier ...int) (host.Attempt, *op.Launching) {
	return r.AttemptBy(r.Exec, op.QEMU, number, earlier...)
}

func (r *Rig) AttemptBy(x host.Executor, typ op.GuestType, number int, earlier ...int) (host.Attempt, *op.Launching) {
	r.T.Helper()
	a := host.Attempt{
		Nonce: Nonce, Number: number, Intent: op.Intent{Class: op.GuestDestroy, Target: Target(typ, 107)}, Earlier: earlier,
		ExpiresAt: time.Now().Add(time.Hour),
	}
	seen, err := x.Observe(r.T.Context(), a)
	if err != nil {
		r.T.Fatal(err)
	}
	req, cred, err := x.Request(a, seen)
	if err != nil {
		r.T.Fatal(err)
	}
	r.runs++
	return a, &op.Launching{
		Header: op.Header{
			OpID: fmt.Sprintf("%020x", r.runs), Nonce: Nonce, Attempt: number, Class: a.Intent.Class, Target: a.Intent.Target,
			At: time.Now().UTC(),
		},
		Node: seen.Node, Credential: cred, Request: req, Observed: seen,
	}
}

// Writes lists the requests that were meant to change something.
func (r *Rig) Writes() []string {
	var out []string
	for _, q := range r.Sim.Requests()[r.Asked:] {
		path := strings.TrimPrefix(q.Path, "/api2/json")
		if name, ok := strings.CutPrefix(path, "/access/users/"+ServiceUser+"/token/"); ok {
			path = "token " + name[strings.LastIndexByte(name, '-')+1:]
			if strings.Contains(q.Query, "expire=1&") || strings.HasSuffix(q.Query, "expire=1") {
				path += " dead"
			}
		}
		out = append(out, q.Method+" "+path)
	}
	return out
}

func (r *Rig) WantWrites(want ...string) {
	r.T.Helper()
	if got := r.Writes(); !slices.Equal(got, want) {
		r.T.Errorf("mutating requests: got %q, want %q", got, want)
	}
}

// Launches counts the requests to destroy the guest.
func (r *Rig) Launches() int {
	n := 0
	for _, w := range r.Writes() {
		if strings.HasPrefix(w, "DELETE ") {
			n++
		}
	}
	return n
}

// Token returns the expiry of an attempt's token, or -1, and its comment.
func (r *Rig) Token(l *op.Launching) (expire int64, comment string) {
	r.T.Helper()
	_, name, _ := strings.Cut(l.Credential, "!")
	ticket, _ := r.Sim.Ticket(ServiceUser)
	got := r.Sim.Do(r.T.Context(), pvesim.Request{
		Method: "GET", Path: "/api2/json/access/users/" + ServiceUser + "/token/" + name,
		Header: map[string][]string{"Cookie": {"PVEAuthCookie=" + url.QueryEscape(ticket)}},
	})
	if got.Status != 200 {
		return -1, ""
	}
	var t struct {
		Data struct {
			Expire  int64  `json:"expire"`
			Comment string `json:"comment"`
		} `json:"data"`
	}
	if err := json.Unmarshal(got.Body, &t); err != nil {
		r.T.Fatal(err)
	}
	return t.Data.Expire, t.Data.Comment
}

func (r *Rig) WantToken(l *op.Launching, want string) {
	r.T.Helper()
	expire, _ := r.Token(l)
	got := "live"
	switch expire {
	case -1:
		got = "absent"
	case 1:
		got = "dead"
	}
	if got != want {
		r.T.Errorf("token: got %s, want %s", got, want)
	}
}

func (r *Rig) Fence(l *op.Launching) host.Fence {
	r.T.Helper()
	f, err := RaiseFence(r.T.Context(), r.Exec, l)
	if err != nil {
		r.T.Fatal(err)
	}
	return f
}

// StartFence raises a fence in the background.
func (r *Rig) StartFence(l *op.Launching) <-chan host.Fence {
	got := make(chan host.Fence, 1)
	go func() {
		f, err := RaiseFence(r.T.Context(), r.Exec, l)
		if err != nil {
			r.T.Error(err)
		}
		got <- f
	}()
	return got
}

// RaiseFence raises a fence like the engine, which records its plan first.
func RaiseFence(ctx context.Context, x host.Executor, l *op.Launching) (host.Fence, error) {
	var recorded *op.Fenced
	for {
		f, err := x.Fence(ctx, l, recorded)
		if _, planned := f.Protection.Planned(); !planned || err != nil {
			return f, err
		}
		recorded = &op.Fenced{Header: op.Header{At: time.Now()}, Protection: f.Protection}
	}
}

func WantFence(t *testing.T, f host.Fence, confirmed, gone bool, reasons ...string) {
	t.Helper()
	all := strings.Join(f.Reasons, "; ")
	if f.Confirmed != confirmed || f.Gone != gone {
		t.Errorf("fence: got confirmed %v, gone %v, because %s; want %v, %v", f.Confirmed, f.Gone, all, confirmed, gone)
	}
	for _, want := range reasons {
		if !strings.Contains(all, want) {
			t.Errorf("fence: got %s, want it to say %q", all, want)
		}
	}
}

func (r *Rig) Tasks(l *op.Launching) host.TaskSearch {
	r.T.Helper()
	s, err := r.Exec.FindTasks(r.T.Context(), l)
	if err != nil {
		r.T.Fatal(err)
	}
	return s
}

// Fenced returns the announcement as it is compared after a fence.
func Fenced(l *op.Launching, f host.Fence) *op.Launching {
	seen := *l
	seen.Observed.Digest, seen.Observed.Protection = f.Digest, true
	return &seen
}

// WantKind checks what a launch's error proves.
func WantKind(t *testing.T, err error, want string) {
	t.Helper()
	got := "none"
	switch {
	case host.IsOtherCopy(err) && host.IsDefinite(err):
		got = "another copy, and definite"
	case host.IsOtherCopy(err):
		got = "another copy"
	case host.IsDefinite(err):
		got = "definite"
	case err != nil:
		got = "ambiguous"
	}
	if got != want {
		t.Errorf("error: got %s (%v), want %s", got, err, want)
	}
}

// InBackground launches in the background, for a request that a fault holds.
func InBackground(ctx context.Context, x host.Executor, a host.Attempt, l *op.Launching) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := x.Launch(ctx, a, l)
		done <- err
	}()
	return done
}

// Hold holds a request at a point.
func (r *Rig) Hold(method, path, node, point string) *cluster.InjectedFault {
	r.T.Helper()
	return r.Fault(cluster.Fault{Kind: cluster.FaultHold, Method: method, Path: path, Node: node, Point: point})
}

// Late launches an attempt whose request stays at a point inside the host after the caller has got an error.
func (r *Rig) Late(l *op.Launching, a host.Attempt, point string) *cluster.InjectedFault {
	r.T.Helper()
	held := r.Fault(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Path: GuestPath, Point: point, ClientGone: true})
	_, err := r.Exec.Launch(r.T.Context(), a, l)
	WantKind(r.T, err, "ambiguous")
	return held
}

// LookingAt returns an attempt to destroy a target that was not announced.
func LookingAt(t op.Target) host.Attempt {
	return host.Attempt{Intent: op.Intent{Class: op.GuestDestroy, Target: t}}
}
