package pebbleviews_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/internal/crashtest"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections"
)

// step returns the n-th step of a workload. Every 97th step clears the view.
func step(n int) (b projections.Batch, clears bool) {
	if n%97 == 0 {
		return b, true
	}
	b = set("n", fmt.Sprint(n), fmt.Sprintf("k%d", n%13), strings.Repeat(fmt.Sprint(n, " "), 1+n%50))
	if n%5 == 0 {
		b.Delete = []string{fmt.Sprintf("k%d", (n+1)%13)}
	}
	return b, false
}

func take(t *testing.T, v projections.ViewStore, n int) error {
	t.Helper()
	b, clears := step(n)
	if clears {
		return v.Clear(t.Context())
	}
	return v.Commit(t.Context(), b)
}

// history returns the content of a view after 0 to n steps.
func history(n int) []string {
	have := make(map[string]string)
	all := []string{fmt.Sprint(have)}
	for i := 1; i <= n; i++ {
		b, clears := step(i)
		if clears {
			clear(have)
		}
		for _, e := range b.Set {
			have[e.Key] = string(e.Value)
		}
		for _, k := range b.Delete {
			delete(have, k)
		}
		all = append(all, fmt.Sprint(have))
	}
	return all
}

// survivor checks that both views hold their content after some step, and returns that step. View b may
// be one step behind.
func survivor(t *testing.T, disk vfs.FS, held []string) int {
	t.Helper()
	s, err := pebbleviews.Open("views", pebbleviews.Options{FS: disk})
	if err != nil {
		t.Fatalf("after the crash: %v", err)
	}
	defer func() { _ = s.Close() }()
	steps := [2]int{}
	for i, name := range []string{"a", "b"} {
		have := make(map[string]string)
		for e, err := range view(t, s, name).Scan(t.Context(), "") {
			if err != nil {
				t.Fatal(err)
			}
			have[e.Key] = string(e.Value)
		}
		text := fmt.Sprint(have)
		steps[i] = len(held) - 1
		for steps[i] >= 0 && held[steps[i]] != text {
			steps[i]--
		}
		if steps[i] < 0 {
			t.Fatalf("view %s never had this content: %v", name, have)
		}
	}
	// After a clear the view is empty, which doesn't identify the step.
	if d := steps[0] - steps[1]; d != 0 && d != 1 && steps[0]%97 != 0 && steps[1]%97 != 0 {
		t.Fatalf("view a is at step %d, view b at %d: want the same moment", steps[0], steps[1])
	}
	return steps[0]
}

func TestCrashLeavesConsistentViews(t *testing.T) {
	slowtest.OnlyInCI(t)
	rng := rand.New(rand.NewPCG(7, 7))
	held := history(1500)
	lost, kept := 0, 0
	for round := range 12 {
		disk := crashtest.NewDisk()
		s := open(t, "views", pebbleviews.Options{FS: disk, MemTableBytes: 64 << 10})
		a, b := view(t, s, "a"), view(t, s, "b")
		for n := 1; n <= 1500; n++ {
			for _, v := range []projections.ViewStore{a, b} {
				if err := take(t, v, n); err != nil {
					t.Fatal(err)
				}
			}
			if n%151 != 0 {
				continue
			}
			clone := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: round * 100 / 11, RNG: rng})
			got := survivor(t, clone, held[:n+1])
			lost += n - got
			kept += got
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		// After Close, a crash loses nothing.
		if got := survivor(t, disk.CrashClone(vfs.CrashCloneCfg{}), held); got != 1500 {
			t.Fatalf("closed, then crashed: got step %d, want 1500", got)
		}
	}
	if lost == 0 || kept == 0 {
		t.Errorf("crashes lost %d steps and kept %d, want some of both", lost, kept)
	}
}

// nth fails the n-th change of the disk and all later ones.
type nth struct {
	n    int64
	seen atomic.Int64
}

func (i *nth) String() string { return fmt.Sprintf("(nth %d)", i.n) }

func (i *nth) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || !strings.Contains(op.Path, "views") {
		return nil
	}
	if i.seen.Add(1) >= i.n {
		return errors.New("no space left on device")
	}
	return nil
}

// After the first error all calls must fail, and the folder must stay consistent.
func TestDiskFailureLeavesConsistentViews(t *testing.T) {
	const steps = 600
	held := history(steps)
	finished := false
	for n := int64(1); !finished; n += 1 + n/8 {
		disk := vfs.NewMem()
		refuse := &nth{n: n}
		s, err := pebbleviews.Open("views", pebbleviews.Options{FS: errorfs.Wrap(disk, refuse), MemTableBytes: 64 << 10})
		if err != nil {
			if !strings.Contains(err.Error(), "no space left") {
				t.Errorf("change %d: got error %v, want the disk's", n, err)
			}
			continue
		}
		a, b := view(t, s, "a"), view(t, s, "b")
		failed := false
		for i := 1; i <= steps; i++ {
			for _, v := range []projections.ViewStore{a, b} {
				err := take(t, v, i)
				if failed && err == nil {
					t.Fatalf("change %d: a commit succeeded after the disk had failed", n)
				}
				failed = failed || err != nil
			}
		}
		if _, _, err := a.Get(t.Context(), "n"); failed && err == nil {
			t.Errorf("change %d: a read succeeded after the disk had failed", n)
		}
		closeErr := s.Close()
		if failed && closeErr == nil {
			t.Errorf("change %d: close returned no error after the disk had failed", n)
		}
		finished = !failed && closeErr == nil
		got := survivor(t, disk, held)
		if finished && got != steps {
			t.Errorf("without a fault: got step %d, want %d", got, steps)
		}
	}
}
