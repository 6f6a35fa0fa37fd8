//go:build slow || long

package commands_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

var carol = request.Caller{Name: "carol", Voids: true, ReadsAll: true}

// ask makes a request for guest 105.
func ask(w *servicetest.World, by string, class op.Class, params op.Params) request.Request {
	w.T.Helper()
	spec := sitetest.Destroy105()
	spec.Intent.Class, spec.Intent.Params = class, params
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: by}, spec)
	sitetest.NoError(w.T, err)
	clocktest.Pass(time.Second)
	return r
}

func askDestroy(w *servicetest.World, by string) request.Request {
	return ask(w, by, op.GuestDestroy, op.Params{})
}

func decline(w *servicetest.World, by request.Caller, n op.Nonce, reason string) {
	w.T.Helper()
	_, err := w.Service.Desk.Withdraw(w.T.Context(), by, n, reason)
	sitetest.NoError(w.T, err)
	clocktest.Pass(time.Second)
}

func wantLastNo(w *servicetest.World, by request.Caller, r request.Request, reason string) {
	w.T.Helper()
	all, err := w.Service.Desk.Objections(w.T.Context(), by, r)
	var no *request.No
	if len(all) > 0 {
		no = all[0]
	}
	if err != nil || (no == nil) != (reason == "") || (no != nil && no.Reason != reason) {
		w.T.Errorf("%s reads %+v, %v; want %q", by.Name, no, err, reason)
	}
}

// wantExceptions checks the report's exceptions of a kind against one pattern each.
func wantExceptions(w *servicetest.World, kind period.Kind, patterns ...string) *period.Report {
	w.T.Helper()
	r := reportOf(w)
	got := slices.DeleteFunc(r.Exceptions, func(x period.Exception) bool { return x.Kind != kind })
	matches := func(x period.Exception, pattern string) bool { return regexp.MustCompile(pattern).MatchString(x.Text) }
	if !slices.EqualFunc(got, patterns, matches) || len(r.Operations) == 0 {
		w.T.Errorf("got %+v for %d operations, want %q", got, len(r.Operations), patterns)
	}
	return r
}

func TestApproversReadTheLastDecline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(105, "old", "")
		decline(w, carol, askDestroy(w, "alice").Nonce, "not today")
		decline(w, carol, askDestroy(w, "alice").Nonce, "legal hold")
		decline(w, request.Caller{Name: "alice"}, askDestroy(w, "alice").Nonce, "my mistake")
		again := askDestroy(w, "dave")
		run(w, "requests show "+string(again.Nonce), 0, "WARNING: carol declined this on 20")
		other := ask(w, "alice", op.SnapshotDelete, op.Params{Snapshot: "old"})
		run(w, fmt.Sprintf("approve %s %s --yes --pae %s/batch", string(other.Nonce), string(again.Nonce), t.TempDir()), 0, "legal hold")
		wantLastNo(w, request.Caller{Name: "alice"}, again, "legal hold")
		wantLastNo(w, request.Caller{Name: "dave"}, again, "")
		wantLastNo(w, carol, other, "")

		backup, err := w.Sim.AddBackup(105, "local")
		sitetest.NoError(t, err)
		prune := request.Spec{Intent: op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: backup.VolID}}, Reason: "old"}
		for _, want := range []string{"", "evidence"} {
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, prune)
			sitetest.NoError(t, err)
			wantLastNo(w, carol, r, want)
			decline(w, carol, r.Nonce, "evidence")
		}

		w.Sign(again)
		clocktest.Pass(time.Minute)
		wantExceptions(w, period.Overruled, "carol declined.*legal hold.*bob approved", "carol declined.*not today.*bob approved")
		_, err = w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 105, Name: "web-3", Disks: []string{"local-lvm:1"}})
		sitetest.NoError(t, err)
		wantLastNo(w, carol, askDestroy(w, "alice"), "")
	})
}

func TestApproversAndAuditorsReadAKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		later := sitetest.Destroy105()
		later.In = time.Hour
		for _, name := range []string{"alice", "bob", "carol"} { // the requester, the later approver, and a third person
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, later)
			sitetest.NoError(t, err)
			w.Sign(r)
			decline(w, request.Caller{Name: name, Voids: true}, r.Nonce, name+" needs it")
		}
		again := askDestroy(w, "dave")
		run(w, "requests show "+string(again.Nonce), 0, "WARNING: carol kept this guest on 20")
		wantLastNo(w, request.Caller{Name: "alice"}, again, "carol needs it")
		wantLastNo(w, request.Caller{Name: "dave"}, again, "")
		w.Sign(again)
		clocktest.Pass(time.Minute)
		wantExceptions(w, period.Overruled, "carol kept.*carol needs it")
	})
}

func TestKeepThatIsNoObjectionHidesNoDecline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		decline(w, carol, askDestroy(w, "alice").Nonce, "legal hold")
		decline(w, request.Caller{Name: "alice"}, askDestroy(w, "alice").Nonce, "my mistake")
		wantLastNo(w, carol, askDestroy(w, "alice"), "legal hold")
		w.Sim.PowerGuest(105, true)
		clocktest.Pass(5 * time.Minute)
		w.Sim.PowerGuest(105, false)
		wantLastNo(w, carol, askDestroy(w, "alice"), "legal hold")
	})
}

func TestApproversDoNotReadTheKeepOfAnEarlierContainer(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		spec := sitetest.Destroy105()
		spec.Intent.Target.Guest = &op.Guest{Type: op.LXC, VMID: 300}
		for _, mac := range []string{"BC:24:11:00:00:01", "BC:24:11:00:00:02"} {
			net := map[string]string{"net0": "name=eth0,bridge=vmbr0,hwaddr=" + mac}
			_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 300, Name: "ci", Disks: []string{"local-lvm:1"}, Config: net})
			sitetest.NoError(t, err)
			for _, want := range []string{"", "legal hold"} {
				r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
				sitetest.NoError(t, err)
				clocktest.Pass(time.Second)
				wantLastNo(w, carol, r, want)
				decline(w, carol, r.Nonce, "legal hold")
			}
			w.Call(w.Host, "DELETE", "/nodes/pve1/lxc/300")
			clocktest.Pass(5 * time.Minute)
		}
	})
}

func TestApproversAreWarnedOfAnUnreadableDecline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		first := askDestroy(w, "alice").Nonce
		decline(w, carol, first, "legal hold")
		again := string(askDestroy(w, "alice").Nonce)
		stream := eventstore.StreamID(request.Stream(first))
		head, err := w.Service.Store.Head(t.Context(), stream)
		sitetest.NoError(t, err)
		junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "RequestTeleported", Data: []byte("{}"), Metadata: []byte("{}")}
		_, err = w.Service.Store.Append(t.Context(), stream, eventstore.At(head.Revision), junk)
		sitetest.NoError(t, err)
		run(w, "requests show --json "+again, 0, `"last_no_unknown":true`)
		run(w, "requests show "+again, 0, "WARNING: people may have declined this before")
	})
}

func TestNoToABackupOutlastsItsGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		backup, err := w.Sim.AddBackup(105, "local")
		sitetest.NoError(t, err)
		prune := func() request.Request {
			in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: backup.VolID}}
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: in, Reason: "old"})
			sitetest.NoError(t, err)
			return r
		}
		decline(w, carol, prune().Nonce, "evidence")
		w.Sign(askDestroy(w, "alice"))
		clocktest.Pass(time.Minute)
		w.Sign(prune())
		clocktest.Pass(time.Minute)
		wantExceptions(w, period.Overruled, "carol declined.*evidence")
	})
}

func TestApproversAndAuditorsReadADeclinedCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(105, "old", "")
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		w.Sim.EditStorage("local-lvm", func(s *pvesim.Storage) { s.Offline = true })
		w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/105/snapshot/old/rollback")
		if r, err := w.Service.Desk.Keep(t.Context(), carol, op.Guest{Type: op.QEMU, VMID: 105}, "legal hold"); err != nil || r.Document != nil {
			t.Fatalf("got %+v, %v; want a call without a request", r, err)
		}
		w.Sim.EditStorage("local-lvm", func(s *pvesim.Storage) { s.Offline = false })
		again := ask(w, "alice", op.SnapshotRollback, op.Params{Snapshot: "old"})
		wantLastNo(w, carol, again, "legal hold")
		wantLastNo(w, request.Caller{Name: "alice"}, again, "")
		w.Sign(again)
		clocktest.Pass(time.Minute)
		wantExceptions(w, period.Overruled, "carol declined.*legal hold")
	})
}

func TestStandingOrderOverrulesTheLaterNoOfItsSigner(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"105"}}, signedop.Only{}, 5, op.GuestDestroy)
		decline(w, request.Caller{Name: "bob", Voids: true}, askDestroy(w, "alice").Nonce, "legal hold")
		w.Remove(105)
		wantExceptions(w, period.Overruled, "bob declined.*under bob's standing order")
	})
}

func TestNewRuleIsOneExceptionForEachStandingOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		loose, err := os.ReadFile(w.Conf.Policy.Path)
		sitetest.NoError(t, err)
		sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, []byte(strings.ReplaceAll(string(loose), "100-9999", "200-299")), 0o600))
		w.Start()
		sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, loose, 0o600))
		w.Stop()
		w.Start()
		w.Allow(signedop.On{VMIDs: []string{"100-999"}}, signedop.Only{}, 5, op.GuestDestroy)
		w.Remove(105)
		w.Remove(911)
		if rows := wantExceptions(w, period.NewRule, "Policy 1").Operations; !slices.Contains(rows[1].Exceptions, period.NewRule) {
			t.Errorf("the second operation only has %v", rows[1].Exceptions)
		}
	})
}

func TestReadersGiveNoAdviceThatCannotHelp(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(105, "old", "")
		w.Allow(signedop.On{VMIDs: []string{"100-199"}}, signedop.Only{}, 1, op.GuestDestroy)
		rollback := ask(w, "alice", op.SnapshotRollback, op.Params{Snapshot: "old"})
		run(w, "status "+string(rollback.Nonce), 3, "Approve it")
		w.Remove(105)
		clocktest.Pass(time.Second)
		run(w, "status "+string(rollback.Nonce), 3, "Decline it, or let it expire")
		run(w, "status --json", 1, `"to_approve":[]`)

		for vmid, cause := range map[int]string{100: "the next one is possible", 911: "not in the scope"} {
			w.Call(w.Gateway, "GET", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid))
			w.Call(w.Gateway, "DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid))
			clocktest.Pass(time.Second)
			run(w, fmt.Sprint("requests --json --guest ", vmid), 0, cause)
		}
	})
}

func TestUnknownNamePointsToNamelessDestroys(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Watched()
		w.Stop()
		clocktest.Pass(time.Hour)
		w.Call(w.Host, "DELETE", "/nodes/pve1/qemu/105")
		clocktest.Pass(time.Hour)
		w.Start()
		clocktest.Pass(2 * time.Minute)
		const destroy = "qemu 105 (node pve1) was destroyed outside writ"
		run(w, "audit why web-3", 1, destroy)
		run(w, "audit why web-3 --verify", 1, destroy)

		out := t.TempDir()
		run(w, "audit report --out "+out, 0, "")
		page, err := os.ReadFile(out + "/" + period.PageFile)
		if err != nil || !regexp.MustCompile("No record for 2 hours.*"+regexp.QuoteMeta(destroy)).Match(page) {
			t.Errorf("the list of starts lacks the gap or its destroy: %v", err)
		}
	})
}

func TestStoryDoesNotGuessWhereAKeptGuestWasStarted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		askDestroy(w, "alice")
		w.Call(w.Host, "POST", "/nodes/pve1/qemu/105/status/start")
		clocktest.Pass(5 * time.Minute)
		story := get[ops.Stories](w, "/v1/stories?guest=105").Guests[0]
		if story.Fate != audit.FateKept || strings.Contains(fmt.Sprint(story.Entries), "on the host") {
			t.Errorf("got %+v, want a keep that doesn't say where the start came from", story)
		}
	})
}

func TestIdleViewsReportNoLag(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		clocktest.Pass(time.Minute)
		w.Sign(askDestroy(w, "alice"))
		clocktest.Pass(10 * time.Second)
		resp, err := http.Get(w.Service.URL + "/metrics")
		sitetest.NoError(t, err)
		defer resp.Body.Close()
		all, _ := io.ReadAll(resp.Body)
		lags := regexp.MustCompile(`writ_view_lag_seconds\{.*`).FindAllString(string(all), -1)
		if len(lags) == 0 || slices.ContainsFunc(lags, func(line string) bool { return !strings.HasSuffix(line, " 0") }) {
			t.Errorf("got %q", lags)
		}
	})
}

func TestAllIsNotWellUntilRecoveryHasLooked(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		inject := func(f cluster.Fault) {
			_, err := w.Sim.Inject(f)
			sitetest.NoError(t, err)
		}
		inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: 105, Delay: time.Hour})
		w.Sign(askDestroy(w, "alice"))
		clocktest.Pass(time.Second)
		_ = w.Service.Stop(servicetest.AlreadyCanceled())
		inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Path: "/nodes/*/tasks/*/status", Delay: 8 * time.Second})
		w.Start()
		run(w, "status", 1, "still checking 1 interrupted operation")
		clocktest.Pass(10 * time.Second)
		run(w, "status", 0, "All is well. 1 operation is running")
		_ = w.Service.Stop(servicetest.AlreadyCanceled())
	})
}
