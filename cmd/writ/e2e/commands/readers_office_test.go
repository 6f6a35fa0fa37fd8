//go:build slow || long

package commands_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// An office is a world with every way to order an op. bob approves, and dave settles. Guests from 200 on go into the recycle bin.
type office struct {
	*servicetest.World

	dave signedop.Signer
}

const officePolicy = `version: 1
people: {bob: {keys: [{key: %q, format: raw}]}, dave: {keys: [{key: %q, format: raw}]}}
roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy, guest-stop, guest-shutdown], on: {vmids: [100-199]}, standing: true}
      - {classes: [guest-destroy], on: {vmids: [200-299]}, undo: 14d}
      - {classes: [guest-destroy], on: {vmids: [300-399]}, undo: 10s}
      - {classes: [volume-delete, backup-delete], on: {storages: [local, local-lvm]}}
  emergency: {holders: [bob], quorum: 1, max_lifetime: 1h, allow: [{classes: [guest-destroy], on: {vmids: [200-299]}}]}
  resolver: {holders: [dave], quorum: 1, requester_counts: true, max_lifetime: 1h, resolve: true}
benign: [{callers: [laptop], classes: [snapshot-create], on: {vmids: [100-199]}}]
`

// newOffice returns an office whose service isn't started yet.
func newOffice(t *testing.T) office {
	t.Helper()
	w := servicetest.NewSite(t)
	dave, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize)))
	sitetest.NoError(t, err)
	keyOf := func(s signedop.Signer) []byte { return bytes.TrimSpace(ssh.MarshalAuthorizedKey(s.Key().Public)) }
	sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, fmt.Appendf(nil, officePolicy, keyOf(w.Bob), keyOf(dave)), 0o600))

	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	return office{w, dave}
}

// addGuests adds machines named app-VMID, and waits until the host lists their names.
func (o office) addGuests(vmids ...int) {
	for _, vmid := range vmids {
		_, err := o.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), Disks: []string{"local-lvm:1"}})
		sitetest.NoError(o.T, err)
	}
	clocktest.Pass(15 * time.Second)
}

func (o office) inject(f cluster.Fault) *cluster.InjectedFault {
	injected, err := o.Sim.Inject(f)
	sitetest.NoError(o.T, err)
	return injected
}

// failOnce lets the next task on a guest fail without an effect.
func (o office) failOnce(vmid int) {
	o.inject(cluster.Fault{Kind: cluster.TaskFail, Stage: "start", VMID: vmid})
}

func onGuest(class op.Class, vmid int) op.Intent {
	return op.Intent{Class: class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
}

func ticket(vmid int) string { return fmt.Sprint("OPS-", vmid) }

// signFile returns a writ that destroys a guest, as a control plane makes it.
func (o office) signFile(vmid int) ([]byte, op.Nonce) {
	plan := get[ops.Plan](o.World, fmt.Sprint("/v1/plan?class=guest-destroy&type=qemu&vmid=", vmid))
	now, nonce := time.Now().UTC().Truncate(time.Second), servicetest.NewNonce()
	file, err := signedop.Seal(signedop.Document{
		Version: signedop.Version, Nonce: nonce, Audience: o.Service.Audience,
		Class: op.GuestDestroy, Target: onGuest(op.GuestDestroy, vmid).Target, Expect: *plan.Expect,
		Role: "operator", RequestedBy: "control-plane", Reason: ticket(vmid), NotBefore: now, ExpiresAt: now.Add(time.Hour),
	}, o.Bob)
	sitetest.NoError(o.T, err)
	return file, nonce
}

// submitAs submits the writ of signFile as a caller, and lets its attempt end.
func (o office) submitAs(caller string, vmid int, file []byte) {
	o.Service.Engine.RunSignedJob(o.T.Context(), job.Submission{Intent: onGuest(op.GuestDestroy, vmid), Envelope: file, SubmittedBy: caller})
	clocktest.Pass(10 * time.Second)
}

func (o office) post(path, contentType string, body []byte) (status int, answer string) {
	r, err := http.NewRequestWithContext(o.T.Context(), http.MethodPost, o.Service.URL+path, bytes.NewReader(body))
	sitetest.NoError(o.T, err)
	r.Header.Set("Content-Type", contentType)
	reply, err := writtest.Client.Do(r)
	sitetest.NoError(o.T, err)
	defer reply.Body.Close()

	text, err := io.ReadAll(reply.Body)
	sitetest.NoError(o.T, err)
	return reply.StatusCode, string(text)
}

func (o office) postJSON(path string, body map[string]any) (status int, answer string) {
	text, err := json.Marshal(body)
	sitetest.NoError(o.T, err)
	return o.post(path, "application/json", text)
}

func (o office) postFile(file []byte) (status int, answer string) {
	return o.post("/v1/ops?wait=20s", "application/vnd.writ+json", file)
}

// postInJSON submits a writ that destroys a guest, together with its intent.
func (o office) postInJSON(vmid int, file []byte) (status int, answer string) {
	return o.postJSON("/v1/ops?wait=20s", map[string]any{"intent": onGuest(op.GuestDestroy, vmid), "envelope": file})
}

// alicesLaptop is a token that has an owner.
var alicesLaptop = request.Caller{Name: "laptop", Owner: "alice"}

// ask makes a request for the role operator.
func (o office) ask(by request.Caller, spec request.Spec) request.Request {
	spec.Role, spec.Reason = "operator", ticket(spec.Intent.Target.Owner())
	r, err := o.Service.Desk.Make(o.T.Context(), by, spec)
	sitetest.NoError(o.T, err)
	return r
}

func (o office) askToDestroy(vmid int) request.Request {
	return o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestDestroy, vmid)})
}

// approveTogether approves requests with one signature.
func (o office) approveTogether(all ...request.Request) {
	var writs [][]byte
	for _, r := range all {
		raw, err := signedop.Assemble(r.Document)
		sitetest.NoError(o.T, err)
		writs = append(writs, raw)
	}
	batch, err := signedop.BatchOf(writs...)
	sitetest.NoError(o.T, err)
	message, err := batch.PAE()
	sitetest.NoError(o.T, err)

	s := request.Signature{Key: o.Bob.Key().Fingerprint}
	s.Batch, err = batch.Encode()
	sitetest.NoError(o.T, err)
	s.Signature, err = o.Bob.Sign(message)
	sitetest.NoError(o.T, err)
	for _, r := range all {
		_, err := o.Service.Desk.Approve(o.T.Context(), request.Caller{Name: "desk"}, r.Nonce, s)
		sitetest.NoError(o.T, err)
	}
}

// remove lets a tool call for a guest's destroy, and returns the order.
func (o office) remove(token string, vmid int) op.Nonce {
	path := fmt.Sprint("/nodes/pve1/qemu/", vmid)
	o.CallAs(token, o.Gateway, "GET", path+"/config")
	o.CallAs(token, o.Gateway, "DELETE", path)
	return o.newestOrder(vmid)
}

// newestOrder returns a guest's newest open request, or else its newest op.
func (o office) newestOrder(vmid int) op.Nonce {
	clocktest.Pass(5 * time.Second)
	for _, r := range o.Requests() {
		if r.Status.Target.Owner() == vmid {
			return r.Nonce
		}
	}
	listed := get[ops.OpList](o.World, fmt.Sprint("/v1/ops?vmid=", vmid)).Ops
	if len(listed) == 0 {
		o.T.Fatalf("guest %d has no order", vmid)
	}
	return op.Nonce(listed[0].Nonce)
}

func (o office) approve(n op.Nonce) op.Nonce {
	r, err := o.Service.Desk.Get(o.T.Context(), request.Caller{ReadsAll: true}, n)
	sitetest.NoError(o.T, err)
	o.Sign(r)
	return n
}

// loseTask stops a guest with a task that the host forgets. Only people can settle such an op.
func (o office) loseTask(vmid int) op.Nonce {
	o.Sim.PowerGuest(vmid, true)
	clocktest.Pass(15 * time.Second)
	o.inject(cluster.Fault{Kind: cluster.TaskForget, VMID: vmid})
	n := o.approve(o.ask(alicesLaptop, request.Spec{Intent: onGuest(op.GuestStop, vmid)}).Nonce)
	clocktest.Pass(2 * time.Minute)
	return n
}

// settle lets dave decide the outcome of an op.
func (o office) settle(n op.Nonce, verdict signedop.Verdict, effect op.Effect) {
	queue := get[ops.Recovery](o.World, "/v1/recovery?id="+string(n)).Ops
	if len(queue) != 1 {
		o.T.Fatalf("op %s isn't in flight", n.Short())
	}
	now := time.Now().UTC().Truncate(time.Second)
	envelope, err := signedop.SealResolution(signedop.Resolution{
		Version: 1, Nonce: n, Audience: o.Service.Audience, Attempt: queue[0].Attempt, Revision: *queue[0].Revision,
		Verdict: verdict, Effect: effect, Role: "resolver", RequestedBy: "dave", Reason: "checked",
		NotBefore: now, ExpiresAt: now.Add(time.Hour),
	}, o.dave)
	sitetest.NoError(o.T, err)

	if status, answer := o.postJSON("/v1/recovery/"+string(n)+"/resolve", map[string]any{"envelope": envelope}); status != http.StatusOK {
		o.T.Fatalf("settle op %s: got %d: %s", n.Short(), status, answer)
	}
}

// A recording is what a subscriber has received so far.
type recording struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (r *recording) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(b)
}

func (r *recording) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// subscribe records a stream of events until the test ends.
func (o office) subscribe(query string) *recording {
	ctx, leave := context.WithCancel(o.T.Context())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, o.Service.URL+"/v1/events?"+query, nil)
	sitetest.NoError(o.T, err)
	reply, err := writtest.Client.Do(r)
	sitetest.NoError(o.T, err)

	received := new(recording)
	var reading sync.WaitGroup
	reading.Go(func() {
		defer reply.Body.Close()
		_, _ = io.Copy(received, reply.Body) // ends with the context
	})
	o.T.Cleanup(func() { leave(); reading.Wait() })
	o.Until("the stream", func() bool { return strings.Contains(received.String(), "event: caught-up") })
	return received
}
