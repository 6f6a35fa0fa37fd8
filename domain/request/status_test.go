package request_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/text"
)

// A statusStory records the status of orders while things happen to them.
type statusStory struct {
	*world
	began time.Time
	table *strings.Builder
}

// status returns the status of an order. The request and a reader of the bare ledger must agree with it.
func (w *world) status(n op.Nonce) request.Status {
	w.t.Helper()
	s, err := w.desk.Status(w.t.Context(), desk, n)
	if err != nil {
		w.t.Fatal(err)
	}
	if r, err := w.desk.Get(w.t.Context(), desk, n); err == nil && r.Status.Version() != s.Version() {
		w.t.Errorf("the request has %+v, the order %+v", r.Status, s)
	}
	in, err := request.Loader{Store: w.memory}.Load(w.t.Context(), n)
	if bare := request.StatusOf(in, nil, time.Time{}); err != nil || bare.Word() != s.Word() {
		w.t.Errorf("the bare ledger says %s (%v), the service %s", bare.Word(), err, s.Word())
	}
	return s
}

func (s statusStory) row(after string, r request.Request) {
	s.t.Helper()
	synctest.Wait()
	s.print(after, s.status(r.Nonce))
}

func (s statusStory) print(after string, st request.Status) {
	words := []string{st.Word()}
	add := func(has bool, parts ...any) {
		if has {
			words = append(words, fmt.Sprint(parts...))
		}
	}
	add(st.WaitsFor != "", "for ", st.WaitsFor)
	add(st.WillRun, "will run")
	add(st.Blocked, "blocked")
	add(st.Backup != "", "demands ", st.Backup)
	add(!st.RunsAt.IsZero(), "hour ", int(st.RunsAt.Sub(s.began).Round(time.Hour).Hours()))
	add(len(st.ApprovedBy) > 0, "signed ", st.ApprovedBy)
	add(st.StandingOrder != "", "standing order")
	add(st.EndedBy != "", "by ", st.EndedBy)
	add(st.Effect != "", "effect ", st.Effect)
	add(st.Guest != "", "guest ", st.Guest)
	add(st.ToRetry != "", "to retry: ", st.ToRetry)
	add(st.Damage != nil, "damaged")
	add(st.Why != "", strconv.Quote(text.Shorten(st.Why, 60)))
	fmt.Fprintf(s.table, "  %-28s %s\n", after, strings.Join(words, ", "))
}

// preview records what a change of the role would do to the only waiting order.
func (s statusStory) preview(name string, change func(*gate.Role)) {
	s.t.Helper()
	doc, role := s.policy, s.policy.Roles["operator"]
	role.Allow = slices.Clone(role.Allow)
	change(&role)
	doc.Roles = map[string]gate.Role{"operator": role}
	p, err := gate.Compile(doc, 9)
	if err != nil {
		s.t.Fatal(err)
	}
	all, err := s.desk.Preview(s.t.Context(), p)
	if err != nil || len(all) != 1 {
		s.t.Fatalf("got %+v, %v", all, err)
	}
	s.print("if "+name, all[0].After)
}

func narrowScope(r *gate.Role) { r.Allow[0].On.VMIDs = []string{"200-299"} }

func demand(b gate.Backup) func(*gate.Role) { return func(r *gate.Role) { r.Allow[0].Backup = b } }

func TestStatusTable(t *testing.T) {
	in := func(build func(*testing.T) *world) func(*testing.T, func(*testing.T, *world)) {
		return func(t *testing.T, do func(*testing.T, *world)) {
			synctest.Test(t, func(t *testing.T) { do(t, build(t)) })
		}
	}
	var table strings.Builder
	for _, c := range []struct {
		name  string
		world func(*testing.T, func(*testing.T, *world))
		play  func(statusStory)
	}{
		{"a request", in(newWorld), func(s statusStory) {
			r := s.request()
			s.row("made", r)
			s.row("one approval", s.approveAs("alice", r))
			s.preview("the quorum is lower", func(r *gate.Role) { r.Quorum = 1 })
			s.preview("the scope is narrower", narrowScope)
			s.preview("the class is gone", func(r *gate.Role) { r.Allow[0].Classes = []op.Class{op.GuestStop} })
			s.preview("lifetimes are shorter", func(r *gate.Role) { r.MaxLifetime = "1h" })
			s.preview("there is a recycle bin", func(r *gate.Role) { r.Allow[0].Undo = "2d" })
			s.approveAs("bob", r)
			s.reconcileUntilIdle()
			s.row("two approvals", r)
		}},
		{"requests that never run", in(newWorld), func(s statusStory) {
			declined, refused, ignored := s.request(), s.request(), s.request()
			s.withdrawToKeep(declined.Nonce)
			s.row("declined", declined)
			s.host.SetUnreachable(errors.New("connection refused"))
			s.approveBoth(refused)
			narrowScope(new(s.policy.Roles["operator"]))
			s.enforce(s.service)
			s.host.SetUnreachable(nil)
			s.reconcileUntilIdle()
			s.row("approved out of scope", refused)
			s.passHours(3)
			s.row("ignored", ignored)
		}},
		{"a running guest", in(newStopWorld), func(s statusStory) {
			s.row("only the destroy approved", s.approveBoth(s.make(agent, destroyRunning())))
		}},
		{"the recycle bin", inBinWorld, func(s statusStory) {
			r := s.request()
			s.row("made", r)
			s.row("approved", s.approveBoth(r))
			s.preview("the undo is shorter", func(r *gate.Role) { r.Allow[0].Undo = "1d" })
			s.preview("the undo is longer", func(r *gate.Role) { r.Allow[0].Undo = "60h" })
			s.preview("the undo is much longer", func(r *gate.Role) { r.Allow[0].Undo = "30d" })
			s.preview("alice loses the role", func(r *gate.Role) { r.Holders = []string{"bob", "carol"} })
			s.preview("the scope is narrower", narrowScope)
			s.passHours(51)
			s.row("its day", r)
		}},
		{"a demanded backup", in(func(t *testing.T) *world { return newBackupWorld(t, gate.BackupExists) }), func(s statusStory) {
			r := s.recycle()
			s.row("approved", r)
			s.preview("none is demanded", demand(gate.BackupNone))
			s.passHours(3)
			s.backUp(false)
			s.passHours(24)
			s.row("backed up", r)
			s.preview("it must be verified", demand(gate.BackupVerified))
			s.passHours(24)
			s.row("its day", r)
		}},
		{"a backup that was demanded later", inBinWorld, func(s statusStory) {
			r := s.recycle()
			demand(gate.BackupExists)(new(s.policy.Roles["operator"]))
			s.enforce(s.service)
			s.passHours(51)
			s.row("its day", r)
			s.preview("none is demanded", demand(gate.BackupNone))
			demand(gate.BackupNone)(new(s.policy.Roles["operator"]))
			s.enforce(s.service)
			s.reconcileUntilIdle()
			if s.row("no longer demanded", r); s.inBin().NoBackup {
				s.t.Error("the recycle bin still says that the guest needs a backup")
			}
		}},
		{"a locked guest", inBinWorld, func(s statusStory) {
			r := s.recycle()
			s.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
			s.passHours(51)
			s.row("its day", r)
			s.host.Change(105, func(g *op.Observed) { g.Lock = "" })
			s.passHours(6)
			s.row("unlocked", r)
		}},
		{"a key that expires before the day", inBinWorld, func(s statusStory) {
			s.policy.People["bob"].Keys[0].NotAfter = s.began.Add(aDay).UTC().Format(time.RFC3339)
			s.enforce(s.service)
			s.row("approved", s.recycle())
		}},
		{"an agent's requests", inBinWorld, func(s statusStory) {
			ai := request.Caller{Name: agent.Name, Agent: true}
			declined, ignored := s.make(ai, destroy(105)), s.make(ai, destroy(106))
			s.row("made", declined)
			s.withdrawToKeep(declined.Nonce)
			s.row("declined", declined)
			s.passHours(27)
			s.row("ignored", ignored)
		}},
		{"a guest that changes", inBinWorld, func(s statusStory) {
			r := s.recycle()
			s.host.Change(105, func(g *op.Observed) { g.Name = "shop" })
			s.passHours(27)
			s.row("renamed", r)
			again := s.request()
			s.row("requested again", r)
			s.startAndStop()
			s.passHours(27)
			s.row("started: first request", r)
			s.row("started: second request", again)
		}},
		{"a guest that is destroyed on the host", inBinWorld, func(s statusStory) {
			r := s.recycle()
			s.host.Change(105, func(g *op.Observed) { g.Found = false })
			s.passHours(27)
			s.row("noticed", r)
		}},
		{"a keep of a guest that is gone", inBinWorld, func(s statusStory) {
			r := s.recycle()
			s.host.Change(105, func(g *op.Observed) { g.Found = false })
			_, _ = s.desk.Keep(s.t.Context(), desk, guest105, "we need it") // it says that the guest is gone
			s.row("too late", r)
		}},
		{"a half-done destroy", inBinWorld, func(s statusStory) {
			r := s.recycle()
			s.destroyFails(op.EffectPartial, false)
			s.passHours(51)
			s.row("its day", r)
			again := s.request()
			s.row("a second request", again)
			s.keepGuest()
			s.row("kept: first request", r)
			s.row("kept: second request", again)
		}},
		{"a standing order", inUndoWorld, func(s statusStory) {
			s.addOrder()
			r := s.remove(105)
			s.row("removed", r)
			s.preview("the scope is narrower", narrowScope)
			s.preview("alice loses the role", func(r *gate.Role) { r.Holders = []string{"bob", "carol"} })
			unfreeze := s.freeze(true)
			s.row("frozen", r)
			unfreeze()
			s.passHours(15)
			s.row("its day", r)
		}},
	} {
		fmt.Fprintln(&table, c.name)
		c.world(t, func(_ *testing.T, w *world) { c.play(statusStory{w, time.Now(), &table}) })
	}
	golden.Compare(t, "testdata/statuses.txt", table.String())
}

func TestKeepNamesWhatAHalfDoneDestroyMayHaveLost(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Do(func(h *hosttest.Host) {
			h.Losses.TakesAway = append(h.Losses.TakesAway, op.PlanItem{Kind: op.PlanSnapshot, Name: "before-upgrade"})
		})
		w.recycle()
		w.destroyFails(op.EffectPartial, false)
		w.passHours(51)
		r, err := w.desk.Keep(t.Context(), desk, op.Guest{Type: op.QEMU, VMID: 105}, "we need it")
		if err != nil {
			t.Fatal(err)
		}
		for _, lost := range []string{"vm-105-disk-0", "before-upgrade"} {
			if !strings.Contains(r.Wait.Why, lost) {
				t.Errorf("%q doesn't name %s", r.Wait.Why, lost)
			}
		}
	})
}

func TestStatusOutlastsLaterWaitsOfTheVMID(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		var ended []request.Status
		for i := range 15 {
			var wait []request.Request
			for range 1 + i%3 {
				wait = append(wait, w.request())
			}
			w.keepGuest()
			w.reconcileUntilIdle()
			for _, r := range wait {
				ended = append(ended, w.status(r.Nonce))
			}
		}
		for i, then := range ended {
			if now := w.status(then.Nonce); now.Guest != bin.StateKept || !reflect.DeepEqual(now, then) {
				t.Errorf("order %d: got %+v, want %+v", i, now, then)
			}
		}
	})
}

func TestStatusHidesOrdersOfOtherCallers(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		n := w.request().Nonce
		if _, err := w.desk.Status(t.Context(), agent, n); err != nil {
			t.Error(err)
		}
		if _, err := w.desk.Status(t.Context(), bot, n); !errors.Is(err, request.ErrNotFound) {
			t.Errorf("got %v", err)
		}
	})
}

func TestFailedFileSaysHowToRetryUntilItIsDeclined(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		w.destroyFails(op.EffectNone, false)
		n := w.run(w.signFile(destroy(105).Intent, 0)).Nonce
		if s := w.status(n); !strings.Contains(s.ToRetry, "submit the same file") {
			t.Errorf("after the failure: got %+v", s)
		}

		w.engine.Void(t.Context(), n, op.No{By: "desk", Reason: "we need it"})
		if s := w.status(n); s.ToRetry != "" {
			t.Errorf("after the void: got %q", s.ToRetry)
		}
	})
}
