// Package pastapi answers the reads of the HTTP API for an earlier moment of a ledger, without a service or a host.
//
// It computes no answer itself. It copies the events up to that moment into a temporary store, and runs the service's own
// projections, desks and handlers over them, like a standby whose clock has stopped.
package pastapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// A Ledger is a ledger as it was at one moment. It is the transport for an HTTP client of localhost.
type Ledger struct {
	Moment
	// LastEvent is the time of the event at the moment's position. IsEnd reports that no event follows it.
	LastEvent time.Time
	IsEnd     bool
	// Warnings are reasons why the service may have known more at that time.
	Warnings []string

	dir          string // for temporary files
	agent        string // that took over last
	hasLateCalls bool
	hasAdvice    bool // an op has needed people
	hasResidue   bool // an op may have left disks behind
	gateways     instances.Gateways
	store        *store
	views        *pebbleviews.Store
	byName       map[string]view
	newMeter     func(verb string) *console.ProgressMeter
	running      sync.WaitGroup
	handler      http.Handler
	prepare      map[string][]func() error // what the routes below /v1/TOPIC need first
}

// storeName appears in cursors.
const storeName = "export"

// Load checks the hash chains of a source, and returns its ledger at a time or a position. The zero Moment means the last
// event. After an error, or once the caller has called release, nothing remains on disk.
func Load(
	ctx context.Context, src audit.Reader, wanted Moment, newMeter func(verb string) *console.ProgressMeter,
) (_ *Ledger, release func(), err error) {
	dir, err := os.MkdirTemp("", "writ-past-")
	if err != nil {
		return nil, nil, fmt.Errorf("%w; set $TMPDIR to use another folder for temporary files", err)
	}

	s := &store{id: src.LedgerID(), streams: make(map[eventstore.StreamID]*stream)}
	l := &Ledger{IsEnd: true, dir: dir, store: s, newMeter: newMeter, byName: make(map[string]view)}
	ctx, cancel := context.WithCancel(ctx)
	release = func() {
		cancel()
		l.running.Wait()
		if l.views != nil {
			_ = l.views.Close()
		}
		_ = s.file.Close()
		_ = os.RemoveAll(dir)
	}

	if s.file, err = os.CreateTemp(dir, "events"); err == nil {
		_ = os.Remove(s.file.Name()) // it holds writs, so not even a kill should leave it behind; this fails on Windows
		s.writer = bufio.NewWriterSize(s.file, 1<<20)
		err = (&loader{Ledger: l, wanted: wanted}).load(ctx, src)
	}
	if err == nil {
		l.views, err = pebbleviews.Open(filepath.Join(dir, "views"), pebbleviews.Options{MemTableBytes: 32 << 20}) // fewer compactions
	}
	if err == nil {
		err = l.assemble(ctx)
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return l, release, nil
}

// A view is only built when an answer needs it. Most answers need one.
type view struct {
	*projections.Runner
	data  projections.ViewStore
	build func() error
}

func (l *Ledger) newView(ctx context.Context, p projections.Projection) view {
	data, _ := l.views.View(p.Name()) // it only rejects invalid names
	runner := projections.New(l.store, storeName, data, p, slog.New(slog.DiscardHandler))
	l.byName[p.Name()] = view{runner, data, sync.OnceValue(func() error { return l.build(ctx, runner) })}
	return l.byName[p.Name()]
}

// built returns a view after its build. If that has failed, the view's readers get the error.
func (l *Ledger) built(p projections.Projection) *projections.Runner {
	v := l.byName[p.Name()]
	_ = v.build()
	return v.Runner
}

func (l *Ledger) build(ctx context.Context, runner *projections.Runner) (err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer func() {
		if err != nil {
			stop(err) // or readers would wait forever
		}
	}()

	replay := projections.NewReplay(l.store)
	_ = replay.Add(ctx, runner) // Run meets the same error
	l.running.Go(func() { replay.Run(ctx) })
	l.running.Go(func() { _ = runner.Run(ctx) }) // Lag has its error

	meter := l.newMeter("replayed")
	defer meter.End()
	for {
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		_ = runner.WaitCaughtUp(brief)
		cancel()
		lag := runner.Lag()
		if err := errors.Join(ctx.Err(), lag.Err); err != nil || lag.CaughtUp {
			return err
		}
		done := uint64(l.store.countUpTo(lag.Applied))
		meter.Show(console.Progress{Events: done, Done: done, Total: uint64(len(l.store.events))})
	}
}
