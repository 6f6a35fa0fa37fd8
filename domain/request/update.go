package request

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func (d *Desk) journal(n op.Nonce) journal.Updater[History] {
	return journal.New(d.cfg.Store, d.cfg.Clock, streamOf(n))
}

// update appends the event that decide returns for an existing request, if any. It calls decide again if
// another event was appended first.
func (d *Desk) update(ctx context.Context, n op.Nonce, decide func(History) (Event, error)) (History, error) {
	var refused error
	h, err := d.journal(n).Update(ctx, func(h History) (journal.Event, error) {
		if h.State == "" {
			refused = ErrNotFound
			return nil, refused
		}

		e, err := decide(h)
		refused = err
		if e == nil || err != nil {
			return nil, err
		}
		return e, nil
	})

	switch {
	case errors.As(err, new(*journal.UnclearError)):
		d.markDirty(n)
		return h, unavailable("the ledger did not confirm the change: %v", err).AdviseRetry()
	case refused != nil:
		return h, refused
	case err != nil:
		return h, unavailable("the request can't be read or changed: %v", err).AdviseRetry()
	}

	d.updateCache(h)
	return h, nil
}

// header returns the header of the next event in a request's stream.
func (rd *Reader) header(h History, n op.Nonce, epoch uint64) Header {
	at := latest(rd.cfg.Clock.Now().UTC(), h.newest()) // the clock may have been set back
	return Header{Nonce: n, Agent: rd.cfg.Identity.Site.Agent, Instance: rd.cfg.Identity.Instance, Epoch: epoch, At: at}
}
