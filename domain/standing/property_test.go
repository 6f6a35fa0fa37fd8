package standing_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// Crashes, takeovers and lost answers never let a standing order exceed its limits, apply while void, frozen or
// expired, or destroy a guest that is not the client's own. The test only judges what reached the host, and the
// positions of events.
func TestStandingOrdersHoldInRandomLives(t *testing.T) {
	lives, many := uint64(4), slowtest.Wanted()
	if many {
		lives = 12
	}
	var met facts
	for seed := range lives {
		synctest.Test(t, func(t *testing.T) {
			w := standingtest.Live(t, seed)
			met.judge(t, seed, w)
		})
	}
	t.Logf("%+v", met)
	// Else the test would show little.
	if met.launches == 0 || (many && (met.launches < 40 || met.full == 0 || met.stopped == 0 || met.neverRan == 0)) {
		t.Errorf("%+v: too little has happened", met)
	}
}

// facts are what has happened in all lives.
type facts struct {
	launches int
	full     int // limits that were used up
	stopped  int // ops that were claimed, and stopped by void, freeze or expiry
	neverRan int // uses whose op never reached the host
}

// A stretch is a part of the ledger, by position; one without an end has a to of 0.
type stretch struct{ from, to eventstore.Position }

func (s stretch) holds(p eventstore.Position) bool { return s.from < p && (s.to == 0 || p < s.to) }

func (f *facts) judge(t *testing.T, seed uint64, w *standingtest.World) {
	t.Helper()
	orders := make(map[op.Nonce]signedop.StandingOrder)
	voided := make(map[op.Nonce]eventstore.Position)
	orderOf := make(map[op.Nonce]op.Nonce)
	announced := make(map[op.Nonce]eventstore.Position)
	var frozen []stretch
	for e, err := range w.Memory.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		switch e.Type {
		case op.TypeLaunching, op.TypeFailed:
			event, err := op.Decode(e.Type, e.Data)
			if err != nil {
				t.Fatal(err)
			}
			if failed, ok := event.(*op.Failed); ok {
				if slices.Contains([]string{string(gate.StandingVoid), string(gate.StandingFrozen), string(gate.Expired)}, failed.Reason) {
					f.stopped++
				}
				continue
			}
			announced[op.HeaderOf(event).Nonce] = e.Position
		case standing.TypeMade, standing.TypeVoided, standing.TypeUsed, standing.TypeFrozen, standing.TypeUnfrozen:
			event, err := standing.Decode(e.Type, e.Data)
			if err != nil {
				t.Fatal(err)
			}
			switch event := event.(type) {
			case *standing.Made:
				u, err := signedop.ParseStandingOrder(event.Envelope)
				if err != nil {
					t.Fatal(err)
				}
				orders[event.Order] = u.Unverified()
			case *standing.Voided:
				voided[event.Order] = e.Position
			case *standing.Used:
				order, _ := standing.OrderOfStream(string(e.Stream))
				orderOf[event.Nonce] = order
			case *standing.Frozen:
				if n := len(frozen); n == 0 || frozen[n-1].to > 0 {
					frozen = append(frozen, stretch{from: e.Position})
				}
			case *standing.Unfrozen:
				frozen[len(frozen)-1].to = e.Position
			}
		}
	}
	of := make(map[op.Nonce][]hosttest.Launch)
	once := make(map[op.Nonce]bool)
	for _, l := range w.Host.Launches() {
		order, known := orderOf[l.Nonce]
		at := announced[l.Nonce]
		void, isVoid := voided[order]
		switch {
		case !known:
			t.Errorf("life %d: an op reached the host that was never counted", seed)
		case once[l.Nonce]:
			t.Errorf("life %d: an op reached the host twice", seed)
		case isVoid && void < at:
			t.Errorf("life %d: an op was announced after its standing order was taken back, and sent", seed)
		case slices.ContainsFunc(frozen, func(s stretch) bool { return s.holds(at) }):
			t.Errorf("life %d: an op was announced during a freeze, and sent", seed)
		case !l.At.Before(orders[order].ExpiresAt.Add(3 * time.Second)): // for as long as the host takes to let it in
			t.Errorf("life %d: an op was sent at %s under a standing order until %s", seed, l.At, orders[order].ExpiresAt)
		case !l.Guest.Found:
			t.Errorf("life %d: a request met no guest", seed)
		}
		once[l.Nonce] = true
		of[order] = append(of[order], l)
	}
	f.judgeNumbers(t, seed, w.Host.Launches())
	f.launches += len(once)
	f.neverRan += len(orderOf) - len(once)
	for order, all := range of {
		f.judgeLimits(t, seed, orders[order], all)
	}
}

func (f *facts) judgeLimits(t *testing.T, seed uint64, order signedop.StandingOrder, all []hosttest.Launch) {
	t.Helper()
	for _, l := range order.Limits {
		per, err := l.Period()
		if err != nil {
			t.Fatal(err)
		}
		if len(all) >= l.Ops {
			f.full++
		}
		for i := l.Ops; i < len(all); i++ {
			if per == 0 || all[i].At.Sub(all[i-l.Ops].At) < per-slow {
				t.Errorf("life %d: %d ops within %s, %d in %q are allowed", seed, l.Ops+1, all[i].At.Sub(all[i-l.Ops].At), l.Ops, l.Per)
			}
		}
	}
}

// slow is the host's way from a request to its effect.
const slow = 3 * time.Second

// judgeNumbers looks for two guests of one number that went within an hour, whatever let them.
func (f *facts) judgeNumbers(t *testing.T, seed uint64, all []hosttest.Launch) {
	t.Helper()
	for i, later := range all {
		for _, earlier := range all[:i] {
			if later.Guest.VMID == earlier.Guest.VMID && later.At.Sub(earlier.At) < gate.VMIDCooldown-slow {
				t.Errorf("life %d: two guests were destroyed under number %d within %s", seed, later.Guest.VMID, later.At.Sub(earlier.At))
			}
		}
	}
}
