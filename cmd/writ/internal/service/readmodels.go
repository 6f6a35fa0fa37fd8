package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/status"
)

// This file opens, rebuilds and deletes the views that a service keeps next to its ledger.

// DeleteViews deletes the read models, which may be ahead of this copy of the ledger. It fails if
// the folder contains anything else.
func DeleteViews(dir string) error { return pebbleviews.Delete(dir, pebbleviews.Options{}) }

// openView returns a view. Version b937523 could keep two copies of it, and a note of which one was in
// use. That version uses the first copy if the note is missing, so the note is deleted first.
func openView(ctx context.Context, store *pebbleviews.Store, name string) (*pebbleviews.View, error) {
	first := name
	if name == (status.View{}).Name() {
		first += "-a"
	}
	for _, old := range []string{name + "-plan", name + "-b"} {
		v, err := store.View(old)
		if err == nil {
			err = v.Clear(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return store.View(first)
}

// verifiedFor lets one command ask for the rebuild of each view, and read their tables only once.
const verifiedFor = 10 * time.Second

// checkRebuild refuses a rebuild on damaged tables. It could never end, and the service wouldn't be ready meanwhile.
func (v *views) checkRebuild(ctx context.Context) error {
	at := v.verifiedAt.Load()
	isFresh := at != nil && (clock.System{}).Now().Sub(*at) < verifiedFor
	if isFresh || v.store == nil { // some tests keep the views in memory
		return nil
	}

	// After any other error, such as a halt, the runners keep the request until the store works again.
	if err := v.store.Verify(ctx); errors.Is(err, pebbleviews.ErrDamaged) {
		return fmt.Errorf("nothing was rebuilt, because %w. %s", err, attention.RepairViews)
	}
	v.verifiedAt.Store(new(clock.System{}.Now()))
	return nil
}

// ResetViews is ClearViews for a folder that may be damaged. It then deletes all views. It returns the names of those that the next
// start rebuilds.
func ResetViews(ctx context.Context, dir string, names []string) (reset []string, _ error) {
	if errors.Is(verifyViews(ctx, dir), pebbleviews.ErrDamaged) {
		return ViewNames, DeleteViews(dir)
	}
	return names, ClearViews(ctx, dir, names) // which meets any other error again
}

func verifyViews(ctx context.Context, dir string) error {
	if _, err := os.Stat(dir); err != nil { // Open would create it
		return err
	}

	store, err := pebbleviews.Open(dir, pebbleviews.Options{})
	if err != nil {
		return err
	}
	return errors.Join(store.Verify(ctx), store.Close(), files.GiveToOwnerOf(dir, "."))
}

// ClearViews clears views, so that the next start rebuilds them. After an error some may be
// cleared.
func ClearViews(ctx context.Context, dir string, names []string) (err error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("views %s: there is no such folder, so the next start builds all views; is store.views right?", dir)
	}
	store, err := pebbleviews.Open(dir, pebbleviews.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	// Files that root has created must be readable for the service.
	defer func() { err = errors.Join(err, store.Close(), files.GiveToOwnerOf(dir, ".")) }()
	for _, name := range names {
		v, err := openView(ctx, store, name)
		if err == nil {
			err = v.Clear(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// UnfinishedOps lists the ops that need the service: those in flight, and those with a fence. No service
// may use the ledger meanwhile. views is the folder of its read models.
func UnfinishedOps(ctx context.Context, l *ledger.Ledger, views string) (unfinished []recoveryqueue.Item, err error) {
	store, err := pebbleviews.Open(views, pebbleviews.Options{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close(), files.GiveToOwnerOf(views, ".")) }()

	queue := new(recoveryqueue.Queue)
	data, err := openView(ctx, store, queue.Name())
	if err != nil {
		return nil, err
	}
	runner := projections.New(l, l.StoreName, data, queue, slog.New(slog.DiscardHandler))
	if err := runner.Open(ctx); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- runner.Run(ctx) }()
	err = runner.WaitCaughtUp(ctx)
	if err == nil {
		unfinished, err = recoveryqueue.New(data).List(ctx)
	}
	cancel()
	_ = <-ended // it returns the same error as WaitCaughtUp, or a cancellation
	return unfinished, err
}
