//go:build slow || long

package installations

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

var (
	period    = flag.Duration("period", 3*time.Hour, "how long each measurement of TestNothingGrowsWithTimeAlone lasts")
	inProcess = flag.Bool("in-process", false, "run a test of inOwnProcess in this process")
)

const (
	wholeDay       = 24 * time.Hour
	removalsPerDay = 200
	// frontChecksPerDay are the calls with which each instance checks its usual node: two every ten seconds.
	frontChecksPerDay = 12 * 24 * 60
)

// Each installation runs for two periods idle, and for two under a steady load. The first of each pair is for settling.
func TestNothingGrowsWithTimeAlone(t *testing.T) {
	if *inProcess {
		runtime.MemProfileRate = 4096 // for memoryOfWrit. That many samples slow a test down
	}

	for _, c := range []struct {
		name       string
		instances  int
		standby    bool
		idleEvents float64 // the most in a day
	}{{"embedded", 1, false, 49}, {"database", 2, false, 49}, {"standby", 2, true, 5600}} {
		t.Run(c.name, func(t *testing.T) {
			if c.instances > 1 {
				slowtest.OnlyInLongRun(t)
			}
			inOwnProcess(t, c.instances, func(w *world) {
				if !c.standby {
					w.stopAll()
					w.start(w.at)
				}
				if !c.standby && c.instances > 1 {
					clocktest.Pass(instances.ForgetAfter) // until then, the standby needs attention
				}

				idleCalls := float64(30*24*60 + frontChecksPerDay)
				if c.standby {
					idleCalls += frontChecksPerDay
				}
				w.wantLevel("idle", func() { clocktest.Pass(*period) }, usage{
					events: c.idleEvents, disk: 100e3 + 1000*c.idleEvents, calls: idleCalls,
					files: 1, // of the day's changes, until serve.proxmox_changes_keep removes the oldest
				})
				if c.standby {
					return
				}
				w.mustRun("gateway client add --yes --load-draft=no --undo 10m --per-day 400", tool,
					"--credential", toolToken, "--key", w.keys[alice])
				w.wantLevel("under load", w.removeSteadily, usage{
					events: 50 * removalsPerDay, files: 2, disk: 150e3 * removalsPerDay, calls: idleCalls + 200*removalsPerDay,
					memory: 8e3 * removalsPerDay,
				})
			})
		})
	}
}

// wantLevel runs two periods. The second may add as much as perDay allows, and make no more calls than the first.
func (w *world) wantLevel(when string, runPeriod func(), perDay usage) {
	start := w.usage()
	runPeriod()
	settled := w.usage()
	runPeriod()
	end, days := w.usage(), float64(*period)/float64(wholeDay)
	for _, m := range []struct {
		what                         string
		before, after, perDay, noise float64
	}{
		{"events", settled.events, end.events, perDay.events, 0},
		{"files", settled.files, end.files, perDay.files, 8}, // the stores replace their files
		{"bytes on disk", settled.disk, end.disk, perDay.disk, 0},
		{"bytes of memory", settled.memory, end.memory, perDay.memory, 150e3},
		{"goroutines", settled.goroutines, end.goroutines, 0, 30}, // idle connections
		{"bytes of user.cfg", settled.userConfig, end.userConfig, 0, 1000},
		{"calls to the host", settled.calls, end.calls, min(perDay.calls, 1.1*(settled.calls-start.calls)/days), 0},
	} {
		w.T.Logf("%s: %.0f %s, %+.0f a day", when, m.after, m.what, (m.after-m.before)/days)
		if most := m.perDay*days + m.noise; m.after-m.before > most {
			w.T.Errorf("%s, %s added %.0f %s; want at most %.0f", when, *period, m.after-m.before, m.what, most)
		}
	}
	if end.userConfig > 100e3 {
		w.T.Errorf("%s, user.cfg has %.0f bytes", when, end.userConfig)
	}
	w.mustRun("status")
}

// removeSteadily lets the tool make and remove guests for a period, and checks that they are destroyed.
func (w *world) removeSteadily() {
	const every = wholeDay / removalsPerDay
	before := len(w.Sim.Guests())
	for range *period / every {
		w.files++
		vmid := 20000 + w.files
		w.must(w.call(tool, http.MethodPost, "/nodes/pve1/qemu", fmt.Sprintf("vmid=%d&name=runner&scsi0=%s:1", vmid, storage), nil))
		clocktest.Pass(time.Minute)
		w.must(w.call(tool, http.MethodDelete, fmt.Sprint("/nodes/pve1/qemu/", vmid), "", nil))
		clocktest.Pass(every - time.Minute)
	}
	if left := len(w.Sim.Guests()) - before; left > 2 {
		w.T.Fatalf("%d guests weren't destroyed: %s", left, w.execute(alice, "bin").text)
	}
}

// A usage is what an installation takes up, or has done so far.
type usage struct{ events, files, disk, memory, goroutines, userConfig, calls float64 }

func (w *world) usage() usage {
	synctest.Wait()
	u := usage{
		memory: memoryOfWrit(), goroutines: float64(runtime.NumGoroutine()),
		userConfig: float64(w.Sim.UserConfigSize()), calls: float64(w.hostCalls.Load()),
	}
	for _, err := range w.at.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		w.must(err)
		u.events++
	}
	for _, f := range w.diskOf(w.at) {
		u.files++
		u.disk += float64(len(f.text))
	}
	return u
}

// memoryOfWrit estimates the live memory that writ's own code has allocated. It leaves out the simulated cluster and database, and
// Pebble's caches, which have fixed limits.
func memoryOfWrit() (bytes float64) {
	for range 3 { // the profile is two collections old
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(records, false)
	for _, r := range records[:n] {
		if allocatedByWrit(r.Stack()) {
			bytes += float64(max(r.InUseBytes(), r.InUseObjects()*int64(runtime.MemProfileRate))) // a sample stands for that much
		}
	}
	return bytes
}

func allocatedByWrit(stack []uintptr) bool {
	for frames := runtime.CallersFrames(stack); ; {
		frame, more := frames.Next()
		for _, other := range []string{"/pvesim", "/storetest", "/installations", "/cockroachdb/"} {
			if strings.Contains(frame.Function, other) {
				return false
			}
		}
		if ours := strings.Contains(frame.Function, "/writ/"); ours || !more {
			return ours
		}
	}
}

// A standby, or an earlier version, leaves heartbeats in the ledger for good.
func TestStartAndCommandsDoNotSearchOldEvents(t *testing.T) {
	const heartbeats = 60_000
	inOwnProcess(t, 2, func(w *world) {
		var searched atomic.Int64
		open := ledger.OpenDatabase
		ledger.OpenDatabase = func(ctx context.Context, o esdb.Options) (ledger.Database, error) {
			db, err := open(ctx, o)
			return searchCounter{db, &searched}, err
		}
		alive := journal.NewAppender(w.at.Service.Store, op.AliveStream(w.at.Conf.Agent))
		beat := op.Alive{Agent: w.at.Conf.Agent, Instance: w.at.name, Epoch: w.at.Service.Engine.Leadership().Epoch, At: time.Now()}
		for range heartbeats {
			_, err := alive.Append(w.T.Context(), beat.Agent, op.TypeAlive, func(uint64) ([]byte, error) { return op.Marshal(beat) })
			w.must(err)
		}
		clocktest.Pass(wholeDay / 24)
		w.stopAll()
		wantFew := func(what string) {
			n := searched.Swap(0)
			if w.T.Logf("%s: %d events searched", what, n); n > heartbeats/4 {
				w.T.Errorf("%s has searched %d events", what, n)
			}
		}
		w.start(w.at)
		clocktest.Pass(time.Minute)
		wantFew("the start")
		w.wantAt(w.at, "status", false, "Instance two has been stopped")
		wantFew("writ status")
		for _, command := range []string{"people", "bin", "ops ls", "requests", "standing ls", "token ls"} {
			w.mustRun(command)
			wantFew("writ " + command)
		}
	})
}

// A searchCounter counts the events that a database looks at to answer reads of all streams, whatever their filter.
type searchCounter struct {
	ledger.Database

	events *atomic.Int64
}

func (c searchCounter) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	all := c.Database.ReadAll(ctx, after, eventstore.Filter{})
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range all {
			if c.events.Add(1); (err != nil || f.Passes(e.Stream)) && !yield(e, err) {
				return
			}
		}
	}
}

func (c searchCounter) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	for _, err := range c.Database.ReadAll(ctx, after, eventstore.Filter{}) {
		if err != nil {
			break // the subscription reports it
		}
		c.events.Add(1)
	}
	return c.Database.Subscribe(ctx, after, f)
}

// inOwnProcess runs a test with a new installation, in a process whose memory and environment are its own.
func inOwnProcess(t *testing.T, instances int, test func(*world)) {
	t.Helper()
	if *inProcess {
		bubbletest.Run(t, func(t *testing.T) { test(newWorld(t, instances, "")) })
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", "-in-process",
		"-period="+period.String(), fmt.Sprint("-hourly=", *hourly))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
}

func TestStatusWarnsBeforeUserConfigStopsLaunching(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.Sim.FillUserConfig(450_000)
		clocktest.Pass(20 * time.Minute)
		if a := w.execute(alice, "status"); a.ok() || !strings.Contains(a.text, "user.cfg") || w.at.Service.Engine.Suspended() != nil {
			w.T.Errorf("got exit code %d, want a warning while ops still start: %s", a.code, a.text)
		}
		w.Sim.FillUserConfig(1_000_000)
		clocktest.Pass(2 * time.Minute)
		w.mustRun("status")
	})
}
