package engine_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/refusal"
)

func TestInstanceSaysWhyItAcceptsNothing(t *testing.T) {
	type status = engine.LeadershipStatus
	oldCopy := errors.New("an old copy")
	temporary := leader.NewSuspension(slog.New(slog.DiscardHandler))
	temporary.Suspend(leader.HostFull, errors.New("too many tokens"))

	for name, c := range map[string]struct {
		status   status
		space    error
		want     string
		isHalted bool
	}{
		"standby":             {status: status{Leader: "b"}, want: "the leader is b"},
		"halted standby":      {status: status{Leader: "b", Suspended: oldCopy}, want: "the leader is b"},
		"halted, and alone":   {status: status{Suspended: oldCopy}, want: "an old copy", isHalted: true},
		"halted leader":       {status: status{Leads: true, Suspended: oldCopy}, want: "an old copy", isHalted: true},
		"paused, and alone":   {status: status{Suspended: temporary.Suspended()}, want: "not the leader"},
		"paused leader":       {status: status{Leads: true, Suspended: temporary.Suspended()}, want: "too many tokens"},
		"login is rejected":   {status: status{ReadError: eventstore.ErrLoginRejected}, want: "see writ status"},
		"leader without room": {status: status{Leads: true}, space: errors.New("a full disk"), want: "a full disk"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := c.status.AcceptingEpoch("", func() error { return c.space })

			got, ok := errors.AsType[*refusal.UnavailableError](err)
			if !ok || !strings.Contains(got.Why, c.want) || got.Halted != c.isHalted {
				t.Errorf("got %#v, want %q with halted %t", err, c.want, c.isHalted)
			}
		})
	}
}
