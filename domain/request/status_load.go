package request

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Streams are the folded streams that describe one order. A stream that doesn't exist has its zero value.
type Streams struct {
	Call     *client.Order // at the gateway; it only matters until there is a request or an op
	Delays   client.Delays // of that call
	Request  History
	Writ     *signedop.Unverified // of the request, with its signatures; otherwise the op's, or nil
	Op       op.Op
	LateNoes []op.LateNo // oldest first

	Guest  bin.Guest // the target's stream as it is now, if the request makes it wait
	Wait   bin.Guest // the same stream as of the wait to which the order belongs: see bin.Guest.WaitOf
	Others []op.Op   // of that wait's other orders
	Stay   bin.Stay
	Facts  op.Facts // about the target, if they are on record

	Standing       gate.StandingRecord
	Frozen         bool
	FrozenAt       time.Time
	AwaitsShutdown bool
	Clone          Hold // a linked clone that won't be gone by its template's day

	Rollbacks Rollbacks      // of the whole ledger
	LateCalls []op.Contested // oldest first

	// The leader finds out the rest. A standby only knows the obstacles that the leader has recorded.
	Undecided bool        // recovery can't prove what became of the op
	Advice    *job.Advice // about an op in flight
	Obstacle  op.Obstacle // that has held the order back at the last try
	Backup    *bin.Backup // the last search
	Queued    bool        // behind another destroy on its storages
	Remark    string      // why an order that needs no help hasn't moved on
	Halt      Hold        // of the whole service

	ObstacleSince, RetryAt time.Time

	destroyedBy     op.Nonce              // another op, which has destroyed the request's guest
	signaturesAtEnd []gate.SignatureState // one for each approval, if the request has ended without running
}

// A Hold is something that stops an order. The zero value stops nothing.
type Hold struct {
	Why   string
	Since time.Time
}

// Exists reports whether anything about the order is on record.
func (in *Streams) Exists() bool {
	return in.Request.State != "" || in.Op.State != op.Absent || in.Call != nil
}

// A Loader reads the streams of orders. It needs no host and no leader. Readers that pass no policy to [StatusOf] only need Store.
type Loader struct {
	Store          journal.Ledger
	StandingOrders engine.StandingOrders
	Frozen         func(ctx context.Context) error // see StandingOrders.CheckNotFrozen
	Rollbacks      Rollbacks
}

// Load reads the streams of an order, which need not exist. It leaves Call to callers that know the order's client.
func (l Loader) Load(ctx context.Context, n op.Nonce) (Streams, error) {
	h, err := Load(ctx, l.Store, n)
	if err != nil {
		return Streams{}, err
	}
	return l.loadFor(ctx, n, h, nil)
}

// loadFor is Load for a caller that has read the request, and perhaps its guest. With an error, it returns the streams that it could
// read.
func (l Loader) loadFor(ctx context.Context, n op.Nonce, h History, guest *bin.Guest) (Streams, error) {
	in := Streams{Request: h, Rollbacks: l.Rollbacks}
	var errs []error
	loadOp := func(n op.Nonce) op.Op {
		o, err := journal.LoadOp(ctx, l.Store, l.Store.LedgerID(), n)
		if err != nil {
			errs = append(errs, err)
			return op.New(string(l.Store.LedgerID()), n)
		}
		return o
	}

	if h.State != "" {
		errs = append(errs, in.loadWait(ctx, l.Store, guest), in.parseWrit())
	}

	// An op's end is recorded before the ends of its request and its guest's wait, so the op is read last. Otherwise a guest that
	// the op has just destroyed would seem to have vanished.
	in.Op = loadOp(n)
	errs = append(errs, in.countAtEnd(ctx, l.Store))
	if in.Op.MayHaveLateNo() {
		noes, err := journal.LoadLateNoes(ctx, l.Store, n)
		in.LateNoes = noes
		errs = append(errs, err)
	}

	for _, other := range append(slices.Clip(in.Wait.Replaced), in.Wait.Request) {
		if other != n && other != "" {
			in.Others = append(in.Others, loadOp(other))
		}
	}
	if h.isStanding() && l.StandingOrders != nil {
		record, err := l.StandingOrders.Record(ctx, h.Order.StandingOrder)
		in.Standing, errs = record, append(errs, err)
	}

	if h.State == StateOpen {
		in.AwaitsShutdown = h.Order.After != "" && !job.Stopped(new(loadOp(h.Order.After)), h.Order.Target.Guest)
		in.Frozen = h.inBin() && l.Frozen != nil && l.Frozen(ctx) != nil
	}
	if !in.Exists() {
		delays, err := client.LoadDelays(ctx, l.Store, n)
		in.Delays, errs = delays, append(errs, err)
	}
	return in, errors.Join(errs...)
}

func (in *Streams) parseWrit() (err error) {
	in.Writ, err = in.Request.Writ()
	return err
}

func (in *Streams) loadWait(ctx context.Context, from journal.Ledger, guest *bin.Guest) error {
	h := in.Request
	if !h.hasWait() {
		return nil
	}
	var stayErr, err error
	if guest != nil {
		in.Guest = *guest
	} else {
		in.Guest, err = bin.Load(ctx, from, bin.StreamOf(h.Order.Target))
	}
	if h.inBin() {
		in.Stay, stayErr = bin.LoadStay(ctx, from, h.Order.SetAside)
	}
	if err == nil {
		in.Wait, err = in.Guest.WaitOf(ctx, from, h.Made.Nonce, h.Made.At)
	}
	in.Facts = in.Wait.Facts()
	return errors.Join(err, stayErr)
}
