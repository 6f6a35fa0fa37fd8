package notice

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/op"
)

// OfAttention returns the notice of a new entry in the list of what needs attention.
func OfAttention(o attention.Occurrence) Notice {
	return Notice{
		ID: "attention-" + op.DigestOf([]byte(o.Key)).String()[:16], Kind: Alarm, At: o.Since,
		Title: Plain(o.Text), Text: o.Remedy, Details: map[string]string{"attention": string(o.Kind)}, view: o.View,
	}
}

// SendUnrecorded tries once to send a notice to each recipient that lacks it, and only remembers that in memory. It is for the
// notice that the ledger is down, when Run can't work. Calls must not overlap.
func (s *Sender) SendUnrecorded(ctx context.Context, n Notice) {
	for _, r := range s.cfg.Recipients {
		if !r.wants(n) || s.unrecorded[r.Name] == n.ID {
			continue
		}
		err := r.Send(ctx, n, s.cfg.Page)
		if _, refused := errors.AsType[*RefusedError](err); err == nil || refused {
			s.unrecorded[r.Name] = n.ID
		}
		if err != nil {
			s.cfg.Log.Warn("can't send a notice", "recipient", r.Name, "err", err)
			continue
		}
		s.cfg.Observer.NoticeSent(r.Name)
	}
}
