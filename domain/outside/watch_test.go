package outside_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

const remembers = 450 // tasks of a node

// A world is a cluster of two nodes, and a ledger.
type world struct {
	clocktest.Clock

	t      *testing.T
	store  *storetest.Faulty
	mu     sync.Mutex // held by the watcher, except while it waits
	guests map[int]outside.Guest
	hidden map[int]bool              // guests that the token may not see
	tasks  map[string][]outside.Task // ended ones by node, oldest first; without a target: such as a backup
	off    map[string]bool
	own    map[string]bool // tasks that writ has ordered
	n      int
	log    bytes.Buffer
	fails  string // the task that can't be compared with the ledger the first time
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{
		t: t, store: storetest.NewFaulty(storetest.NewMemory("3f9c2ab41d6e4a70")),
		guests: make(map[int]outside.Guest), hidden: make(map[int]bool),
		tasks: make(map[string][]outside.Task), off: make(map[string]bool), own: make(map[string]bool),
	}
	for vmid, name := range map[int]string{100: "web-1", 101: "db-2", 102: "old-shop"} {
		w.guests[vmid] = outside.Guest{Guest: op.Guest{Type: op.QEMU, VMID: vmid}, Node: "pve1", Name: name}
	}
	return w
}

func (w *world) Wait(ctx context.Context, d time.Duration) error {
	w.mu.Unlock()
	defer w.mu.Lock()
	return w.Clock.Wait(ctx, d)
}

// after changes the world later, between two looks.
func (w *world) after(d time.Duration, change func()) {
	time.AfterFunc(d, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		change()
	})
}

func (w *world) NodesOn(context.Context) (map[string]bool, error) {
	return map[string]bool{"pve1": !w.off["pve1"], "pve2": !w.off["pve2"]}, nil
}

func (w *world) PresentGuests(context.Context) ([]outside.Guest, error) {
	return slices.Collect(func(yield func(outside.Guest) bool) {
		for vmid, g := range w.guests {
			if !w.hidden[vmid] && !yield(g) {
				return
			}
		}
	}), nil
}

func (w *world) IsVMIDTaken(_ context.Context, vmid int) (bool, error) {
	_, taken := w.guests[vmid]
	return taken, nil
}

func (w *world) TasksAfter(_ context.Context, node string, after *outside.Mark) (outside.Tasks, error) {
	if w.off[node] {
		return outside.Tasks{}, errors.New("595 No route to host")
	}
	all := w.tasks[node][max(0, len(w.tasks[node])-remembers):]
	var t outside.Tasks
	if len(all) > 0 {
		t.Last = outside.Mark{UPID: all[len(all)-1].UPID, Ended: all[len(all)-1].Ended}
	}
	if after == nil {
		return t, nil
	}
	at := slices.IndexFunc(all, func(t outside.Task) bool { return t.UPID == after.UPID })
	if t.Forgot = at < 0 && (after.UPID != "" || len(all) == remembers); t.Forgot && len(all) > 0 {
		t.From = all[0].Ended
	}
	for _, task := range all[at+1:] {
		t.Read++
		if !task.Target.Equal(op.Target{}) {
			t.List = append(t.List, task)
		}
		if strings.Contains(task.User, "!w-") {
			t.OfAttempts = append(t.OfAttempts, task)
		}
	}
	return t, nil
}

// ends adds a task to a node's list.
func (w *world) ends(node string, t outside.Task) string {
	w.n++
	t.UPID, t.Ended = fmt.Sprintf("UPID:%s:%d", node, w.n), time.Now().UTC()
	if t.Began.IsZero() {
		t.Began = t.Ended
	}
	w.tasks[node] = append(w.tasks[node], t)
	return t.UPID
}

// busy has a node end other tasks.
func (w *world) busy(node string, n int) {
	for range n {
		w.ends(node, outside.Task{})
	}
}

func guest(vmid int) op.Target {
	return op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}
}

// destroys has a user destroy a guest.
func (w *world) destroys(user string, vmid int) string {
	delete(w.guests, vmid)
	return w.ends("pve1", outside.Task{User: user, Target: guest(vmid)})
}

// watches runs a leader for some time.
func (w *world) watches(d time.Duration) {
	w.t.Helper()
	ctx, stop := context.WithTimeout(w.t.Context(), d)
	defer stop()
	w.mu.Lock()
	defer w.mu.Unlock()
	outside.New(outside.Config{
		Identity: journal.Identity{Instance: "i-1"}, Store: w.store, Clock: w, Host: w, Expected: []string{"ci@pve!runner"},
		Ordered: func(_ context.Context, t outside.Task) (bool, error) {
			if t.UPID != "" && t.UPID == w.fails {
				w.fails = ""
				return false, errors.New("the view lags behind the ledger")
			}
			return w.own[t.UPID], nil
		},
		Log: slog.New(slog.NewTextHandler(&w.log, nil)),
	}).Run(ctx)
}

func TestRecordedRemovalBySetupRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.watches(time.Minute)
		own := outside.Destroyed{Target: guest(100), User: "root@pam", UPID: w.destroys("root@pam", 100)}
		if err := outside.RecordExpected(t.Context(), w.store, w, own); err != nil {
			t.Fatal(err)
		}
		w.watches(5 * time.Minute)
		if page, err := outside.List(t.Context(), w.store, 0); len(page.Reports) != 1 || strings.Contains(w.log.String(), "ALARM") {
			t.Errorf("got %+v, %v, and the log\n%s", page, err, &w.log)
		}
	})
}

// wants compares the reports on record.
func (w *world) wants(what ...string) {
	w.t.Helper()
	var got []string
	for _, e := range w.events() {
		if d, ok := e.(*outside.Destroyed); ok {
			got = append(got, d.String())
		}
	}
	if !slices.EqualFunc(got, what, strings.Contains) {
		w.t.Errorf("got %q, want %q", got, what)
	}
	alarms := strings.Count(w.log.String(), "ALARM: something was destroyed without an order")
	if want := len(what) - strings.Count(strings.Join(what, " "), "ci@pve!runner"); alarms != want {
		w.t.Errorf("got %d alarms, want %d: %s", alarms, want, w.log.String())
	}
}

func (w *world) events() (all []any) {
	w.t.Helper()
	for rec, err := range w.store.ReadStream(w.t.Context(), outside.Stream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		if err != nil {
			w.t.Fatal(err)
		}
		e, err := outside.Decode(rec.Type, rec.Data)
		if err != nil {
			w.t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// in runs a test in a bubble, in which an hour takes no time.
func in(t *testing.T, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(newWorld(t)) })
}

func TestReportsWhatOthersDestroy(t *testing.T) {
	disk := op.Target{Node: "pve1", Volume: "local-lvm:vm-100-disk-1"}
	for name, c := range map[string]struct {
		do   func(*world)
		want []string
	}{
		"guest": {
			func(w *world) { w.destroys("root@pam", 100) },
			[]string{"web-1 (qemu 100, node pve1) was destroyed outside writ, by root@pam at 2000-01-01T00:09:59Z"},
		},
		"disk": {
			func(w *world) { w.ends("pve1", outside.Task{User: "bob@pve", Target: disk}) },
			[]string{"volume local-lvm:vm-100-disk-1 (node pve1) was destroyed outside writ, by bob@pve"},
		},
		"expected": {func(w *world) { w.destroys("ci@pve!runner", 100) }, []string{"by ci@pve!runner"}},
		"ordered":  {func(w *world) { w.own[w.destroys("writ@pve!w-1", 100)] = true }, nil},
		"half": {func(w *world) {
			w.ends("pve1", outside.Task{User: "root@pam", Target: guest(100), Failed: "received interrupt"})
		}, []string{"A part may be gone: received interrupt"}},
		"replaced": {
			func(w *world) { w.ends("pve1", outside.Task{User: "root@pam", Target: guest(100), Restores: true}) },
			[]string{"web-1 (qemu 100, node pve1) was replaced by a backup"},
		},
		"moved": {func(w *world) {
			delete(w.guests, 100)
			w.ends("pve1", outside.Task{User: "root@pam", Target: guest(100), Moves: true})
		}, nil},
		"then reused": {func(w *world) { w.destroys("root@pam", 100); w.guests[100] = w.guests[101] }, []string{"web-1"}},
		"without any task": {
			func(w *world) {
				delete(w.guests, 102)
			}, []string{
				"old-shop (qemu 102, node pve1) is missing, and no task shows who destroyed or moved it. It was last there at 2000-01-01T00:09:30Z",
			},
		},
		"hidden":   {func(w *world) { w.hidden[102] = true }, nil},
		"node off": {func(w *world) { w.off["pve1"] = true }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			in(t, func(w *world) {
				w.after(10*time.Minute-time.Second, func() { c.do(w) })
				w.watches(time.Hour)
				w.wants(c.want...)
			})
		})
	}
}

// A restore takes a while, and its new guest is listed from the beginning.
func TestRestoredGuestReplacesNothing(t *testing.T) {
	in(t, func(w *world) {
		w.after(10*time.Minute-time.Second, func() {
			began := time.Now().UTC()
			w.guests[200] = outside.Guest{Guest: op.Guest{Type: op.QEMU, VMID: 200}, Node: "pve1"}
			w.after(20*time.Minute, func() {
				w.ends("pve1", outside.Task{User: "bob@pve", Target: guest(200), Restores: true, Began: began})
			})
		})
		w.watches(time.Hour)
		w.wants()
	})
}

func TestRestoreRightAfterAnotherRaisesAlarm(t *testing.T) {
	for _, failed := range []string{"", "no space left"} {
		for _, pause := range []time.Duration{time.Second, 40 * time.Second} {
			in(t, func(w *world) {
				const first = 10*time.Minute + time.Second
				w.after(first, func() {
					upid := w.ends("pve1", outside.Task{User: "writ@pve!w-1", Target: guest(100), Restores: true, Failed: failed})
					w.own[upid] = true
				})
				w.after(first+pause, func() { w.ends("pve1", outside.Task{User: "root@pam", Target: guest(100), Restores: true}) })

				w.watches(time.Hour)
				w.wants("web-1 (qemu 100, node pve1) was replaced by a backup")
			})
		}
	}
}

func TestGuestThatOwnRestoreLostIsNotMissed(t *testing.T) {
	in(t, func(w *world) {
		w.after(10*time.Minute+time.Second, func() {
			delete(w.guests, 100)
			upid := w.ends("pve1", outside.Task{User: "writ@pve!w-1", Target: guest(100), Restores: true, Failed: "no space left"})
			w.own[upid] = true
		})

		w.watches(time.Hour)
		w.wants()
	})
}

// If a clone or restore fails, the host removes the new guest again.
func TestFailedCreationDestroysNothing(t *testing.T) {
	in(t, func(w *world) {
		w.after(10*time.Minute-time.Second, func() {
			w.guests[200] = outside.Guest{Guest: op.Guest{Type: op.QEMU, VMID: 200}, Node: "pve1", Unfinished: true}
			g := w.guests[100]
			g.Unfinished = true // a backup is restored over it
			w.guests[100] = g
			w.after(20*time.Minute, func() {
				delete(w.guests, 200)
				w.ends("pve1", outside.Task{User: "bob@pve", Target: guest(100), Restores: true})
			})
		})
		w.watches(time.Hour)
		w.wants("web-1 (qemu 100, node pve1) was replaced by a backup")
	})
}

func TestFailedRestoreOfUnlockedMachineDestroysNothing(t *testing.T) {
	in(t, func(w *world) {
		w.after(10*time.Minute-time.Second, func() {
			began := time.Now().UTC()
			w.guests[200] = outside.Guest{Guest: op.Guest{Type: op.QEMU, VMID: 200}, Node: "pve1"}
			w.after(20*time.Minute, func() {
				delete(w.guests, 200)
				w.ends("pve1", outside.Task{User: "bob@pve", Target: guest(200), Restores: true, Began: began, Failed: "no space left"})
			})
		})
		w.watches(time.Hour)
		w.wants()
	})
}

// Between two looks, a guest leaves one node, and a backup is restored under its VMID on another.
func TestTasksOfAllNodesAreJudgedInOrder(t *testing.T) {
	there := guest(100)
	there.Node = "pve2"
	for what, c := range map[string]struct {
		leaves func(*world)
		want   []string
	}{
		"destroyed": {func(w *world) { w.own[w.destroys("writ@pve!w-1", 100)] = true }, nil},
		"moved": {
			func(w *world) { w.ends("pve1", outside.Task{User: "bob@pve", Target: guest(100), Moves: true}) },
			[]string{"web-1 (qemu 100, node pve2) was replaced by a backup"},
		},
	} {
		t.Run(what, func(t *testing.T) {
			for range 8 { // nodes are read in any order
				in(t, func(w *world) {
					w.after(10*time.Minute-2*time.Second, func() { c.leaves(w) })
					w.after(10*time.Minute-time.Second, func() {
						w.guests[100] = outside.Guest{Guest: *there.Guest, Node: "pve2"}
						w.ends("pve2", outside.Task{User: "bob@pve", Target: there, Restores: true})
					})
					w.watches(time.Hour)
					w.wants(c.want...)
				})
			}
		})
	}
}

func TestNextLeaderContinues(t *testing.T) {
	in(t, func(w *world) {
		w.destroys("root@pam", 99) // before writ was there
		w.watches(time.Hour)
		w.destroys("root@pam", 100)
		w.busy("pve1", 300)
		delete(w.guests, 102)
		clocktest.Pass(time.Hour)
		w.watches(time.Second) // reads everything, and ends before it can record how far
		w.watches(time.Hour)
		w.wants("qemu 100 (node pve1) was destroyed outside writ, by root@pam", "qemu 102 (node pve1) is missing")
		w.watches(time.Hour)
		w.wants("qemu 100", "qemu 102")
	})
}

func TestForgottenTasksAreReportedOnce(t *testing.T) {
	in(t, func(w *world) {
		w.busy("pve1", 1)
		w.watches(time.Hour)
		from := time.Now().UTC().Add(-time.Hour)
		w.destroys("root@pam", 100)
		w.busy("pve1", remembers-1)
		clocktest.Pass(time.Hour)
		w.destroys("root@pam", 101)
		w.busy("pve2", 1)
		for range 3 {
			w.watches(time.Hour)
		}
		var missed []outside.Gap
		for _, e := range w.events() {
			if read, ok := e.(*outside.TasksRead); ok {
				missed = append(missed, read.Missed...)
			}
		}
		if want := []outside.Gap{{Node: "pve1", From: from, To: from.Add(time.Hour)}}; !slices.Equal(missed, want) {
			t.Errorf("got %v, want %v", missed, want)
		}
		if n := strings.Count(w.log.String(), "ALARM: some tasks of the host were never read"); n != 1 {
			t.Errorf("got %d alarms about the gap, want 1", n)
		}
		w.wants("qemu 101 (node pve1) was destroyed", "qemu 100 (node pve1) is missing")
	})
}

func TestIdleWatcherRecordsLittle(t *testing.T) {
	in(t, func(w *world) {
		w.watches(30 * 24 * time.Hour)
		if n := len(w.events()); n != 1 {
			t.Errorf("got %d events in an idle month, want one", n)
		}
		for range 10 {
			w.busy("pve1", 50)
			w.watches(time.Hour)
		}
		if n := len(w.events()); n > 7 {
			t.Errorf("got %d events after 500 tasks, want few", n)
		}
	})
}

// Each append is either lost, or done without an answer.
func TestReportsOnceDespiteLostAnswers(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
		for nth := 1; nth < 5; nth++ {
			t.Run(fmt.Sprint(fault, nth), func(t *testing.T) {
				in(t, func(w *world) {
					w.store.OnAppend = storetest.FailNth(nth, fault)
					w.after(10*time.Minute-time.Second, func() { w.destroys("root@pam", 100); w.destroys("root@pam", 101) })
					w.watches(time.Hour)
					w.watches(time.Hour)
					w.wants("qemu 100", "qemu 101")
				})
			})
		}
	}
}

// The progress that is recorded must not separate a task from its report.
func TestInterruptedLookReportsOnce(t *testing.T) {
	in(t, func(w *world) {
		w.after(10*time.Minute-time.Second, func() {
			w.destroys("root@pam", 100)
			w.fails = w.destroys("root@pam", 101)
			w.busy("pve2", 200)
		})
		w.watches(time.Hour)
		w.wants("web-1", "db-2")
	})
}

// A node that is off keeps its list, and shows later who destroyed the missing guest.
func TestTasksOfANodeThatWasOff(t *testing.T) {
	in(t, func(w *world) {
		w.watches(time.Hour)
		w.destroys("root@pam", 100)
		w.off["pve1"] = true
		w.watches(10 * time.Minute)
		w.wants("qemu 100 (node pve1) is missing")
		w.off["pve1"] = false
		w.watches(time.Hour)
		w.wants("qemu 100 (node pve1) is missing", "qemu 100 (node pve1) was destroyed outside writ, by root@pam")
		if read := slices.Collect(maps.Keys(w.events()[0].(*outside.TasksRead).Nodes)); len(read) != 2 {
			t.Errorf("got marks of %v, want both nodes", read)
		}
	})
}

func TestListReadsTheWholeStream(t *testing.T) {
	w := newWorld(t)
	if p, err := outside.List(t.Context(), w.store, 0); err != nil || p.Next != 0 || len(p.Reports) != 0 {
		t.Errorf("without a stream: got %+v, %v", p, err)
	}
	expected := eventstore.NoStream()
	for i := range 1201 {
		var event journal.Event = &outside.TasksRead{}
		if i%3 == 0 {
			event = &outside.Destroyed{Target: guest(100 + i)}
		}
		data, err := json.Marshal(event)
		if err != nil {
			t.Fatal(err)
		}
		id := eventstore.EventID{byte(i), byte(i >> 8), 1}
		if _, err := w.store.Append(t.Context(), outside.Stream, expected,
			eventstore.Proposed{ID: id, Type: event.Type(), Data: data}); err != nil {
			t.Fatal(err)
		}
		expected = eventstore.At(eventstore.Revision(i))
	}
	want := 1300
	for before := eventstore.Revision(0); ; {
		p, err := outside.List(t.Context(), w.store, before)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range p.Reports {
			if r.Target.Guest.VMID != want {
				t.Fatalf("got %d, want %d", r.Target.Guest.VMID, want)
			}
			want -= 3
		}
		if before = p.Next; before == 0 {
			break
		}
	}
	if want != 97 {
		t.Errorf("the list ends before %d", want)
	}
}

func TestTaskOfAttemptIsCheckedAgainAfterAnError(t *testing.T) {
	in(t, func(w *world) {
		var checked []string
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Minute)
		defer cancel()
		w.after(time.Minute, func() { w.ends("pve1", outside.Task{User: "writ@pve!w-1"}) })

		w.mu.Lock()
		defer w.mu.Unlock()
		outside.New(outside.Config{
			Store: w.store, Clock: w, Host: w, Log: slog.New(slog.DiscardHandler), Identity: journal.Identity{Site: gate.Site{Agent: "lab"}},
			CheckAttempt: func(_ context.Context, task outside.Task) error {
				if checked = append(checked, task.UPID); len(checked) == 1 {
					return errors.New("the ledger is away")
				}
				return nil
			},
		}).Run(ctx)

		if want := []string{"UPID:pve1:1", "UPID:pve1:1"}; !slices.Equal(checked, want) {
			w.t.Errorf("got %q, want %q", checked, want)
		}
	})
}

func TestTaskOfAttemptThatCannotBeCheckedHidesNoBypass(t *testing.T) {
	in(t, func(w *world) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Minute)
		defer cancel()
		w.after(time.Minute, func() {
			w.ends("pve1", outside.Task{User: "writ@pve!w-1"})
			w.ends("pve2", outside.Task{User: "root@pam", Target: op.Target{Node: "pve2", Volume: "local:vm-100-disk-1"}})
		})

		w.mu.Lock()
		defer w.mu.Unlock()
		var last error
		outside.New(outside.Config{
			Store: w.store, Clock: w, Host: w, Log: slog.New(slog.NewTextHandler(&w.log, nil)),
			Identity:     journal.Identity{Site: gate.Site{Agent: "lab"}},
			Ordered:      func(context.Context, outside.Task) (bool, error) { return false, nil },
			CheckAttempt: func(context.Context, outside.Task) error { return errors.New("the op can't be read") },
			Report:       func(err error) { last = err },
		}).Run(ctx)

		if alarms := strings.Count(w.log.String(), "destroyed without an order"); alarms != 1 || last == nil {
			w.t.Errorf("got %d alarms and the error %v, want one alarm and an error", alarms, last)
		}
	})
}
