//go:build slow || long

package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	labMachine = "/nodes/pve1/qemu/300"
	labReset   = labMachine + "/snapshot/clean/rollback"
)

var (
	labPool   = signedop.On{Pools: []string{"s01"}}
	onlyClean = signedop.Only{Snapshots: []string{"clean"}}
)

// buildLabMachine gives VMID 300 to a new machine in the pool s01, with the snapshots clean and homework.
func buildLabMachine(w *servicetest.World) {
	w.T.Helper()
	w.Sim.DestroyGuest(300)
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 300, Name: "debian", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
	sitetest.NoError(w.T, err)

	w.Sim.AddPool("s01", "")
	w.Sim.SetPool(300, "s01")
	w.Sim.AddSnapshot(300, "clean", "")
	w.Sim.AddSnapshot(300, "homework", "")
}

// rebuildLabMachine replaces a machine that the tool has read. The tool then reads the new one, too.
func rebuildLabMachine(w *servicetest.World) {
	w.T.Helper()
	for range 2 {
		buildLabMachine(w)
		w.Call(w.Gateway, "GET", labMachine+"/config")
	}
}

// allowForLabMachine adds a standing order for the pool. The function terms gets the identity of the present machine.
func allowForLabMachine(w *servicetest.World, terms func(*signedop.StandingOrder, []signedop.GuestIdentity)) {
	w.T.Helper()
	seen, err := w.Service.Host.ReadGuest(w.T.Context(), op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 300}})
	sitetest.NoError(w.T, err)
	guest, err := signedop.IdentityOf(seen)
	sitetest.NoError(w.T, err)

	now := time.Now().UTC().Truncate(time.Second)
	s := signedop.StandingOrder{
		Version: 1, Nonce: servicetest.NewNonce(), Audience: w.Service.Audience, Client: "terraform@pve!tf", On: labPool,
		Limits: []signedop.Limit{{Ops: 5}}, Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "lab",
	}
	terms(&s, []signedop.GuestIdentity{guest})

	raw, err := signedop.SealStandingOrder(s, w.Bob)
	sitetest.NoError(w.T, err)
	_, err = w.Service.StandingDesk.Add(w.T.Context(), "laptop", "", raw)
	sitetest.NoError(w.T, err)
}

// answerTo returns "OK", "waits", or why a call has failed.
func answerTo(w *servicetest.World, method, path string) string {
	w.T.Helper()
	open := len(w.Requests())
	switch a := w.Call(w.Gateway, method, path); {
	case a.Text() == "":
		return a.Status
	case len(w.Requests()) > open:
		return "waits"
	default:
		return w.Ended(a.Text())
	}
}

func TestResetCoversWhicheverGuestIsInThePool(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)
		buildLabMachine(w)
		if got := answerTo(w, "POST", labReset); got != "OK" {
			t.Errorf("without a read: got %s", got)
		}
		if got := answerTo(w, "POST", labMachine+"/snapshot/homework/rollback"); got != "waits" {
			t.Errorf("another snapshot: got %s", got)
		}

		rebuildLabMachine(w)
		if got := answerTo(w, "POST", labReset); got != "OK" {
			t.Errorf("after a rebuild: got %s", got)
		}
		w.WantSound()
	})
}

func TestResetTermsLeaveOtherCallsOnARebuiltGuestRefused(t *testing.T) {
	allowReset := func(w *servicetest.World) { w.Allow(labPool, onlyClean, 1, op.SnapshotRollback) }
	const sameRollback = "writ request 300 --class snapshot-rollback --snapshot clean"

	for name, c := range map[string]struct {
		prepare              func(w *servicetest.World)
		method, path, advice string
	}{
		"another snapshot": {allowReset, "POST", labMachine + "/snapshot/homework/rollback", "--snapshot homework"},
		"another pool": {prepare: func(w *servicetest.World) {
			allowReset(w)
			w.Sim.AddPool("staff", "")
			w.Sim.SetPool(300, "staff")
		}},
		"a missing tag": {prepare: func(w *servicetest.World) {
			w.Allow(labPool, signedop.Only{Snapshots: onlyClean.Snapshots, Tags: []string{"lab"}}, 5, op.SnapshotRollback)
		}},
		"terms with a VMID": {prepare: func(w *servicetest.World) {
			w.Allow(signedop.On{Pools: labPool.Pools, VMIDs: []string{"300"}}, onlyClean, 5, op.SnapshotRollback)
		}},
		"beyond the limit, with wider terms": {prepare: func(w *servicetest.World) {
			allowReset(w)
			answerTo(w, "POST", labReset)
			w.Allow(labPool, signedop.Only{}, 5, op.SnapshotRollback)
		}},
		"a freeze": {prepare: func(w *servicetest.World) {
			allowReset(w)
			_, err := w.Service.StandingDesk.Freeze(w.T.Context(), "bob", "strange calls")
			sitetest.NoError(w.T, err)
		}},
		"writ's own guest": {prepare: func(w *servicetest.World) {
			w.Stop()
			w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 300}}
			w.Start()
			allowReset(w)
		}},
		"a destroy": {func(w *servicetest.World) {
			allowReset(w)
			w.Allow(labPool, signedop.Only{}, 5, op.GuestDestroy)
		}, "DELETE", labMachine + "?purge=1", "writ request 300 --purge"},
		"a destroy of a listed guest": {func(w *servicetest.World) {
			allowForLabMachine(w, func(s *signedop.StandingOrder, guest []signedop.GuestIdentity) {
				s.Classes, s.Only.Own, s.Guests = []op.Class{op.GuestDestroy}, true, guest
			})
		}, "DELETE", labMachine, "writ request 300"},
		"a stop": {func(w *servicetest.World) {
			allowReset(w)
			w.Allow(labPool, signedop.Only{}, 5, op.GuestStop)
			w.Sim.PowerGuest(300, true)
		}, "POST", labMachine + "/status/stop", "writ request 300 --class guest-stop"},
	} {
		if c.method == "" {
			c.method, c.path, c.advice = "POST", labReset, sameRollback
		}
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				rebuildLabMachine(w)
				c.prepare(w)

				for range 2 { // a repeat can join the refused order
					if got := answerTo(w, c.method, c.path); !strings.HasPrefix(got, "400 ") || !strings.HasSuffix(got, c.advice) {
						t.Errorf("got %s, want a refusal that ends with %s", got, c.advice)
					}
				}
				clocktest.Pass(2 * time.Minute)
				if said := attentionText(w); !strings.Contains(said, c.advice) {
					t.Errorf("the status lacks the advice: %s", said)
				}
				w.WantSound()
			})
		})
	}
}

func attentionText(w *servicetest.World) string {
	w.T.Helper()
	resp, err := http.Get(w.Service.URL + "/v1/status")
	sitetest.NoError(w.T, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	sitetest.NoError(w.T, err)
	return string(body)
}

func TestResetSparesWaitingAndKeptGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)
		rebuildLabMachine(w)
		destroy := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 300}}}
		_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: destroy, Reason: "end of term"})
		sitetest.NoError(t, err)
		clocktest.Pass(time.Minute)

		if got := answerTo(w, "POST", labReset); !strings.HasPrefix(got, "400 ") {
			t.Errorf("while it waits: got %s", got)
		}
		w.Keep(300)
		if got := answerTo(w, "POST", labReset); !strings.HasPrefix(got, "400 ") {
			t.Errorf("after its keep: got %s", got)
		}
	})
}

// A guest on that node may use the same disk. Only a rotation accepts that.
func TestResetOnSharedStorageWaitsWhileANodeIsOff(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		w.Sim.AddPool("s01", "")
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 300, Name: "debian", Disks: []string{"nas:1"}})
		sitetest.NoError(t, err)
		w.Sim.SetPool(300, "s01")
		w.Sim.AddSnapshot(300, "clean", "")
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)

		setSecondNode(w, false)
		if got := answerTo(w, "POST", labReset); got != "waits" || !strings.Contains(w.Requests()[0].Status.Reason, "a node that is off") {
			t.Errorf("got %s, and the requests %+v", got, w.Requests())
		}
	})
}

func TestResetRunsInTheHourAfterTheNumberHasChangedHands(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)
		w.Allow(labPool, signedop.Only{}, 5, op.GuestDestroy)
		w.Sim.AddPool("s01", "")
		cloneGuest(w, 300, "pool=s01")
		if got := answerTo(w, "DELETE", labMachine); got != "OK" {
			t.Fatalf("the first destroy: got %s", got)
		}

		cloneGuest(w, 300, "pool=s01")
		w.Sim.AddSnapshot(300, "clean", "")
		if reset, destroy := answerTo(w, "POST", labReset), answerTo(w, "DELETE", labMachine); reset != "OK" || destroy != "waits" {
			t.Errorf("the reset: %s; the destroy: %s", reset, destroy)
		}
	})
}

func TestReasonNamesAKeepThatOnlyAnOrderForOtherClassesLifts(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)
		buildLabMachine(w)
		w.Remove(300)
		w.Keep(300)
		allowForLabMachine(w, func(s *signedop.StandingOrder, guest []signedop.GuestIdentity) {
			s.Classes, s.Kept, s.SignedAt = []op.Class{op.SnapshotDelete}, guest, soon().Truncate(time.Second)
		})

		if got := answerTo(w, "POST", labReset); got != "waits" {
			t.Fatalf("got %s", got)
		}
		if why := w.Requests()[0].Status.Reason; !strings.Contains(why, "was kept by bob") || strings.Contains(why, "classes") {
			t.Errorf("approvers read: %s", why)
		}
	})
}

func TestResetIsBoundToTheGuestThatItFound(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(labPool, onlyClean, 5, op.SnapshotRollback)
		rebuildLabMachine(w)
		outage, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/pools", Status: 596, Times: -1})
		sitetest.NoError(t, err)
		upid := w.Call(w.Gateway, "POST", labReset).Text()

		buildLabMachine(w)
		outage.Remove()
		if exit := w.Ended(upid); !strings.Contains(exit, "replaced") {
			t.Errorf("the delayed call ends with %q", exit)
		}
	})
}

func TestLogSaysThatACoveredCallNeedsARead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		buildLabMachine(w)
		w.Sim.AddSnapshot(911, "clean", "")
		w.Allow(labPool, signedop.Only{}, 5, op.SnapshotRollback)

		uncovered := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/snapshot/clean/rollback").Text()
		if log := taskLog(w, uncovered); strings.Contains(log, "read the guest") {
			t.Errorf("a read doesn't help outside the pool, but the log is %s", log)
		}
		upid := w.Call(w.Gateway, "POST", labReset).Text()
		if log := taskLog(w, upid); !strings.Contains(log, "stop this task, read the guest") {
			t.Errorf("got the log %s", log)
		}

		w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid)
		w.Call(w.Gateway, "GET", labMachine+"/config")
		if got := answerTo(w, "POST", labReset); got != "OK" {
			t.Errorf("after following the log: got %s", got)
		}
	})
}

func TestLogSaysThatARemovalNeededARead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.AllowRemovals("terraform@pve!tf", "1h")
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911").Text()
		w.Ended(upid)

		if log := taskLog(w, upid); !strings.Contains(log, "has read the guest") {
			t.Errorf("got the log %s", log)
		}
	})
}
