package orders

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A stay is what lists of tasks know about a guest's time in the recycle bin.
type stay struct {
	id    op.Nonce
	ended bool
	kept  string // see KeptNote
}

// Recycled reports whether the task has ended with its guest in the recycle bin.
func (t Task) Recycled() bool { return t.recycled }

// KeptNote returns a few words for the row of a task whose guest was kept after it went into the recycle bin; "" for other tasks.
func (d *Desk) KeptNote(ctx context.Context, t Task) (string, error) {
	if !t.recycled {
		return "", nil
	}
	d.mu.Lock()
	s, known := d.stays[t.Order.Nonce]
	d.mu.Unlock()
	if s.ended {
		return s.kept, nil
	}
	if !known {
		h, err := request.Load(ctx, d.cfg.Store, t.Order.Nonce)
		if err != nil {
			return "", err
		}
		s.id = h.Order.SetAside
	}
	events, err := d.eventsOfStay(ctx, t.Order.Intent.Target, s.id)
	if err != nil {
		return "", err
	}
	for _, e := range events {
		switch e := e.(type) {
		case *bin.Kept:
			s.ended, s.kept = true, "kept, not destroyed"
			if bin.IsCaller(e.By) {
				s.kept = "kept by " + personOf(e.By) + ", not destroyed"
			}
		case *bin.Destroyed, *bin.Vanished:
			s.ended = true
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.stays) >= maxDone {
		clear(d.stays) // they are read again
	}
	d.stays[t.Order.Nonce] = s
	return s.kept, nil
}
