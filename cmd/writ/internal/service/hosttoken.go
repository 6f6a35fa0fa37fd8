package service

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// hostTokenEvery is how often the service reads when its API token expires.
const hostTokenEvery = time.Hour

// hostToken is the term of the API token, as it was last read. An expired token can't read it again.
type hostToken struct {
	service *Service

	term atomic.Pointer[access.TokenTerm] // nil until it was read
}

// dueAt returns the token's expiry if the token should be renewed.
func (t *hostToken) dueAt(now time.Time) (expires time.Time, due bool) {
	term := t.term.Load()
	if term == nil || !term.Due(now) {
		return time.Time{}, false
	}
	return term.Expires, true
}

// start warns in time of an API token that expires. Each instance may have its own.
func (t *hostToken) start(_ context.Context, w *workers) error {
	w.run(func(ctx context.Context) {
		t.check(ctx)
		w.every(hostTokenEvery, t.check)
	})
	return nil
}

func (t *hostToken) check(ctx context.Context) {
	s := t.service
	// The check of readiness reports a host that doesn't answer, and doctor a token that can't see itself.
	if term, err := s.Host.Access.TokenTerm(ctx); err == nil {
		t.term.Store(&term)
	}
	if expires, due := t.dueAt(clock.System{}.Now()); due {
		s.opts.Log.Warn("the API token for Proxmox VE expires; run writ setup to renew it", "token", s.Host.Credential(),
			"expires", expires)
	}
}
