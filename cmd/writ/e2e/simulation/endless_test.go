//go:build slow || long

package simulation_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

// A history that doesn't end either fills the memory, or reaches its process's timeout. In both cases, the failure names its seed.

var memoryLimit = flag.Int64("memory", 4<<30, "end a process that plays histories if it needs so many bytes")

// playingMark begins the line that a process prints before it plays a seed.
const playingMark = "playing seed"

// watchMemory ends the process with the stacks of its goroutines if it reaches a limit before end is called.
//
// A goroutine that polls would change the order of the others. But the garbage collector is off during a history, so it only runs at
// the limit, and only then does it clean up an unreachable object.
func watchMemory(limit int64) (end func()) {
	debug.SetMemoryLimit(limit)
	return runtime.AddCleanup(new([64]byte), func(limit int64) {
		stacks := make([]byte, 1<<16)
		fmt.Printf("the history has filled %d MiB of memory\n%s\n", limit>>20, stacks[:runtime.Stack(stacks, true)])
		os.Exit(1)
	}, limit).Stop
}

// lastPlayed returns the last seed that a process has begun, and its output from there on.
func lastPlayed(output []byte) (seed uint64, rest []byte) {
	rest = output[max(0, bytes.LastIndex(output, []byte(playingMark))):]
	_, _ = fmt.Sscanf(string(rest), playingMark+" %d", &seed) // 0 if it has begun none
	return seed, rest
}

func TestHistoryThatFillsMemoryFailsWithItsSeed(t *testing.T) {
	_, err := playApart(t, requestedKind, []uint64{7, 8}, 24<<20)
	if err == nil || !strings.Contains(err.Error(), "seed 7 did not end") || !strings.Contains(err.Error(), "24 MiB") {
		t.Errorf("got %.300v, want the seed and the limit", err)
	}
}
