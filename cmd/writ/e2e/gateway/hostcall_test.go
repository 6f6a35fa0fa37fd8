//go:build slow || long

package gateway

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/status"
)

// newCallSite returns a world with a recycle bin and a service user, whose policy grants every topic. It isn't started yet.
func newCallSite(t *testing.T, nodes ...string) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t, nodes...)
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		wider := strings.NewReplacer("on: {vmids: [100-9999]}",
			"on: {vmids: [100-9999]}, undo: 14d", "quorum: 1,", "quorum: 1, resolve: true,",
			"allow: [", "allow: [{classes: [host-call], on: {topics: [retention, storage-removal, protection, disk-reassign, node-reboot, restart, vmid-reuse, "+
				"node-shutdown, replication-removal, ceph-copies]}}, ")
		err = os.WriteFile(w.Conf.Policy.Path, []byte(wider.Replace(string(policy))), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Conf.Host.Proxmox.User, w.Conf.Host.Proxmox.PasswordFile = simcluster.ServiceUser, writtest.File(t,
		"password", simcluster.AddServiceUser(w.Sim)+"\n")
	return w
}

// asks sends a call that must wait for approval, and returns its new request.
func (p page) asks(method, path, form string) request.Request {
	p.w.T.Helper()
	a := p.call(method, path, form)
	for _, r := range p.w.Requests() {
		if a.Success == 0 && strings.HasPrefix(a.Message, "waits for approval: ") && strings.Contains(a.Message, r.Nonce.Short()) {
			return r
		}
	}
	p.w.T.Fatalf("%s %s: got %s, want a link to an open request", method, path, a.Body)
	return request.Request{}
}

func (p page) wantRefused(method, path, form, want string) {
	p.w.T.Helper()
	if a := p.call(method, path, form); a.Success != 0 || !strings.Contains(a.Message, want) {
		p.w.T.Errorf("%s %s %s: got %s, want %q", method, path, form, a.Body, want)
	}
}

// countSent counts the writes of a path that have reached the host since the last count.
func countSent(w *servicetest.World, method, path string) (n int) {
	for _, call := range w.Calls.Take() {
		if strings.HasPrefix(call, method+" /api2/json"+path+"?") {
			n++
		}
	}
	return n
}

func endedOp(w *servicetest.World, n op.Nonce) op.Op {
	w.T.Helper()
	w.Service.Engine.Wait(w.T.Context(), n)
	o, err := journal.LoadOp(w.T.Context(), w.Service.Store, w.Service.Store.LedgerID(), n)
	if err != nil {
		w.T.Fatal(err)
	}
	return o
}

func backUp(w *servicetest.World, vmid int) pvesim.Volume {
	w.T.Helper()
	w.Behind.Add(-int64(time.Second)) // names of backups have their time
	v, err := w.Sim.AddBackup(vmid, "local")
	if err != nil {
		w.T.Fatal(err)
	}
	return v
}

func hasStorage(w *servicetest.World, id string) bool {
	return slices.ContainsFunc(w.Sim.Storages(), func(s pvesim.Storage) bool { return s.ID == id })
}

const config911 = "/nodes/pve1/qemu/911/config"

func TestApprovedCallRunsOnceWhenRepeated(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		w.Sim.AddStorage(pvesim.Storage{ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"iso"}})
		backup := "/nodes/pve1/storage/local/content/" + backUp(w, 911).VolID
		w.Call(w.Host, "PUT", backup, "protected=1")
		w.Start()
		alice := pageOf(w, "alice")
		for _, tt := range []struct {
			method, path, form string
			done               func() bool
		}{
			{"PUT", config911, "delete=protection", func() bool { return configValue(w, 911, "protection") == "" }},
			{"PUT", backup, "protected=0", func() bool {
				return !slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.Protected })
			}},
			{"DELETE", "/storage/spare", "", func() bool { return !hasStorage(w, "spare") }},
			{"POST", "/nodes/pve2/status", "command=reboot", nil},
		} {
			r := alice.asks(tt.method, tt.path, tt.form)
			if again := alice.asks(tt.method, tt.path, tt.form); again.Nonce != r.Nonce {
				t.Errorf("%s: the repeated call made another request", tt.path)
			}
			if r = sitetest.Sign(t, w.Service.Desk, w.Bob, r); r.State != request.StateOpen ||
				!strings.Contains(r.Why, "alice@pve repeats the call") {
				t.Errorf("%s: after the approval, got %s: %s", tt.path, r.State, r.Why)
			}
			if n := countSent(w, tt.method, tt.path); n != 0 || (tt.done != nil && tt.done()) {
				t.Fatalf("%s: sent %d times before it was repeated", tt.path, n)
			}
			answers := make([]sitetest.PageAnswer, 3)
			var clicks sync.WaitGroup
			for i := range answers {
				clicks.Go(func() { answers[i] = alice.call(tt.method, tt.path, tt.form) })
			}
			clicks.Wait()
			o := endedOp(w, r.Nonce)
			if !slices.ContainsFunc(answers, func(a sitetest.PageAnswer) bool { return a.Success == 1 }) || o.Succeeded == nil ||
				(tt.done != nil && !tt.done()) {
				t.Fatalf("%s: got %+v, and the op is %s: %+v", tt.path, answers, o.State, o.Failed)
			}
			// A late click finds the guest unprotected, and passes as no change.
			if n := countSent(w, tt.method, tt.path); n != 1 && tt.path != config911 {
				t.Errorf("%s: sent %d times", tt.path, n)
			}
			if !slices.Contains(o.Succeeded.Evidence.Reasons, op.NotVerified) {
				t.Errorf("%s: the record says %q", tt.path, o.Succeeded.Evidence.Reasons)
			}
			_, token, _ := strings.Cut(o.Launching.Credential, "!")
			if lines := strings.Count(w.Sim.UserConfig(), token); !strings.HasPrefix(token, "w-") || lines != 1 {
				t.Errorf("%s: user.cfg names token %q %d times, want once and without rights", tt.path, token, lines)
			}
		}
		w.WantSound()
	})
}

func TestOnlyItsCallerRunsAnApprovedCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		w.Start()
		alice, carol := pageOf(w, "alice"), pageOf(w, "carol")
		r := alice.asks("PUT", config911, "delete=protection")
		w.Sign(r)
		if other := carol.asks("PUT", config911, "delete=protection"); other.Nonce == r.Nonce {
			t.Error("carol joined alice's request")
		}
		h, err := request.Load(t.Context(), w.Service.Store, r.Nonce)
		if err != nil {
			t.Fatal(err)
		}
		writ, _ := h.Envelope()
		a := w.Service.Engine.RunSignedJob(t.Context(), job.Submission{Intent: h.Order.Intent(), Envelope: writ, SubmittedBy: "alice@pve"})
		if a.Reason != gate.NotPermitted {
			t.Errorf("the writ submitted as a file: got %+v", a)
		}
		if _, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "ci"},
			request.Spec{Intent: h.Order.Intent(), Reason: "test"}); err == nil || !strings.Contains(err.Error(), "gateway") {
			t.Errorf("a request without the gateway: got %v", err)
		}
		w.Sim.Revoke("/", "carol@pve")
		w.Sim.Grant("/", "carol@pve", "PVEAuditor", true)
		carol.wantRefused("DELETE", "/storage/local", "", "Permission check failed")
		alice.wantRefused("PUT", config911, "delete=protection&memory=1024", "a call that changes nothing else")
		if configValue(w, 911, "protection") != "1" {
			t.Fatal("the protection is gone")
		}
		restartService(w)
		if alice.at = w.Gateway; alice.call("PUT", config911, "delete=protection").Success != 1 || configValue(w, 911, "protection") != "" {
			t.Error("alice can't run her call after a restart")
		}
	})
}

func TestApprovalIsForTheSignedOldValues(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"iso"}})
		w.Start()
		alice := pageOf(w, "alice")
		r := alice.asks("DELETE", "/storage/spare", "")
		w.Sign(r)
		move := func(path string) { w.Sim.EditStorage("spare", func(s *pvesim.Storage) { s.Path = path }) }
		move("/mnt/production")
		if next := alice.asks("DELETE", "/storage/spare", ""); next.Nonce == r.Nonce {
			t.Error("the approval covers another storage of that name")
		}
		// Now the storage changes while the op makes its token.
		move("/mnt/spare")
		held, err := w.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultHold, Method: "POST", Path: "/access/users/*/token/*", Point: cluster.PointReply,
		})
		if err != nil {
			t.Fatal(err)
		}
		var click sync.WaitGroup
		w.Calls.Take()
		click.Go(func() { alice.wantRefused("DELETE", "/storage/spare", "", "have changed since people signed") })
		w.Until("the token", func() bool { return strings.Contains(w.Sim.UserConfig(), "!w-") })
		move("/mnt/production")
		held.Release()
		click.Wait()
		if !hasStorage(w, "spare") {
			t.Error("the storage is gone")
		}
		w.WantSound()
	})
}

func TestPeopleSettleALostReplyToACall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		alice := pageOf(w, "alice")
		const status = "/nodes/pve2/status"
		r := alice.asks("POST", status, "command=reboot")
		w.Sign(r)
		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "POST", Path: status})
		alice.wantRefused("POST", status, "command=reboot", "people must settle it")
		restartService(w)
		alice.at = w.Gateway
		alice.wantRefused("POST", status, "command=reboot", "people must settle it")
		if n := countSent(w, "POST", status); n != 1 {
			t.Errorf("sent %d times", n)
		}
		settle := func(effect op.Effect) job.Answer {
			now := time.Now().UTC().Truncate(time.Second)
			raw, err := signedop.SealResolution(signedop.Resolution{
				Version: 1, Nonce: r.Nonce, Audience: w.Service.Audience,
				Attempt: 1, Revision: 1, Verdict: signedop.VerdictFailed, Effect: effect,
				Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Minute), Reason: "it is still up",
			}, w.Bob)
			if err != nil {
				t.Fatal(err)
			}
			return w.Service.Engine.Resolve(t.Context(), raw, "bob")
		}
		if a := settle(op.EffectNone); a.Outcome != job.Conflict || !strings.Contains(a.Detail, "may still take effect") {
			t.Errorf("effect none, which would let it run again: got %+v", a)
		}
		if a := settle(op.EffectUnknown); a.Outcome != job.Failed {
			t.Fatalf("got %+v", a)
		}

		// The host's own error is a result, and needs no people.
		r = alice.asks("POST", status, "command=reboot")
		w.Sign(r)
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "POST", Path: status,
			Status: http.StatusInternalServerError, Reason: "no power", Body: `{"data":null}`,
		})
		alice.wantRefused("POST", status, "command=reboot", "no power")
		o := endedOp(w, r.Nonce)
		if o.Failed == nil || o.Failed.Effect != op.EffectUnknown || !strings.Contains(o.Failed.Message, op.NotVerified) {
			t.Errorf("got %s: %+v", o.State, o.Failed)
		}
		w.WantSound()
	})
}

func TestTokenOfAnotherLedgerStopsACall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		alice := pageOf(w, "alice")
		r := alice.asks("POST", "/nodes/pve2/status", "command=reboot")
		w.Sign(r)
		if _, err := w.Sim.AddToken(simcluster.ServiceUser+"!"+access.TokenName(r.Nonce, 1), pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		if a := alice.call("POST", "/nodes/pve2/status", "command=reboot"); a.Success != 0 || countSent(w, "POST", "/nodes/pve2/status") != 0 {
			t.Errorf("got %s, want nothing sent", a.Body)
		}
	})
}

func TestCallsSpareTheRecycleBinAndWritItself(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Conf.Self.Guests = append(w.Conf.Self.Guests, config.GuestRef{Type: op.QEMU, VMID: 105})
		w.Sim.EditGuest(105, map[string]string{"protection": "1"})
		backup := "/nodes/pve1/storage/local/content/" + backUp(w, 911).VolID
		w.Behind.Store(0)
		w.Call(w.Host, "PUT", backup, "protected=1")
		w.Start()
		alice := pageOf(w, "alice")
		const reassign = "disk=scsi0&target-disk=scsi5&target-vmid="
		approved := [][3]string{
			{"PUT", backup, "protected=0"},
			{"DELETE", "/storage/local", ""},
			{"DELETE", "/storage/local-lvm", ""},
			{"POST", "/nodes/pve1/qemu/911/move_disk", reassign + "100"},
			{"POST", "/nodes/pve1/qemu/100/move_disk", reassign + "911"},
		}
		for _, c := range approved {
			w.Sign(alice.asks(c[0], c[1], c[2]))
		}
		w.Remove(911)
		for _, c := range approved {
			alice.wantRefused(c[0], c[1], c[2], "target is in the recycle bin")
		}
		alice.wantRefused("PUT", "/nodes/pve1/qemu/105/config", "delete=protection", "writ itself runs in")
		alice.wantRefused("POST", "/nodes/pve1/qemu/100/move_disk", reassign+"105", "writ itself runs in")
		alice.wantRefused("POST", "/nodes/pve1/status", "command=reboot", "writ itself runs in")
		// People have attached its disk to another guest, to rescue files.
		disk, _, _ := strings.Cut(configValue(w, 911, "scsi0"), ",")
		w.Sim.EditGuest(100, map[string]string{"scsi3": disk})
		alice.wantRefused("POST", "/nodes/pve1/qemu/100/move_disk", "disk=scsi3&target-disk=scsi5&target-vmid=105", "belongs to guest 911")
		// A keep bars the approvals from before it.
		w.Keep(911)
		w.Until("the keep", func() bool { return configValue(w, 911, "protection") == "" })
		if a := alice.call("PUT", backup, "protected=0"); a.Success != 0 {
			t.Errorf("after the keep: got %s", a.Body)
		}
		alice.wantRefused("DELETE", "/storage/local-lvm", "", "target was kept after this was requested")
		alice.asks("DELETE", "/storage/local-lvm", "")
		w.WantSound()
	})
}

func TestPruningBecomesBackupDeletes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		old, older, newest, others := backUp(w, 911), backUp(w, 911), backUp(w, 911), backUp(w, 100)
		w.Behind.Store(0)
		w.Start()
		alice := pageOf(w, "alice")
		const prune = "/nodes/pve1/storage/local/prunebackups"
		a := alice.call("DELETE", prune+"?prune-backups=keep-last%3D1&type=qemu&vmid=911", "")
		if !strings.Contains(a.Text(), ":prunebackups:local:") {
			t.Fatalf("got %s", a.Body)
		}
		w.Until("two requests", func() bool { return len(w.Requests()) == 2 })
		if countSent(w, "DELETE", prune) != 0 || !hasVolume(w, old.VolID) ||
			!strings.Contains(string(alice.call("GET", "/nodes/pve1/tasks/"+a.Text()+"/log", "").Data), old.VolID) {
			t.Fatal("it was pruned without approval, or the log doesn't name the backups")
		}
		for _, r := range w.Requests() {
			w.Sign(r)
		}
		w.Until("the end of the task", func() bool { return alice.row(a.Text())["status"] == "OK" })
		if hasVolume(w, old.VolID) || hasVolume(w, older.VolID) || !hasVolume(w, newest.VolID) || !hasVolume(w, others.VolID) {
			t.Errorf("got volumes %+v", w.Sim.Volumes())
		}
		// With nothing to prune, the host gets a call that keeps everything.
		if a := alice.call("DELETE", prune+"?prune-backups=keep-last%3D1&type=qemu&vmid=911", ""); a.Success != 1 ||
			!slices.ContainsFunc(w.Calls.Take(), func(c string) bool {
				return strings.HasPrefix(c, "DELETE /api2/extjs"+prune+"?prune-backups=keep-all")
			}) {
			t.Errorf("got %s", a.Body)
		}
		w.WantSound()
	})
}

func TestNoCallLiftsAFence(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		policy, err := os.ReadFile(w.Conf.Policy.Path)
		if err == nil {
			err = os.WriteFile(w.Conf.Policy.Path, bytes.ReplaceAll(policy, []byte(", undo: 14d"), nil), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		addPastTask(w)
		w.Pace = journal.DefaultIntervals()
		w.Pace.HostRetry, w.Pace.HostRetryMax = time.Millisecond, 10*time.Millisecond
		w.Pace.Poll, w.Pace.PollMax = time.Millisecond, 10*time.Millisecond
		w.Start()
		w.AllowOwn(5, op.GuestDestroy)
		cloneGuest(w, 300)
		const guest = "/nodes/pve1/qemu/300"
		alice := pageOf(w, "alice")
		alice.call("PUT", guest+"/config", "protection=1") // which she may undo, and the fence restores
		carl := pageOf(w, "carl")
		w.Sign(carl.asks("PUT", guest+"/config", "delete=protection"))
		w.Call(w.Host, "PUT", guest+"/config", "delete=protection")

		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: guest})
		w.Call(w.Gateway, "DELETE", guest)
		w.Until("the lost request", func() bool { return countSent(w, "DELETE", guest) > 0 })
		restartService(w) // recovers the op at once
		w.Until("the fence", func() bool { return configValue(w, 300, "protection") == "1" })
		alice.at, carl.at = w.Gateway, w.Gateway
		carl.wantRefused("PUT", guest+"/config", "delete=protection", "try again")
		w.Until("the void of its op", func() bool {
			nonces, _ := status.New(w.Service.View("status")).OnGuest(t.Context(), 300, time.Time{})
			return len(nonces) > 0 && w.Service.Desk.Void(t.Context(), nonces[0], op.No{By: "alice", Reason: "needed"}).Outcome == job.Voided
		})
		for _, person := range []page{alice, carl} {
			person.wantRefused("PUT", guest+"/config", "delete=protection", "try again")
		}
		if configValue(w, 300, "protection") != "1" {
			t.Error("the fence is gone")
		}
	})
}

func TestTighterRetentionWaitsForApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.AddStorage(pvesim.Storage{
			ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup", "iso"}, PruneBackups: "keep-last=9",
		})
		backUp(w, 911)
		w.Behind.Store(0)
		const nightly = "/cluster/backup/nightly"
		w.Call(w.Host, "POST", "/cluster/backup", "id=nightly&storage=local&schedule=21:00&vmid=911&prune-backups=keep-last%3D7")
		w.Start()
		alice := pageOf(w, "alice")
		wantDone := func(path, form, shown string) {
			t.Helper()
			if a := alice.call("PUT", path, form); a.Success != 1 || !strings.Contains(alice.call("GET", path, "").Body, shown) {
				t.Errorf("PUT %s %s: got %s, want %s afterwards", path, form, a.Body, shown)
			}
		}

		// The dialog is opened again, and has the host's list in another order.
		w.Sign(alice.asks("PUT", "/storage/nas", "content=iso,backup&prune-backups=keep-last%3D2"))
		alice.wantRefused("PUT", "/storage/nas", "content=iso,backup&prune-backups=keep-last%3D2&digest=00", "checksum mismatch")
		wantDone("/storage/nas", "content=backup,iso&prune-backups=keep-last%3D2", "keep-last=2")
		alice.wantRefused("PUT", "/storage/nas", "password=hunter2&prune-backups=keep-last%3D1", "may be secret")

		const tighter = "prune-backups=keep-last%3D3"
		first := alice.asks("PUT", nightly, tighter)
		w.Sign(first)
		w.Call(w.Host, "PUT", nightly, "vmid=911,100")
		second := alice.asks("PUT", nightly, tighter)
		if second.Nonce == first.Nonce {
			t.Fatal("the approval covers a job with more guests")
		}
		w.Sign(second)
		w.Remove(911)
		alice.wantRefused("PUT", nightly, tighter, "the host could prune its backup")
		w.Keep(911)
		w.Until("the keep", func() bool { return configValue(w, 911, "protection") == "" })
		alice.wantRefused("PUT", nightly, tighter, "was kept after this was requested")
		w.Sign(alice.asks("PUT", nightly, tighter))
		wantDone(nightly, tighter, `"keep-last":"3"`)
		w.WantSound()
	})
}

func TestApprovedMigrationRestartsOnlyTheSignedContainers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		aMinuteAgo(w, func() {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 301, Name: "cache", Disks: []string{"local-lvm:1"}, Running: true})
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 302, Name: "db", Disks: []string{"local-lvm:1"}})
		})
		w.Start()
		alice := pageOf(w, "alice")
		const all, form = "/nodes/pve1/migrateall", "maxworkers=1&target=pve2&vms=301,302"
		w.Sign(alice.asks("POST", all, form))
		w.Sim.PowerGuest(302, true)
		both := alice.asks("POST", all, form)
		w.Sign(both)
		upid := alice.call("POST", all, form).Text()
		if o := endedOp(w, both.Nonce); o.Succeeded == nil || o.Running.UPID != upid {
			t.Errorf("got task %q, and the op is %s: %+v", upid, o.State, o.Failed)
		}
		w.WantSound()
	})
}
