package proxmoxtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Rig is a simulated cluster of two nodes, and a Host that reaches both. There is no TLS, as its handshakes would take
// half of the tests' time.
type Rig struct {
	T    *testing.T
	Sim  *pvesim.Sim
	Host *proxmox.Host
	Exec host.Executor
	Conf proxmox.Config
	runs int
	// A test counts only later effects and requests.
	Before, Asked int
}

func NewRig(t *testing.T, change ...func(*pvesim.Options)) *Rig {
	t.Helper()
	options := pvesim.Options{Nodes: []string{"pve1", "pve2"}, AuthDelay: -1}
	for _, f := range change {
		f(&options)
	}

	sim, err := pvesim.New(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)

	srv, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", EachNode: true, Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = srv.Close() })

	sim.AddUser("svc@pve", "unused-password")
	if _, err := sim.AddToken(Token, pvesim.Token{Secret: Secret}); err != nil {
		t.Fatal(err)
	}

	sim.AddRole("Cluster", "Sys.Audit", "Pool.Audit", "Datastore.Audit")
	sim.AddRole("Guests", "VM.Audit", "VM.Allocate", "VM.Config.Disk")
	sim.AddPool("team", "")
	sim.Grant("/", "svc@pve", "Cluster", true)
	sim.Grant("/vms", "svc@pve", "Guests", true)

	r := &Rig{T: t, Sim: sim}
	r.Conf = proxmox.Config{BaseURL: srv.URL, Nodes: srv.URLs}
	r.Host = NewHost(t, r.Conf)
	r.Exec = r.Host.Executors()[op.GuestDestroy]
	return r
}

// Guest makes a stopped guest with two disks on pve1.
func (r *Rig) Guest(kind pvesim.Kind, change ...func(*pvesim.Guest)) {
	r.T.Helper()
	g := pvesim.Guest{Kind: kind, VMID: 107, Node: "pve1", Name: "web", Disks: []string{"local-lvm:1", "local-lvm:1"}, MACs: []string{""}}
	for _, f := range change {
		f(&g)
	}
	if _, err := r.Sim.AddGuest(g); err != nil {
		r.T.Fatal(err)
	}
}

func (r *Rig) Fault(f cluster.Fault) *cluster.InjectedFault {
	r.T.Helper()
	in, err := r.Sim.Inject(f)
	if err != nil {
		r.T.Fatal(err)
	}
	return in
}

func (r *Rig) Node(name string, change pvesim.NodeControl) {
	r.T.Helper()
	if err := r.Sim.Node(name, change); err != nil {
		r.T.Fatal(err)
	}
}

// Announce observes the guest and announces its destruction.
func (r *Rig) Announce(typ op.GuestType, params op.Params) *op.Launching {
	r.T.Helper()
	intent := op.Intent{Class: op.GuestDestroy, Target: Target(typ, 107), Params: params}
	seen, err := r.Exec.Observe(r.T.Context(), host.Attempt{Intent: intent})
	if err != nil {
		r.T.Fatal(err)
	}
	req, cred, err := r.Exec.Request(host.Attempt{Number: 1, Intent: intent}, seen)
	if err != nil {
		r.T.Fatal(err)
	}
	r.runs++
	return &op.Launching{
		Header: op.Header{OpID: fmt.Sprintf("%020x", r.runs), Attempt: 1, Class: intent.Class, Target: intent.Target},
		Node:   seen.Node, Credential: cred, Request: req, Observed: seen,
	}
}

// Task reads a task that has ended, as the simulator's tasks take no time.
func (r *Rig) Task(upid string) host.Task {
	r.T.Helper()
	got, err := r.Host.Task(r.T.Context(), upid)
	if err != nil {
		r.T.Fatal(err)
	}
	return got
}

func (r *Rig) Probe(l *op.Launching, task host.Task) host.Finding {
	r.T.Helper()
	f, err := r.Exec.Probe(r.T.Context(), l, task.ExitStatus, task.Log)
	if err != nil {
		r.T.Fatal(err)
	}
	return f
}

// Effects counts the guests and volumes that were really destroyed.
func (r *Rig) Effects() (guests, volumes int) {
	for _, e := range r.Sim.Effects()[r.Before:] {
		switch e.Kind { //nolint:exhaustive // the others are not of a destroy
		case cluster.GuestDestroyed:
			guests++
		case cluster.VolumeFreed:
			volumes++
		}
	}
	return guests, volumes
}

func (r *Rig) WantEffects(guests, volumes int) {
	r.T.Helper()
	if g, v := r.Effects(); g != guests || v != volumes {
		r.T.Errorf("effects: got %d guests and %d volumes destroyed, want %d and %d", g, v, guests, volumes)
	}
}

func (r *Rig) WantOneRequest() {
	r.T.Helper()
	if got := r.Sim.Requests(); len(got) != 1 {
		r.T.Errorf("mutating requests: got %+v, want one", got)
	}
}

func WantEffect(t *testing.T, f host.Finding, want op.Effect, residue int) {
	t.Helper()
	if f.Evidence.Effect != want || len(f.Residue) != residue {
		t.Errorf("got %s, residue %q, because %s; want %s and %d volumes left",
			f.Evidence.Effect, f.Residue, strings.Join(f.Evidence.Reasons, "; "), want, residue)
	}
}

const GuestPath = "/nodes/*/qemu/107"

func Kill(stage string) func(*Rig) {
	return func(r *Rig) { r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: stage}) }
}

func Stick(r *Rig) {
	r.Fault(cluster.Fault{Kind: cluster.VolumeStuck, Volume: "*disk-1*", Times: -1, Text: "lvremove failed: in use"})
}
