package proxmoxtest

import (
	"fmt"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Restart makes the next process on the same cluster.
func (r *Rig) Restart(change func(*proxmox.Config)) {
	r.T.Helper()
	r.Host = r.Another(change)
	r.Exec = r.Host.Executors()[op.GuestDestroy]
}

// Raised returns a write that extends a token's life or removes a protection, or "".
func (r *Rig) Raised() string {
	for _, q := range r.Sim.Requests()[r.Asked:] {
		expiry := q.Method == "PUT" && strings.Contains(q.Path, "/token/") && q.Query != "expire=1"
		if expiry || strings.Contains(q.Query, "protection=0") || strings.Contains(q.Query, "delete") {
			return q.Method + " " + q.Path + "?" + q.Query
		}
	}
	return ""
}

// DeleteToken deletes an attempt's token as another administrator.
func (r *Rig) DeleteToken(l *op.Launching) {
	r.T.Helper()
	_, name, _ := strings.Cut(l.Credential, "!")
	r.AsRoot("DELETE", "/access/users/"+ServiceUser+"/token/"+name)
}

// Digest returns the present digest of the guest's configuration.
func (r *Rig) Digest(typ op.GuestType) string {
	r.T.Helper()
	seen, err := r.Exec.Observe(r.T.Context(), LookingAt(Target(typ, 107)))
	if err != nil {
		r.T.Fatal(err)
	}
	return seen.Digest
}

func (r *Rig) Lift(l *op.Launching, f *op.Fenced, notBefore time.Time) host.Lifting {
	r.T.Helper()
	got, err := r.Exec.LiftFence(r.T.Context(), l, f, notBefore)
	if err != nil {
		r.T.Fatal(err)
	}
	return got
}

func TombstoneName(n int) string { return fmt.Sprintf("%s!w-%040x-1", ServiceUser, n) }

// Tombstone makes a dead token of an invented attempt.
func (r *Rig) Tombstone(n int, comment string) {
	r.T.Helper()
	if _, err := r.Sim.AddToken(TombstoneName(n), pvesim.Token{Expire: 1, Comment: comment}); err != nil {
		r.T.Fatal(err)
	}
}

// AnswerStatus replaces a task's exit status.
func (r *Rig) AnswerStatus(upid, exit string) {
	body, err := json.Marshal(map[string]any{"data": map[string]any{"upid": upid, "status": "stopped", "exitstatus": exit}})
	if err != nil {
		r.T.Fatal(err)
	}
	r.Fault(cluster.Fault{
		Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/tasks/" + upid + "/status", Status: 200, Body: string(body), Times: -1,
	})
}

// SeeLog lets the API token see the cluster's whole log.
func (r *Rig) SeeLog() {
	r.Sim.AddRole("Cluster", "Sys.Audit", "Sys.Syslog", "Pool.Audit", "Datastore.Audit")
}

// SomeTask runs another user's task on a node.
func (r *Rig) SomeTask(node string) {
	r.T.Helper()
	r.AsRoot("POST", "/nodes/"+node+"/qemu/900/status/stop")
}
