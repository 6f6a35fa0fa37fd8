//go:build slow || long

package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// newPruneWorld returns a world in which guest 200 has some old backups on tank, and a new one.
func newPruneWorld(t *testing.T, old int, perRead time.Duration) *servicetest.World {
	t.Helper()
	w := newBackupServerWorld(t, "")
	setServer(w, storage.BackupServer{PerRead: perRead})

	addSavedMachine(w, 200, "local-lvm")
	addBackups(w, 200, "tank", old)
	return w
}

func setServer(w *servicetest.World, condition storage.BackupServer) {
	w.Sim.EditStorage("tank", func(s *pvesim.Storage) { s.BackupServer = condition })
}

func allowPrunes(w *servicetest.World, limit int) {
	w.Allow(signedop.On{VMIDs: []string{"200"}, Storages: []string{"tank", "local"}}, signedop.Only{}, limit, op.BackupDelete)
}

// pruneToOne keeps the newest backup of guest 200. It doesn't follow the task.
func pruneToOne(w *servicetest.World, store string) (upid string) {
	w.T.Helper()
	path := "/api2/json/nodes/pve1/storage/" + store + "/prunebackups?vmid=200&prune-backups=keep-last%3D1"
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodDelete, w.Gateway+path, nil)
	sitetest.NoError(w.T, err)
	r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")

	answer := w.Send(r)
	if answer.Text() == "" {
		w.T.Fatalf("got %+v, want a task", answer)
	}
	return answer.Text()
}

func oldBackups(w *servicetest.World, store string) int {
	isOther := func(v pvesim.Volume) bool { return !strings.HasPrefix(v.VolID, store+":backup/") }
	return len(slices.DeleteFunc(w.Sim.Volumes(), isOther)) - 1
}

func countCalls(calls []string, part string) int {
	return len(slices.DeleteFunc(slices.Clone(calls), func(call string) bool { return !strings.Contains(call, part) }))
}

// passUntil lets up to an hour pass.
func passUntil(done func() bool) {
	for began := time.Now(); !done() && time.Since(began) < time.Hour; {
		clocktest.Pass(10 * time.Second)
	}
}

func TestStandingPruneFinishesWithoutBeingFollowed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 100, 4*time.Second)
		allowPrunes(w, 100)

		began := time.Now()
		upid := pruneToOne(w, "tank")
		passUntil(func() bool { return oldBackups(w, "tank") == 0 })
		if took := time.Since(began); took < client.CallTimeout {
			t.Errorf("the prune took %s, so it doesn't test the limit of a call", took)
		}

		clocktest.Pass(time.Minute)
		if left, exit := oldBackups(w, "tank"), w.Task(upid); left != 0 || exit != "OK" {
			t.Errorf("got %d backups left and the task %q, want none and OK", left, exit)
		}
		wantNoFailedOrUnknownOp(w)
		w.WantSound()
	})
}

// The outage comes when the last deletions have waited for longer than a call is retried without a poll.
func TestPruneGetsAllRequestsDespiteLateOutage(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const backups = 50
		w := newPruneWorld(t, backups, 6*time.Second)
		made := func() int { return countEvents(w, request.TypeMade) }

		pruneToOne(w, "tank")
		clocktest.Pass(3 * time.Minute)
		if made() > backups-5 {
			t.Fatalf("got %d requests before the outage, want that more are left", made())
		}

		w.Sim.EditStorage("tank", func(s *pvesim.Storage) { s.Offline = true })
		clocktest.Pass(time.Minute)
		w.Sim.EditStorage("tank", func(s *pvesim.Storage) { s.Offline = false })

		passUntil(func() bool { return made() == backups })
		if made() != backups {
			t.Errorf("got %d requests, want %d", made(), backups)
		}
	})
}

func TestSlowPruneHoldsUpNoOtherStorageOrClient(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 40, 4*time.Second)
		addBackups(w, 200, "local", 11)
		other := addSavedMachine(w, 201, "local-lvm")
		_, err := w.Sim.AddToken("terraform@pve!ci", pvesim.Token{Secret: "secret"})
		sitetest.NoError(t, err)
		allowPrunes(w, 100)
		slow := pruneToOne(w, "tank")

		pruneToOne(w, "local")
		clocktest.Pass(15 * time.Second)
		if left := oldBackups(w, "local"); left != 0 {
			t.Errorf("got %d backups left on the quick storage, want none", left)
		}

		w.CallAs("terraform@pve!ci", w.Gateway, "DELETE", "/nodes/pve1/storage/tank/content/"+other.archive)
		clocktest.Pass(2 * time.Minute)
		if open, exit := len(w.Requests()), w.Task(slow); open != 1 || exit != "running" {
			t.Errorf("got %d requests and the prune %q, want the other client's request during the prune", open, exit)
		}
	})
}

func TestPruneAsksPeopleBeyondLimitOfStandingOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 25, time.Second)
		allowPrunes(w, 10)

		pruneToOne(w, "tank")
		clocktest.Pass(5 * time.Minute)
		if left, open := oldBackups(w, "tank"), len(w.Requests()); left != 15 || open != 15 {
			t.Errorf("got %d backups left and %d requests, want 15 each", left, open)
		}
		w.WantSound()
	})
}

func TestNoInTheMiddleStopsRestOfPrune(t *testing.T) {
	for name, sayNo := range map[string]func(w *servicetest.World, upid string) error{
		"void": func(w *servicetest.World, _ string) error {
			all, _, err := w.Service.StandingDesk.List(w.T.Context())
			if err == nil {
				_, err = w.Service.StandingDesk.Void(w.T.Context(), "anna", all[0].Order.Nonce, "too many")
			}
			return err
		},
		"freeze": func(w *servicetest.World, _ string) error {
			_, err := w.Service.StandingDesk.Freeze(w.T.Context(), "anna", "too many")
			return err
		},
		"stop of the task": func(w *servicetest.World, upid string) error {
			w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid) // which is too late for some
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newPruneWorld(t, 30, time.Second)
				allowPrunes(w, 100)
				upid := pruneToOne(w, "tank")
				passUntil(func() bool { return oldBackups(w, "tank") <= 22 })

				sitetest.NoError(t, sayNo(w, upid))
				sent := countEvents(w, op.TypeLaunching)
				clocktest.Pass(5 * time.Minute)

				if left := oldBackups(w, "tank"); left != 30-sent || left < 10 {
					t.Errorf("got %d backups left, want all but the %d whose deletion was announced", left, sent)
				}
				w.WantSound()
			})
		})
	}
}

func TestDeletionThatAwaitsItsTurnIsNotOverdue(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 30, 4*time.Second)
		allowPrunes(w, 100)
		upid := pruneToOne(w, "tank")
		clocktest.Pass(2 * time.Minute)

		statuses := statusesOfCalls(w)
		queued := func(s request.Status) bool { return s.WaitsFor == request.NeedQueue && s.ExpiresAt.IsZero() }
		overdue := func(s request.Status) bool { return s.IsOverdue(time.Now()) }
		if !slices.ContainsFunc(statuses, queued) || slices.ContainsFunc(statuses, overdue) {
			t.Errorf("got %+v, want queued deletions, and none overdue", statuses)
		}
		wantMentioned(t, taskLog(w, upid), "waiting for its turn on the storage")
	})
}

// A deletion that has failed once goes to the back of the queue, so no one knows when writ would give up on it.
func TestDelayedDeletionShowsNoExpiry(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 12, 4*time.Second)
		pruneToOne(w, "tank")
		w.Sim.EditStorage("tank", func(s *pvesim.Storage) { s.Offline = true })
		clocktest.Pass(time.Minute)

		delayed := slices.DeleteFunc(statusesOfCalls(w), func(s request.Status) bool { return s.WaitsFor != request.NeedTarget })
		if len(delayed) == 0 || slices.ContainsFunc(delayed, func(s request.Status) bool { return !s.ExpiresAt.IsZero() }) {
			t.Errorf("got %+v, want delayed deletions without an expiry", delayed)
		}
	})
}

func TestPruneOnlyGoesOnAfterRestartIfItIsFollowed(t *testing.T) {
	const backups, limit = 24, 20
	for name, isFollowed := range map[string]bool{"followed": true, "not followed": false} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newPruneWorld(t, backups, 4*time.Second)
				allowPrunes(w, limit)
				upid := pruneToOne(w, "tank")
				clocktest.Pass(150 * time.Second)

				w.Stop()
				w.Start()
				for range 12 {
					clocktest.Pass(30 * time.Second)
					if isFollowed {
						w.Task(upid)
					}
				}

				statuses := statusesOfCalls(w)
				if slices.ContainsFunc(statuses, func(s request.Status) bool { return s.Phase == request.PhasePreparing }) {
					t.Errorf("got %+v, want no call that is still being prepared", statuses)
				}
				gaveUp := slices.ContainsFunc(statuses, func(s request.Status) bool { return strings.Contains(s.Why, "gave up") })
				if left := oldBackups(w, "tank"); gaveUp == isFollowed || left < backups-limit {
					t.Errorf("got %d backups left, and writ gave up on a call: %t", left, gaveUp)
				}
				w.WantSound()

				if entries := droppedCalls(w); (len(entries) == 1) == isFollowed || len(entries) > 1 {
					t.Errorf("got the entries %q, want one if calls were given up", entries)
				}
				if !isFollowed {
					pruneToOne(w, "tank")
					passUntil(func() bool { return len(droppedCalls(w)) == 0 })
				}
				if entries := droppedCalls(w); len(entries) > 0 {
					t.Errorf("after a repeat: got the entries %q, want none", entries)
				}
			})
		})
	}
}

// droppedCalls returns what writ status says about calls that were given up.
func droppedCalls(w *servicetest.World) (entries []string) {
	_, said := writtest.Run(w.T, approvals.Commands, "status", "--url", w.Service.URL)
	for line := range strings.Lines(said) {
		if strings.Contains(line, "After a restart, writ gave up on") {
			entries = append(entries, line)
		}
	}
	return entries
}

func TestKeepRightAfterPruneBeginsStopsIt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const backups = 100
		w := newPruneWorld(t, backups, time.Second)
		allowPrunes(w, backups)

		began := time.Now()
		pruneToOne(w, "tank")
		if took, ordered := time.Since(began), len(orderedNonces(w)); took > 2*time.Second || ordered != backups {
			t.Errorf("got %d orders on record after %s, want all, as soon as the host's preview is there", ordered, took)
		}

		w.Until("the first deletion", func() bool { return oldBackups(w, "tank") < backups })
		_, _ = w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true}, op.Guest{Type: op.QEMU, VMID: 200}, "wrong retention")
		sent := countEvents(w, op.TypeLaunching)
		clocktest.Pass(5 * time.Minute)

		if left := oldBackups(w, "tank"); left != backups-sent || left < backups-8 {
			t.Errorf("got %d backups left, want all but the %d whose deletion was announced", left, sent)
		}
		w.WantSound()
	})
}

func statusesOfCalls(w *servicetest.World) (all []request.Status) {
	for _, n := range orderedNonces(w) {
		s, err := w.Service.Desk.Status(w.T.Context(), request.Caller{ReadsAll: true}, n)
		sitetest.NoError(w.T, err)
		all = append(all, s)
	}
	return all
}

// orderedNonces returns the nonces of all calls at the gateway.
func orderedNonces(w *servicetest.World) (all []op.Nonce) {
	for e, err := range w.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		sitetest.NoError(w.T, err)
		event, _ := client.Decode(e.Type, e.Data)
		if ordered, ok := event.(*client.Ordered); ok {
			all = append(all, ordered.Nonce)
		}
	}
	return all
}

func TestRequestsOfPruneShareOneLook(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newPruneWorld(t, 12, 100*time.Millisecond)
		w.Calls.Take()

		pruneToOne(w, "tank")
		passUntil(func() bool { return countEvents(w, request.TypeMade) == 12 })
		calls := w.Calls.Take()
		lists, configs := countCalls(calls, "/storage/tank/content?"), countCalls(calls, "extractconfig")
		if open := len(w.Requests()); open != 12 || lists != 1 || configs != 13 {
			t.Errorf("got %d requests from %d lists and %d configurations, want 12 from one list and each backup's own", open, lists, configs)
		}

		// The next prune must see the backup that was made just before it.
		clocktest.Pass(time.Second) // a backup's name has its time
		newest, err := w.Sim.AddBackup(200, "tank")
		sitetest.NoError(t, err)
		pruneToOne(w, "tank")
		passUntil(func() bool { return countEvents(w, request.TypeMade) == 13 })

		open := w.Requests()
		listsNewest := slices.ContainsFunc(open[0].Plan.Remains, func(i op.PlanItem) bool { return i.Name == newest.VolID })
		if len(open) != 13 || !listsNewest {
			t.Errorf("got %d requests, and in the last one %+v, want 13, and the newest backup", len(open), open[0].Plan.Remains)
		}
	})
}

func TestLongPruneRenewsItsLook(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const backups = 20
		w := newPruneWorld(t, backups, 4*time.Second)
		pruneToOne(w, "tank")
		passUntil(func() bool { return countEvents(w, request.TypeMade) > 0 })

		newest, err := w.Sim.AddBackup(200, "tank")
		sitetest.NoError(t, err)
		passUntil(func() bool { return countEvents(w, request.TypeMade) == backups })

		open := w.Requests()
		listsNewest := slices.ContainsFunc(open[0].Plan.Remains, func(i op.PlanItem) bool { return i.Name == newest.VolID })
		if len(open) != backups || !listsNewest {
			t.Errorf("got %d requests, and in the last one %+v, want %d, and the newest backup", len(open), open[0].Plan.Remains, backups)
		}

		// The desk for requests ignores an old look. Without a new one, each remaining request would list the backups again.
		if lists := countCalls(w.Calls.Take(), "/storage/tank/content?"); lists > 4 {
			t.Errorf("got %d lists of the backups, want at most 4", lists)
		}
	})
}

func TestNoToBackupShowsAfterManyOtherNoes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		w.Conf.Limits.OpenRequestsPerCaller = 1000
		w.Start()
		deletionOf := func(volid string) request.Request {
			return requestAtDesk(w, request.Spec{Reason: "old", Intent: op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: volid}}})
		}
		needed := addBackups(w, 911, "local", 2)
		other, err := w.Sim.AddBackup(911, "local")
		sitetest.NoError(t, err)

		for i, volid := range append([]string{needed}, slices.Repeat([]string{other.VolID}, request.MaxPage)...) {
			_, err := w.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "anna", Voids: true}, deletionOf(volid).Nonce, fmt.Sprint("no ", i))
			sitetest.NoError(t, err)
			clocktest.Pass(time.Second)
		}

		noes, err := w.Service.Desk.Objections(t.Context(), request.Caller{ReadsAll: true}, deletionOf(needed))
		if err != nil || len(noes) != 1 || noes[0].Reason != "no 0" {
			t.Errorf("got %+v and %v, want only the no to this backup", noes, err)
		}
	})
}
