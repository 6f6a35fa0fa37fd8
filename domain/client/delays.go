package client

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// DelayPrefix and an order's nonce make the name of the stream of its delays.
	DelayPrefix = "delay-"
	// TypeDelayed is the type of Delayed.
	TypeDelayed = "CallDelayed"
	// CallTimeout is how long a call may take to reach people or a standing order. Later, it would run as a surprise.
	CallTimeout = 15 * time.Minute
	// AwaitsAdmission is the reason of a call that is only waiting behind others. It chooses how the call is shown, so never reword it.
	AwaitsAdmission = "other deletions on its storage come first"
	// GaveUpAfterRestart begins the refusal of a call that an earlier leader had accepted, and that no client has waited for since. A
	// view finds dropped calls by it, for writ status and a notice, so never reword it.
	GaveUpAfterRestart = "writ gave up on this call after a restart"
	// maxDelays limits the reasons of one call. Some errors differ with each try, because they name a port or a time.
	maxDelays = 8
)

// Delayed says why a call has reached neither people nor a standing order yet. It is only recorded when the reason changes.
type Delayed struct {
	Nonce op.Nonce `json:"nonce"`
	Why   string   `json:"why"`
	// AuthID, Address and Page describe the caller, so that the next leader can continue the call.
	AuthID  string `json:"auth_id"`
	Address string `json:"address,omitempty"`
	Page    bool   `json:"page,omitzero"`
	// Disks are those that its guest had when the call arrived; nil if that is unknown.
	Disks []string `json:"disks,omitzero"`
	// Since is when the call arrived. If it repeats an order that was refused, RefusedAt identifies that refusal.
	Since     time.Time `json:"since"`
	RefusedAt time.Time `json:"refused_at,omitzero"`
	At        time.Time `json:"at"`
}

// Type implements journal.Event.
func (*Delayed) Type() string { return TypeDelayed }

// Delays are the reasons of an order's newest delayed call, the oldest first.
type Delays []*Delayed

// Current returns the newest reason, unless the order was refused after it.
func (all Delays) Current(o *Order) *Delayed {
	if len(all) == 0 || o == nil || !all[0].RefusedAt.Equal(o.refusedAt()) {
		return nil
	}
	return all[len(all)-1]
}

func (o *Order) refusedAt() time.Time {
	if o.Refused == nil {
		return time.Time{}
	}
	return o.Refused.At
}

func delayStream(n op.Nonce) journal.Stream[Delays] {
	return journal.Stream[Delays]{
		Name: DelayPrefix + string(n), Nonce: n, Correlation: string(n),
		Fold: func(all Delays, rec op.Record) (Delays, error) {
			e, err := op.DecodeAs(rec.Type, rec.Data, new(Delayed))
			if err != nil {
				return all, err
			}
			if len(all) > 0 && !all[0].RefusedAt.Equal(e.RefusedAt) {
				all = nil
			}
			return append(slices.Clip(all), e), nil
		},
	}
}

// LoadDelays reads the delays of an order.
func LoadDelays(ctx context.Context, from journal.Ledger, n op.Nonce) (Delays, error) {
	return delayStream(n).Load(ctx, from)
}

// Delay records why an order is delayed, unless that is its newest reason already.
func (b *Book) Delay(ctx context.Context, o *Order, e Delayed) error {
	e.Nonce, e.RefusedAt, e.Why, e.At = o.Nonce, o.refusedAt(), journal.FitText(e.Why), b.clock.Now().UTC()
	_, err := journal.New(b.store, b.clock, delayStream(o.Nonce)).Update(ctx, func(all Delays) (journal.Event, error) {
		if last := all.Current(o); last != nil {
			if last.Why == e.Why || len(all) >= maxDelays {
				return nil, nil
			}
			e.Since, e.Disks = last.Since, last.Disks
		}
		return &e, nil
	})
	return err
}
