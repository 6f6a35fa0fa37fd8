//go:build slow || long

package interrupts_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/internal/durable/durabletest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A command is a row of the table.
type command struct {
	name, line string
	prepare    func(site)
	// changesHost gives each interruption a new site, for a command that changes the host or needs a running service. That takes
	// long, so only the long level tries all interruptions.
	changesHost bool
	// except is an interruption that can't be tried on the command.
	except interruption
	// alsoEnds is an error that means that the command's work is done.
	alsoEnds string

	// between checks what an interruption has left. It may be nil.
	between func(site, interruption)
	// follow does what the error of the repeat advises, and returns the next command line, if any. Without it, the repeat must work.
	follow func(s site, said string) string
	// done checks the new state.
	done func(site)
}

type interruption string

const (
	kill     = interruption(durabletest.Kill)
	powerCut = interruption(durabletest.PowerCut)
	fullDisk = interruption("full disk")
	ctrlC    = interruption("Ctrl-C")
)

func TestRepeatingInterruptedCommandFinishesIt(t *testing.T) {
	for _, c := range commands {
		t.Run(c.name, c.test)
	}
}

func (c command) test(t *testing.T) {
	prepared := c.preparer(t)
	interruptions := []interruption{powerCut, fullDisk}
	if !c.changesHost || slowtest.LongWanted() {
		interruptions = append(interruptions, kill, ctrlC)
	}
	interruptions = slices.DeleteFunc(interruptions, func(how interruption) bool { return how == c.except })

	for _, how := range interruptions {
		for n, more := 1, true; more; n++ {
			passed := t.Run(fmt.Sprint(how, " at step ", n), func(t *testing.T) {
				more = c.interruptAndRepeat(prepared(t), how, n)
				if !more && n == 1 {
					t.Error("the command has no step")
				}
			})
			more = more && passed && n < maxSteps
		}
	}
}

// maxSteps ends the loop if -run skips its tests.
const maxSteps = 200

// preparer returns a function that returns the site as it is before the command.
func (c command) preparer(t *testing.T) func(*testing.T) site {
	fresh := func(t *testing.T) site {
		s := newStockSite(t)
		c.prepare(s)
		s.Stop()
		return s
	}
	if c.changesHost {
		return fresh
	}

	s := fresh(t)
	disk := durabletest.Watch(t, s.Dir(), nil)
	before := disk.After(durabletest.Kill)
	return func(sub *testing.T) site {
		disk.Restore(before)
		s.T = sub
		sub.Cleanup(func() {
			s.Stop()
			s.T = t
		})
		return s
	}
}

// interruptAndRepeat reports whether the command has an nth step.
func (c command) interruptAndRepeat(s site, how interruption, n int) bool {
	step, ok, said := c.interrupt(s, how, n)
	if step == "" || ok {
		if !c.ended(ok, said) {
			s.T.Fatalf("without an interruption:\n%s", said)
		}
		c.done(s)
		return step != ""
	}

	s.T.Logf("interrupted before %s:\n%s", step, said)
	if c.between != nil {
		c.between(s, how)
	}

	ok, said = run(s, c.line)
	if !c.ended(ok, said) && c.follow != nil {
		next := c.follow(s, said)
		if ok = next == ""; !ok {
			ok, said = run(s, next)
		}
	}
	if !c.ended(ok, said) {
		s.T.Fatalf("the repeat fails:\n%s", said)
	}
	c.done(s)
	return true
}

func (c command) ended(ok bool, said string) bool {
	return ok || (c.alsoEnds != "" && strings.Contains(said, c.alsoEnds))
}

// interrupt runs the command until its nth step, and returns that step. If there is none, the crash follows the command's end.
//
// A crashed command runs on with a dead disk and a canceled context. Then the files are put back as the crash has left them.
func (c command) interrupt(s site, how interruption, n int) (step string, ok bool, said string) {
	ctx, cancel := context.WithCancel(s.T.Context())
	defer cancel()
	isCrash := how == kill || how == powerCut

	var (
		mu       sync.Mutex
		disk     *durabletest.Disk
		left     *durabletest.Image
		previous string
	)
	count := func(name string) (isLate bool) {
		mu.Lock()
		defer mu.Unlock()
		if name == "" || name == previous { // such as the next role on the host
			return n <= 0
		}
		previous = name
		if n--; n != 0 {
			return n < 0
		}

		step = name
		if isCrash {
			left = disk.After(durabletest.Crash(how))
		}
		if how != fullDisk {
			cancel()
		}
		return true
	}

	disk = durabletest.Watch(s.T, s.Dir(), func(st durable.Step) error {
		if how == fullDisk && st.Action == durable.Removing { // that needs no room
			return nil
		}
		if count(nameOf(st, how == fullDisk && !c.changesHost)) && how != ctrlC {
			return syscall.ENOSPC
		}
		return nil
	})
	defer disk.Close()
	if how != fullDisk {
		onStep.Store(new(func(name string) { count(name) }))
		defer onStep.Store(nil)
	}

	ok, said = runUntil(ctx, s, c.line)

	mu.Lock()
	defer mu.Unlock()
	if isCrash {
		if step == "" {
			left = disk.After(durabletest.Crash(how))
		}
		disk.Restore(left)
		ok = ok && step == ""
	}
	return step, ok, said
}

// nameOf returns "" for a step that only concerns temporary files. Package durable's tests interrupt those.
func nameOf(s durable.Step, withFolderSyncs bool) string {
	isFolderSync := s.Action == durable.Syncing && strings.HasSuffix(s.Path, string(filepath.Separator))
	if s.Action == durable.Creating || (s.Action == durable.Syncing && !(isFolderSync && withFolderSyncs)) {
		return ""
	}
	return fmt.Sprint(s.Action, " ", s.Path)
}
