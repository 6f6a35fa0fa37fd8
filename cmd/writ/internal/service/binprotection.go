package service

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	// guestsWithoutPause is how many waiting guests can be checked at every call of status. Each further guest adds a second to the
	// pause between checks, because the web page polls the status.
	guestsWithoutPause = 10
	maxProtectionPause = time.Minute
)

// unprotected finds the waiting guests whose protection people have removed on the host. No list of the host shows that, so the
// keeper would only notice it with its daily check. It records their keeps, and lists those for which that fails.
func (l look) unprotected(ctx context.Context, guests []request.Recycled) (all []attention.Entry) {
	s := l.service
	pause := min(maxProtectionPause, time.Duration(len(guests)-guestsWithoutPause)*time.Second)
	if last := s.protectionCheckedAt.Load(); !l.askHost || (last != nil && l.now.Sub(*last).Abs() < pause) {
		return nil
	}
	s.protectionCheckedAt.Store(&l.now)
	ctx, cancel := context.WithTimeout(ctx, attentionTimeout/2)
	defer cancel()
	for _, i := range rand.Perm(len(guests)) { //nolint:gosec // shuffled, so that a timeout doesn't always skip the same guests
		g := &guests[i]
		if ctx.Err() != nil || g.Wait.Detaching || !slices.Contains([]bin.State{bin.StateWaiting, bin.StateDue}, g.OrderStatus().Guest) {
			continue
		}
		config, err := s.Host.PeekConfig(ctx, op.Target{Node: g.Node, Guest: &g.Guest})
		if err == nil && !config.Seen.Protection && s.Desk.Refresh(ctx, g.Guest.VMID) != nil {
			all = append(all, attention.OfUnprotected(g))
		}
	}
	return all
}
