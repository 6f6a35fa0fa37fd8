//go:build slow || long

package simulation_test

import (
	"context"
	"iter"
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
)

func TestSeedHasOneHistoryAloneAndAfterOthers(t *testing.T) {
	if shuffled {
		t.Skip("the race detector changes the order of goroutines")
	}
	for _, k := range []kind{playedKind, carriedKind, requestedKind} {
		differs := func() bool {
			alone, after := inProcess(t, k, 2), inProcess(t, k, 1, 2)
			return !t.Failed() && differ(alone[0], after[1])
		}
		if disturbed := differs(); disturbed && differs() {
			t.Errorf("%s seed 2 has another history after seed 1", k)
		}
	}
}

// countedReads is a ledger that counts the reads of its streams.
type countedReads struct {
	eventstore.Store

	reads int
}

func (c *countedReads) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	c.reads++
	return c.Store.ReadStream(ctx, stream, from)
}

// unplayedSeed lets a test be repeated in one process.
var unplayedSeed uint64 = 1000

// Few seeds make a stream long enough for writ to remember it, so this test makes one.
func TestLongStreamChangesNoReadOfALaterHistory(t *testing.T) {
	play := func() int {
		unplayedSeed++
		ledger := &countedReads{Store: newCopy(newSim(unplayedSeed, nil), 0).memory}
		for range 100 {
			noError(bin.RecordDisks(t.Context(), ledger, clocktest.Clock{}, &bin.DisksListed{VMID: 100}))
		}
		return ledger.reads
	}
	if first, second := play(), play(); first != second {
		t.Errorf("the first history has %d reads, and the second has %d", first, second)
	}
}

func TestFailureCountsEvenIfOtherPlaysDiffer(t *testing.T) {
	for failing := range 4 {
		plays := make([]outcome, 4)
		plays[failing] = outcome{Log: []byte("another history\n"), Failures: []string{"a guest is lost"}}
		f, findings := verdictOf(plays)
		if f.Wrong != 1 || !slices.Contains(findings, "a guest is lost") {
			t.Errorf("play %d fails: got %d wrong seeds and %q", failing+1, f.Wrong, findings)
		}
	}
}
