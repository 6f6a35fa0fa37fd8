package request

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// A restored ledger lacks the guests that were removed after its backup. The desk adopts each one with a request of its own, and
// voids that request once the guest is on record. The guest is then stranded, so people can keep it or request it again.
// Guests on a node that is off are checked when it is back. That is no failure, because some nodes are always off.

const (
	adoptedReason = "it was removed after the backup from which writ was restored"
	// adoptPause is the pause while guests remain. Each try can read every guest of the cluster.
	adoptPause = time.Minute
)

// restoreProgress is the result of the last try of SettleRestore.
type restoreProgress struct {
	lock    chan struct{} // holds one element while a caller uses the other fields
	done    bool
	failure error
	retryAt time.Time
}

// SettleRestore brings the recycle bin up to date after a restore, and returns why it still lacks a guest. Only the leader does
// anything. A restore needs a restart, so one success lasts for the process.
func (d *Desk) SettleRestore(ctx context.Context) error {
	epoch, halted := d.acceptingEpoch()
	if neverRestored := d.cfg.Identity.Site.Ledger == string(d.cfg.Store.LedgerID()); neverRestored || halted != nil {
		return nil // status lists a halt
	}

	p := &d.restore
	if !wait.ForSlot(ctx, p.lock) {
		return errors.New("writ is still comparing the recycle bin with Proxmox VE")
	}
	defer func() { <-p.lock }()

	if p.done || d.cfg.Clock.Now().Before(p.retryAt) {
		return p.failure
	}
	if err := d.initTermBriefly(ctx, epoch); err != nil {
		return err
	}

	d.strandRestored(ctx, epoch)
	if isFirstTry := p.retryAt.IsZero(); isFirstTry {
		d.refreshStranded(ctx, epoch)
	}
	finished, failure := d.adoptMarked(ctx, epoch)
	p.failure = failure
	if ctx.Err() == nil {
		p.done, p.retryAt = finished && failure == nil, d.cfg.Clock.Now().Add(adoptPause)
	}
	return p.failure
}

// strandRestored voids the orders from before the restore now, so that no list promises to destroy their guests.
func (d *Desk) strandRestored(ctx context.Context, epoch uint64) {
	for _, n := range d.cachedOpenRequests(func(entry *cacheEntry) bool { return entry.hasWait }) {
		if h, err := d.load(ctx, n); err == nil && h.State == StateOpen && d.predatesRestore(h) {
			_ = d.reconcileWaiting(ctx, epoch, h) // Reconcile tries again
		}
	}
}

// refreshStranded looks at the guests that were stranded before the restore. They have no open request, and since the backup their VMIDs
// may have gone to other guests, which the gateway would hide from their tools. After an error, the keeper's first round does the same.
func (d *Desk) refreshStranded(ctx context.Context, epoch uint64) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()

	streams, _ := d.cfg.Views.Guests(ctx)
	for _, stream := range streams {
		if g, err := d.keeper.Load(ctx, stream); err == nil && g.State == bin.StateStranded {
			_ = d.keeper.Refresh(ctx, epoch, stream)
		}
	}
}

// adoptMarked checks the guests that the restore has listed, and records which of them remain.
func (d *Desk) adoptMarked(ctx context.Context, epoch uint64) (finished bool, _ error) {
	restores := journal.NewAppender(d.cfg.Store, bin.RestoreStream)
	rec, recorded, err := restores.Head(ctx)
	if err != nil || !recorded {
		return true, err
	}
	found, err := op.DecodeAs(rec.Type, rec.Data, new(bin.MarksFound))
	if err != nil || len(found.Guests) == 0 {
		return true, err
	}

	isOff, err := d.findOffline(ctx)
	if err != nil {
		return false, err
	}

	var errs []error
	rest := bin.MarksFound{At: d.cfg.Clock.Now().UTC()}
	for _, target := range found.Guests {
		if isOff(target.Owner()) {
			rest.Guests = append(rest.Guests, target)
		} else if err := d.adopt(ctx, epoch, target, found.At); err != nil {
			rest.Guests, errs = append(rest.Guests, target), append(errs, fmt.Errorf("%s: %w", target, err))
		}
	}

	if len(rest.Guests) < len(found.Guests) { // after a crash before this, the next leader checks them all again
		_, err = restores.Append(ctx, bin.RestoreStream, bin.TypeMarksFound, func(uint64) ([]byte, error) { return op.Marshal(rest) })
	}
	return len(rest.Guests) == 0, errors.Join(append(errs, err)...)
}

// findOffline returns a function that reports whether a guest's node is off.
func (d *Desk) findOffline(ctx context.Context) (func(vmid int) bool, error) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	offline, err := d.cfg.Host.OfflineNodes(ctx)
	if err != nil {
		return nil, err
	}
	listed, err := d.cfg.Host.GuestStates(ctx)
	return func(vmid int) bool { return slices.Contains(offline, listed[vmid].Node) }, err
}

// compareAgain reads a guest, and brings its stream up to date.
func (d *Desk) compareAgain(ctx context.Context, epoch uint64, target op.Target) (g bin.Guest, _ op.Observed, _ error) {
	stream := bin.StreamOf(target)
	brief, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	seen, err := d.cfg.Host.ReadOwnMarks(brief, target)
	if err != nil {
		return g, seen, err
	}
	if g, err = d.keeper.Load(ctx, stream); err == nil && g.State.Active() {
		err = d.keeper.Refresh(ctx, epoch, stream) // its wait may be that of an earlier guest
	}
	if err != nil {
		return g, seen, err
	}
	err = bin.CarryKeep(ctx, d.cfg.Store, d.cfg.Clock, d.cfg.Identity, stream, func(now bin.Guest) *bin.KeepCarried {
		g = now
		return now.KeepAfterRestore(seen)
	})
	return g, seen, err
}

func (d *Desk) adopt(ctx context.Context, epoch uint64, target op.Target, foundAt time.Time) error {
	g, seen, err := d.compareAgain(ctx, epoch, target)
	if err != nil || g.State.Active() || g.OrderedAt.After(foundAt) {
		return err
	}

	inUse := !seen.Protection || (seen.Status == "running" && seen.Lock != "backup")
	if seen.InBin == "" || inUse {
		return nil
	}

	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: target.Guest}}
	if seen.HAManaged {
		in.Params.Purge = new(true) // the host refuses the destroy otherwise
	}
	// A tool's guest isn't given back when its request expires. But a tool's request for a kept guest would wait for an approval.
	by := Caller{Name: bin.ByRestore, Owner: "writ-restore", Tool: bin.Covering(g.Keeps, bin.IdentityOf(seen)) == nil}
	r, err := d.Make(ctx, by, Spec{Intent: in, Reason: adoptedReason})
	if err != nil {
		return err
	}

	h, err := d.load(ctx, r.Nonce)
	if err != nil || h.State != StateOpen {
		return err
	}
	return d.reconcileWaiting(ctx, epoch, h)
}

// OpenInLedger returns the requests that have no end on record. It reads all requests, so it is for commands without a service.
func OpenInLedger(ctx context.Context, ledger journal.Ledger) ([]op.Nonce, error) {
	open := make(map[op.Nonce]bool)
	for e, err := range ledger.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		n, isRequest := NonceOfStream(string(e.Stream))
		if isRequest && (e.Type == TypeMade || e.Type == TypeApproved) {
			open[n] = true
		} else {
			delete(open, n)
		}
	}
	return slices.Sorted(maps.Keys(open)), nil
}
