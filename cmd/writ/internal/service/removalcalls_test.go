//go:build slow || long

package service

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// quickDestroy is how long a real node took to destroy a guest with a small disk.
const quickDestroy = 150 * time.Millisecond

// A watchedRemoval lists the host's calls and the ledger's events in one order, while a tool removes the only guest of a node.
type watchedRemoval struct {
	*binSite
	eventstore.Store

	tool ciTool

	logMu sync.Mutex
	log   []string
	after map[string]func() // what happens after the next event of a type
}

func (w *watchedRemoval) note(line string) {
	w.logMu.Lock()
	w.log = append(w.log, line)
	do := w.after[line]
	delete(w.after, line)
	w.logMu.Unlock()
	if do != nil {
		do()
	}
}

func (w *watchedRemoval) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	defer w.note(events[0].Type)
	return w.Store.Append(ctx, stream, expected, events...)
}

func (w *watchedRemoval) afterNext(event string, do func()) {
	w.logMu.Lock()
	defer w.logMu.Unlock()
	w.after = map[string]func(){event: do}
}

// during returns what has happened during a function.
func (w *watchedRemoval) during(do func()) []string {
	take := func() (log []string) {
		w.logMu.Lock()
		defer w.logMu.Unlock()
		log, w.log = w.log, nil
		return log
	}
	take()
	do()
	return take()
}

func (w *watchedRemoval) remove() []string {
	return w.during(func() { _ = w.tool.remove(w.tb.Context(), firstInBin) }) // the tests check the host
}

// passDay returns what happens from the check of the clock on the guest's day. The service's regular rounds come before that.
func (w *watchedRemoval) passDay() []string {
	sleep(ciUndo - time.Second)
	log := w.during(func() { sleep(7 * time.Second) })
	return log[max(0, slices.Index(log, bin.TypeDayCame)-2):]
}

func watchRemoval(t *testing.T, test func(*testing.T, *watchedRemoval), otherNodes ...string) {
	t.Helper()
	w := &watchedRemoval{binSite: newCISite(t, 2)}
	w.pace.Start, w.nodes = quickDestroy, append(w.nodes, otherNodes...)
	w.wrap = func(s eventstore.Store) eventstore.Store { w.Store = s; return w }
	w.onRequest = func(r pvesim.Request) {
		w.note(r.Method + " " + strings.TrimPrefix(strings.TrimPrefix(r.Path, "/api2/json"), "/nodes/pve1"))
	}
	w.inBubble(t, func(t *testing.T) {
		w.allowRemovals(w.service.StandingDesk, w.service.Audience, ciClient, time.Now())
		w.tool = ciTool{"", handlerTransport{w.startGateway()}, ciPoll, tokenHeader()}
		w.directTool().removeAll(t, 100, 1)
		// A service that has been running knows the node's tasks, and which account lists storages.
		_, err := w.service.Host.FollowStarts(t.Context())
		w.must(err)
		w.service.Host.ChooseLister(t.Context())
		sleep(15 * time.Second)
		test(t, w)
	})
}

// directTool returns a tool that calls the host's own address in a bubble.
func (s *binSite) directTool() ciTool {
	return ciTool{s.server.URL, &http.Transport{DialContext: s.server.Dial, DisableKeepAlives: true}, ciPoll, tokenHeader()}
}

const (
	readsConfig  = "GET /qemu/200/config"
	readsStatus  = "GET /qemu/200/status/current"
	readsPending = "GET /qemu/200/pending"
	readsQuorum  = "GET /cluster/status"
	readsTasks   = "GET /tasks"
	readsDisks   = "GET /storage/local-lvm/content"
	grantsRight  = "PUT /access/acl"
	writesConfig = "PUT /qemu/200/config"
	deletesGuest = "DELETE /qemu/200"
)

// wantInOrder checks that a log has some lines in their order.
func wantInOrder(t *testing.T, log []string, lines ...string) {
	t.Helper()
	rest := log
	for n, line := range lines {
		i := slices.Index(rest, line)
		if i < 0 {
			t.Fatalf("%s doesn't follow %q:\n%s", line, lines[:n], strings.Join(log, "\n"))
		}
		rest = rest[i+1:]
	}
}

func wantCalls(t *testing.T, log []string, most int, end string) {
	t.Helper()
	wantInOrder(t, log, end)
	calls := slices.DeleteFunc(log, func(line string) bool { return !strings.Contains(line, " /") })
	if t.Logf("%d calls until %s", len(calls), end); len(calls) > most {
		t.Errorf("want at most %d:\n%s", most, strings.Join(calls, "\n"))
	}
}

// Folders on one file system may be one storage under several names, so each of them is listed.
func TestRemovalCostsFewCallsWithTwoNodesAndThreeFolders(t *testing.T) {
	t.Parallel()
	watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
		w.sim.EditStorage("local", func(s *pvesim.Storage) { s.Content = append(s.Content, "images") })
		for _, name := range []string{"second", "third"} {
			w.sim.AddStorage(pvesim.Storage{ID: name, Type: "dir", Path: "/srv/" + name, Content: []string{"images"}})
		}
		w.sim.DestroyGuest(firstInBin)
		_, err := w.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: firstInBin, Node: "pve1", Name: "ci", Disks: []string{"local:1"}})
		w.must(err)
		log := w.remove()[1:]
		wantInOrder(t, log, "GET /nodes/pve2/storage/local/content", "GET /storage/third/content")
		wantCalls(t, log, 29, bin.TypeBegan)
		wantCalls(t, w.passDay(), 65, op.TypeSucceeded)
	}, "pve2")
}

func TestRemovalCostsFewCalls(t *testing.T) {
	t.Parallel()
	watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
		wantCalls(t, w.remove()[1:], 23, bin.TypeBegan) // without the tool's own read
		wantCalls(t, w.passDay(), 50, op.TypeSucceeded)
	})
}

func TestEachWriteOfRemovalFollowsFreshReads(t *testing.T) {
	t.Parallel()
	watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
		lastLook := []string{
			readsQuorum, readsConfig, readsStatus, op.TypeLaunching, readsQuorum, grantsRight, readsConfig, readsPending, writesConfig,
		}
		wantInOrder(t, w.remove(), readsStatus, readsPending, grantsRight, writesConfig, readsConfig, readsStatus, readsTasks, bin.TypeBegan)

		log := w.passDay()
		for _, secondLook := range []string{readsTasks, readsConfig, readsStatus, "GET /cluster/resources", "GET /storage", "GET /time"} {
			wantInOrder(t, log, slices.Concat([]string{op.TypeStarted, secondLook}, lastLook, []string{readsTasks, deletesGuest})...)
		}
		wantInOrder(t, log, op.TypeStarted, readsDisks, readsDisks, op.TypeLaunching)
	})
}

func TestChangeAfterHandedOnLookSparesTheGuest(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*pvesim.Sim){
		"renamed": func(s *pvesim.Sim) { s.EditGuest(firstInBin, map[string]string{"name": "database"}) },
		"started": func(s *pvesim.Sim) { s.PowerGuest(firstInBin, true) },
		"replaced": func(s *pvesim.Sim) {
			s.DestroyGuest(firstInBin)
			_, _ = s.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: firstInBin, Node: "pve1", Name: "web0", Disks: []string{"local-lvm:1"}})
		},
	} {
		t.Run(name+" before the mark", func(t *testing.T) {
			watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
				w.afterNext(op.TypeStarted, func() { change(w.sim) })
				if w.tool.remove(t.Context(), firstInBin) == nil {
					t.Error("the tool was told that its guest is gone")
				}
				sleep(2 * ciUndo)
				if g, there := w.sim.Guest(firstInBin); !there || g.Config["protection"] != "" || g.Config["description"] != "" {
					t.Errorf("got %v, want the guest without marks", g.Config)
				}
			})
		})
		t.Run(name+" before the destroy", func(t *testing.T) {
			watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
				w.remove()
				w.afterNext(op.TypeStarted, func() { change(w.sim) })
				log := w.passDay()
				wantInOrder(t, log, op.TypeStarted, op.TypeFailed)
				if slices.Contains(log[:slices.Index(log, op.TypeFailed)], writesConfig) || slices.Contains(log, deletesGuest) {
					t.Errorf("writ has changed the guest:\n%s", strings.Join(log, "\n"))
				}
			})
		})
	}
}

func TestOldLookIsNotHandedOn(t *testing.T) {
	t.Parallel()
	watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
		w.afterNext(op.TypeStarted, func() { sleep(2 * time.Second) })
		wantInOrder(t, w.remove(), op.TypeStarted, "GET /cluster/resources", op.TypeLaunching)
	})
}

// This is BenchmarkCILoad/in-a-row in simulated time.
func TestRemovalsInARowKeepUpWithQuickHost(t *testing.T) {
	t.Parallel()
	const removals = 5
	s := newCISite(t, 2*removals+1)
	s.pace.Start = quickDestroy
	s.inBubble(t, func(t *testing.T) {
		s.sim.SetLoad(ciLoad)
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		direct := s.directTool().removeInARow(t, firstInBin+removals, removals)
		took := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}.removeInARow(t, firstInBin, removals)
		s.wantWaiting(removals)
		if t.Logf("%s, and %s at the host", took, direct); took > 2*direct {
			t.Error("want at most twice as long")
		}
	})
}

func TestOnlyEntryIntoRecycleBinSkipsWaitingGuests(t *testing.T) {
	t.Parallel()
	const waiting, plain, template, used, user = 3, firstInBin + 3, firstInBin + 4, firstInBin + 5, 100
	s := newCISite(t, 7)
	var read sync.Map
	s.onRequest = func(r pvesim.Request) { read.Store(r.Path, true) }
	s.inBubble(t, func(t *testing.T) {
		readsWaiting := func(do func()) bool {
			read.Clear()
			do()
			_, was := read.Load("/api2/json/nodes/pve1/qemu/201/pending")
			return was
		}
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
		s.sim.EditGuest(template, map[string]string{"template": "1"})
		s.sim.EditGuest(user, map[string]string{"scsi1": "local-lvm:vm-205-disk-0,size=1G"})
		tool.removeInARow(t, firstInBin, waiting)
		sleep(2 * time.Minute) // until no read is shared any more

		if readsWaiting(func() { s.must(tool.remove(t.Context(), plain)) }) {
			t.Error("a removal has read a guest that waits")
		}
		if !readsWaiting(func() { s.must(tool.remove(t.Context(), template)) }) {
			t.Error("a template's removal has skipped a guest that waits, which may be its clone")
		}
		if err := tool.remove(t.Context(), used); err == nil || !strings.Contains(err.Error(), "100") {
			t.Errorf("a guest whose disk another one uses: got %v, want a refusal that names the other", err)
		}
	})
}

func TestDestroyFindsWaitingUserThatEntrySkipped(t *testing.T) {
	t.Parallel()
	const user, owner = firstInBin, firstInBin + 1
	s := newCISite(t, 3)
	s.inBubble(t, func(t *testing.T) {
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		s.sim.EditGuest(user, map[string]string{"scsi1": "local-lvm:vm-201-disk-0,size=1G"})
		ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}.removeInARow(t, user, 2)
		s.sim.EditGuest(user, map[string]string{"lock": "backup"}) // so it waits beyond its day
		sleep(2 * ciUndo)
		if _, there := s.sim.Guest(owner); !there {
			t.Error("a guest was destroyed, although a guest in the recycle bin uses its disk")
		}
	})
}

func TestRemovalOnlyListsBackupsIfPeopleNeedThem(t *testing.T) {
	for name, needed := range map[string]bool{"covered": false, "frozen": true, "a job prunes": true} {
		frozen := name == "frozen"
		withTool(t, name, 0, func(s *binSite, remove func(int) error) {
			ctx := s.tb.Context()
			s.createVM("scsi0", "local-lvm:1")
			s.call("POST", "/nodes/pve1/vzdump", "vmid", "105", "storage", "local")
			if frozen { // the standing order is tried first, and then people are asked
				_, err := s.service.StandingDesk.Freeze(ctx, "alice", "incident")
				s.must(err)
			} else if needed {
				s.call("POST", "/cluster/backup", "vmid", "105", "storage", "local", "schedule", "02:00", "prune-backups", "keep-last=1")
			}
			s.must(remove(105))
			r, err := s.service.Desk.Get(ctx, request.Caller{ReadsAll: true}, s.loadWait(105).Request)
			s.must(err)
			listed := slices.ContainsFunc(r.Plan.Remains, func(i op.PlanItem) bool { return i.Kind == op.PlanBackup })
			unknown := slices.ContainsFunc(r.Plan.Unknown, op.PlanGap.AboutBackups)
			if (r.StandingOrder == "") != frozen || listed != needed || unknown == needed {
				s.tb.Errorf("under the standing order %q, the plan is %+v", r.StandingOrder, r.Plan)
			}
		})
	}
}
