//go:build slow || long

package simulation_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// chunkSeeds is how many histories a process plays. Small processes limit what a history can do to later ones.
const chunkSeeds = 250

// chunkRequestedSeeds is lower, because those histories are slow. A process must meet its timeout on a busy machine too.
const chunkRequestedSeeds = 20

// gathered are figures of several runs.
type gathered struct {
	First uint64          `json:"first_seed"`
	Next  map[kind]uint64 `json:"next_seeds"` // all before it are done
	figures
}

// share plays histories in processes of their own, one for each processor, as they are only reproducible if
// nothing else runs beside them.
func share(t *testing.T) {
	t.Helper()
	sum := gathered{First: *first, Next: make(map[kind]uint64), figures: newFigures()}
	if *keep != "" {
		sum.load(t, *keep)
	}
	var chunks []histories
	for _, all := range []histories{
		{requestedKind, sum.First, *requested}, {playedKind, sum.First, *seeds}, {carriedKind, sum.First, *carried},
	} {
		all.first = max(all.first, sum.Next[all.kind])
		chunks = append(chunks, chunksOf(all)...)
	}
	results := make([]*figures, len(chunks))
	var mu sync.Mutex // guards what follows
	next, merged := 0, 0
	var workers sync.WaitGroup
	for range runtime.NumCPU() {
		workers.Go(func() {
			for {
				mu.Lock()
				i := next
				next++
				mu.Unlock()
				if i >= len(chunks) {
					return
				}
				f := playAll(t, chunks[i])
				mu.Lock()
				results[i] = f
				// In order, so that an interrupted run leaves no gap.
				for merged < len(results) && results[merged] != nil {
					sum.add(*results[merged])
					sum.Next[chunks[merged].kind] = chunks[merged].first + uint64(chunks[merged].count)
					merged++
					if *keep != "" {
						sum.save(t, *keep)
					}
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	t.Logf("%s", sum.text())
	for situation, within := range situations {
		if *requested >= within && sum.Events[situation] == 0 {
			t.Errorf("%d requested histories never reach this: %s", *requested, situation)
		}
	}
}

func chunksOf(all histories) []histories {
	size := min(chunkSeeds, max(1, (all.count+2*runtime.NumCPU()-1)/(2*runtime.NumCPU())))
	if all.kind == requestedKind {
		size = min(size, chunkRequestedSeeds)
	}
	var chunks []histories
	for done := 0; done < all.count; done += size {
		chunks = append(chunks, histories{all.kind, all.first + uint64(done), min(size, all.count-done)})
	}
	return chunks
}

// inProcess plays seeds in another process. It returns nil if that failed.
func inProcess(t *testing.T, k kind, seeds ...uint64) []outcome {
	t.Helper()
	all, err := playApart(t, k, seeds, *memoryLimit)
	if err != nil {
		t.Error(err)
	}
	return all
}

// playApart plays seeds in another process. If that crashes, or a history doesn't end, the error names the seed.
func playApart(t *testing.T, k kind, seeds []uint64, memory int64) (all []outcome, _ error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "outcomes")
	defer func() { _ = os.Remove(file) }() // a long run would fill the disk
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSeeds$", "-test.timeout=10m", fmt.Sprint("-memory=", memory),
		fmt.Sprintf("-words=%t", *words), fmt.Sprintf("-chunk=%s,%s,%s", k, strings.Trim(fmt.Sprint(seeds), "[]"), file))
	cmd.Env = tellable(os.Environ())
	out, err := cmd.CombinedOutput()
	if err != nil {
		seed, rest := lastPlayed(out)
		return nil, fmt.Errorf("%s seed %d did not end: %w; %s\n%s", k, seed, err, replay(k, seed), rest)
	}
	if *words {
		_, _ = os.Stderr.Write(out)
	}
	noError(json.Unmarshal(must(os.ReadFile(file)), &all))
	return all, nil
}

func (g *gathered) text() []byte {
	data, err := json.Marshal(g, json.Deterministic(true), jsontext.WithIndent("  "))
	if err != nil {
		return []byte(err.Error())
	}
	return data
}

func (g *gathered) save(t *testing.T, file string) {
	t.Helper()
	// Atomically, as the run may be interrupted.
	fresh := file + ".new"
	err := os.WriteFile(fresh, append(g.text(), '\n'), 0o600)
	if err == nil {
		err = os.Rename(fresh, file)
	}
	if err != nil {
		t.Errorf("the figures can't be kept: %v", err)
	}
}

func (g *gathered) load(t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = json.Unmarshal(data, g)
	}
	if err != nil {
		t.Fatalf("%s can't be read as figures: %v", file, err)
	}
}
