package service

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/status"
)

// damage reads the ops that failed half-way, and those that succeeded on the same targets. The view sorts ops by their start, which
// can be days before their end. Each query reads one page, so that a busy ledger can't slow the status down.
func (l look) damage(ctx context.Context) ([]attention.Entry, error) {
	view, damaged := status.New(l.service.views.of(status.View{})), make(map[string]bool)
	q := status.Query{From: l.now.AddDate(0, 0, -7), Current: true, Limit: status.MaxLimit}
	q.Selects = func(o *status.Op) bool {
		mayBeDamaged := o.Effect == op.EffectPartial || o.Effect == op.EffectUnknown
		return mayBeDamaged && l.now.Sub(o.Since) < attention.DamageShown
	}
	failed, err := view.List(ctx, q)
	if err == nil {
		failed.Ops, err = l.withSeenDamage(ctx, failed.Ops)
	}
	if err != nil || len(failed.Ops) == 0 {
		return nil, err
	}

	brief, cancel := context.WithTimeout(ctx, attentionTimeout/2)
	defer cancel()
	failed.Ops = slices.DeleteFunc(failed.Ops, func(o status.Op) bool { return l.isRestored(brief, o) })
	for _, o := range failed.Ops {
		damaged[o.Target.Key()] = true
	}
	q.Selects = func(o *status.Op) bool { return o.Effect == op.EffectDone && damaged[o.Target.Key()] }
	succeeded, err := view.List(ctx, q)
	var ended []attention.EndedOp
	for _, o := range append(failed.Ops, succeeded.Ops...) {
		ended = append(ended, attention.EndedOp{Nonce: o.Nonce, Class: o.Class, Target: o.Target, Name: o.Name, Effect: o.Effect, At: o.Since})
	}
	return attention.OfDamage(ended, l.now), err
}

// withSeenDamage keeps an op whose effect is unknown only if writ saw damage. The view has no evidence, so this reads the op.
func (l look) withSeenDamage(ctx context.Context, failed []status.Op) (damaged []status.Op, _ error) {
	store := l.service.Store
	for _, row := range failed {
		if row.Effect == op.EffectUnknown {
			o, err := journal.LoadOp(ctx, store, store.LedgerID(), row.Nonce)
			if err != nil {
				return nil, journal.Redact(row.Nonce, err)
			}
			if o.Failed == nil || !o.Failed.ShowsDamage() {
				continue
			}
		}

		row.Effect = op.EffectPartial
		damaged = append(damaged, row)
	}
	return damaged, nil
}

// isRestored reports whether the host has restored the guest of a failed op. A lost container's VMID is free, so restoring it
// doesn't take an op.
func (l look) isRestored(ctx context.Context, o status.Op) bool {
	if _, known := l.service.restoredAfter.Load(o.Nonce); known || !l.askHost || o.Target.Guest == nil {
		return known
	}
	restored, _ := l.service.Host.RestoredAfter(ctx, o.Target.Guest.VMID, o.UPID) // after an error, the guest stays listed
	if restored {
		l.service.restoredAfter.Store(o.Nonce, true)
	}
	return restored
}
