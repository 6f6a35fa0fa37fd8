//go:build slow || long

package admin

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

func TestCopyRefusesHalfOfAbandonedMove(t *testing.T) {
	for name, abandon := range map[string]func(*move){
		"with all events": (*move).runUntilClosing,
		"without events": func(m *move) {
			half, err := ledger.CreateTarget(t.Context(), m.to, movedLedger, quiet)
			must(t, err)
			must(t, half.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMove(t, targetKind{})
			abandoned := m.to
			abandon(m)
			m.to = newMove(t, targetKind{}).to
			must(t, m.run())

			m.to = abandoned
			before := m.snapshot()
			wantError(t, m.run(), "left from another move")

			if after := m.snapshot(); after != before {
				t.Errorf("got %s\nwant %s", after, before)
			}
		})
	}
}

func TestCopyStopsIfRivalMoveClosesSource(t *testing.T) {
	for rival, want := range map[string]string{"esdb-other": "has moved to a database", ledger.EmbeddedName: "another move has closed"} {
		t.Run(rival, func(t *testing.T) {
			m := newMove(t, targetKind{})
			source := storetest.NewFaulty(m.source)
			source.After = func(storetest.AppendCall, eventstore.Appended, error) {
				if m.sourceIsOpen() { // the move has just taken over
					must(t, leader.CloseStore(t.Context(), m.source, op.StoreClosed{At: m.app.Now(), By: "bob", To: rival}))
				}
			}

			wantError(t, m.runFrom(source), want)

			m.want("closed, lacks 0")
		})
	}
}

func TestCopyExplainsEmptyFolder(t *testing.T) {
	m := newMove(t, targetKind{})
	folder := m.to.Store.Embedded.Path
	for _, made := range []string{folder, filepath.Join(folder, "lost+found")} {
		must(t, os.Mkdir(made, 0o700))
		wantError(t, m.run(), "remove it, or name a new folder inside it")
	}

	m.to.Store.Embedded.Path = filepath.Join(folder, "ledger")
	must(t, m.run())
	m.want("finished")
}

// copyBetweenFolders returns the flags for moving a new ledger to a path beside its configuration.
func copyBetweenFolders(t *testing.T, path string) copyFlags {
	from := sitetest.New(t, t.TempDir())
	text, err := os.ReadFile(from)
	must(t, err)

	to := filepath.Join(filepath.Dir(from), "new.yaml")
	must(t, os.WriteFile(to, bytes.Replace(text, []byte("path: ledger"), []byte("path: "+path), 1), 0o600))
	return copyFlags{config: from, to: to, yes: true}
}

func TestCopyRefusesTargetInsideSource(t *testing.T) {
	a := newMove(t, targetKind{}).app
	for _, path := range []string{"ledger/new", "link/deeper/new"} {
		f := copyBetweenFolders(t, path)
		must(t, os.Symlink("ledger", filepath.Join(filepath.Dir(f.to), "link")))

		wantError(t, a.copyStore(t.Context(), f), "is inside the present ledger's folder")
	}
}

func TestInterruptedCopySaysToRepeatIt(t *testing.T) {
	a, f := newMove(t, targetKind{}).app, copyBetweenFolders(t, "moved")
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()

	wantError(t, a.copyStore(ctx, f), "repeat this command")
}

// Compose would otherwise take the database for a lost volume.
func TestHalfCountsAsLedgerOfDatabase(t *testing.T) {
	m := newMove(t, targetKind{database: true})
	want := func(want bool) {
		t.Helper()
		if exists, err := ledger.ExistsIn(t.Context(), m.to.Store.EventStoreDB); exists != want || err != nil {
			t.Errorf("got %t, %v, want %t", exists, err, want)
		}
	}

	want(false)
	m.runUntilClosing()
	want(true)
}
