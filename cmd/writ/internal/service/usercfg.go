package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
)

// userConfigWarned is the interval between warnings about the size of user.cfg.
const userConfigWarned = time.Hour

// userConfigTTL is how long an idle service relies on a size that is far from the limit. Finding it takes ten requests.
const userConfigTTL = 15 * time.Minute

// A userConfig is the last known size of the host's user.cfg.
type userConfig struct {
	service *Service

	mu     sync.Mutex
	last   access.UserConfig // guarded by mu; zero if unknown
	warned time.Time         // guarded by mu
	readAt time.Time         // guarded by mu
	ops    eventstore.Cursor // guarded by mu; how far the ops had got at the last check
}

// watch is the periodic form of check. Only ops add tokens, so watch asks the host less often while there are no ops.
func (r *userConfig) watch(ctx context.Context, ops eventstore.Cursor) error {
	r.mu.Lock()
	if r.ops != ops {
		r.ops, r.readAt = ops, time.Time{}
	}
	fresh := r.last.Bytes < access.UserConfigWarn && clock.System{}.Now().Sub(r.readAt).Abs() < userConfigTTL
	r.mu.Unlock()
	if fresh {
		return nil
	}
	return r.check(ctx)
}

// check returns an error if user.cfg is too full for more tokens. If the host doesn't
// answer, it uses the last known size.
func (r *userConfig) check(ctx context.Context) error {
	s := r.service
	if s.Host.Mode() != access.ModeAttempt {
		return nil // nothing is added to that file
	}

	now := clock.System{}.Now()
	u, err := s.Host.Access.UserConfig(ctx)
	s.reportTo(attention.MeasuringUsers)(err)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // not while the service is stopping
			s.opts.Log.Warn("can't determine the size of the host's user.cfg, retrying", "err", err)
		}
		u = r.last
	} else {
		r.readAt = now
	}
	r.last = u

	switch {
	case u.Bytes >= access.UserConfigStop:
		return errors.New(pvehost.UserConfigSize(u) + ": " + pvehost.UserConfigRemedy(u))
	case u.Bytes >= access.UserConfigWarn && now.Sub(r.warned) >= userConfigWarned:
		r.warned = now
		s.opts.Log.Warn("the host's user.cfg is filling up; launching stops before it is full",
			"detail", pvehost.UserConfigSize(u)+": "+pvehost.UserConfigRemedy(u))
	}
	return nil
}

// lastSize returns the last known size, or false.
func (r *userConfig) lastSize() (size, most, attempts int, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last.Bytes, access.UserConfigMax, r.last.Attempts, r.last.Bytes > 0
}

// attention warns while there is still time to make room. Once launching has stopped, that has its own entry.
func (r *userConfig) attention(context.Context) ([]attention.Entry, error) {
	r.mu.Lock()
	u := r.last
	r.mu.Unlock()
	if u.Bytes < access.UserConfigWarn || u.Bytes >= access.UserConfigStop || !r.service.Engine.Leadership().Leads {
		return nil, nil
	}
	return []attention.Entry{attention.OfFillingUserConfig(u.Bytes*100/access.UserConfigMax, pvehost.UserConfigRemedy(u))}, nil
}
