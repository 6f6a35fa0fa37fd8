//go:build slow || long

package ledger

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
)

const oldLedgerID = "3f9c2ab41d6e4a70"

var raiser = journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: "a"}

// openFormat1 returns an empty embedded ledger as a program of format 1 has created it, and its folder.
func openFormat1(t *testing.T) (*Ledger, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ledger")
	if err := pebblestore.Create(dir, oldLedgerID, pebblestore.Options{}); err != nil {
		t.Fatal(err)
	}
	marker := "writ ledger\nformat 1\noldest-writer 1\nledger " + oldLedgerID + "\n"
	if err := os.WriteFile(filepath.Join(dir, "writ-ledger"), []byte(marker), 0o600); err != nil {
		t.Fatal(err)
	}

	l, err := OpenEmbedded(dir, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l, dir
}

func wantMarkerRaised(t *testing.T, dir string) {
	t.Helper()
	if format, err := pebblestore.FormatOf(dir); err != nil || format != eventstore.Format {
		t.Errorf("the marker has format %d: %v", format, err)
	}
}

func wantRaised(t *testing.T, l *Ledger, dir string) {
	t.Helper()
	wantMarkerRaised(t, dir)
	if state, err := journal.ReadStoreState(t.Context(), l); err != nil || state.Format != eventstore.Format {
		t.Errorf("the stream store has format %d: %v", state.Format, err)
	}
	if used, err := feature.On(t.Context(), l); err != nil || len(used) != 1 || used[0].Feature != fmt.Sprint("format-", eventstore.Format) {
		t.Errorf("got the features %+v, %v; want the format once", used, err)
	}
}

func TestRepeatFinishesAnInterruptedRaise(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
		for step := 1; step <= 2; step++ {
			l, dir := openFormat1(t)
			ctx, crash := context.WithCancel(t.Context())
			failing := storetest.NewFaulty(l.Store)
			failing.OnAppend = storetest.FailNth(step, fault)
			failing.Before = func(storetest.AppendCall) { wantMarkerRaised(t, dir) } // older programs must not open these events
			failing.After = func(call storetest.AppendCall, _ eventstore.Appended, _ error) {
				if call.N == step {
					crash()
				}
			}

			if err := (&Ledger{Store: failing, Embedded: l.Embedded}).RaiseFormat(ctx, raiser); err == nil {
				t.Errorf("fault %d at append %d: the raise has succeeded", fault, step)
			}
			crash()

			for range 2 {
				if err := l.RaiseFormat(t.Context(), raiser); err != nil {
					t.Fatal(err)
				}
			}
			wantRaised(t, l, dir)
			if end, _ := l.Newest(t.Context()); end != 2 {
				t.Errorf("fault %d at append %d: got %d events, want 2", fault, step, end)
			}
		}
	}
}

func TestMoveRaisesSourceAndTargetAndCanBeRepeated(t *testing.T) {
	source, sourceDir := openFormat1(t)
	target, targetDir := openFormat1(t)

	for range 2 {
		if _, err := Move(t.Context(), "lab", source, target, nil); err != nil {
			t.Fatal(err)
		}
		wantRaised(t, source, sourceDir)
		wantRaised(t, target, targetDir)
	}

	if state, _ := journal.ReadStoreState(t.Context(), source); state.Closed == nil {
		t.Error("the source is open")
	}
	if err := journal.ConfirmOpen(t.Context(), target); err != nil {
		t.Errorf("the target: %v", err)
	}
}
