//go:build slow || long

package service

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/op"
)

// The host drops the token of a destroy from the recycle bin long before its writ expires. These tests simulate the worst case for that.
// writ's machine is reset with its memory, to a time before the destroy. People have restored the guest exactly as it was, and the host
// no longer lists any of the tasks. All that is left of the newest copy is the token of a later op.

func attemptTokens(sim *pvesim.Sim) (ids []string) {
	for line := range strings.Lines(sim.UserConfig()) {
		if strings.HasPrefix(line, "token:"+simcluster.ServiceUser+"!w-") {
			ids = append(ids, strings.Split(line, ":")[1])
		}
	}
	return ids
}

func leaveOnlyLaterToken(sim *pvesim.Sim) {
	for _, id := range attemptTokens(sim) {
		sim.EditUserConfig(func(users *cluster.UserConfig, _ func() string) { users.RemoveToken(id) })
	}
	_, _ = sim.AddToken(simcluster.ServiceUser+"!"+access.TokenName(op.NonceOf(newClaim()), 1), pvesim.Token{Expire: access.VoidExpiry})
}

func (s *binSite) wantHaltedWithGuest() {
	s.tb.Helper()
	sleep(2 * time.Minute)
	if _, there := s.sim.Guest(firstInBin); !there || s.service.Engine.Suspended() == nil {
		s.tb.Errorf("the guest is there: %t; launching is stopped: %v", there, s.service.Engine.Suspended())
	}
}

// The machine goes on after each of the destroy's calls in turn, with its clock still in the past.
func TestResetMachineWithOldClockDoesNotRepeatDestroy(t *testing.T) {
	t.Parallel()
	for calls, wasReset := int64(1), true; wasReset; calls++ {
		wasReset = false
		t.Run(fmt.Sprint("after call ", calls), func(t *testing.T) {
			var left atomic.Int64
			var sent, reset atomic.Bool
			s := newCISite(t, 2)
			s.onAdmit = func(r pvesim.Request) {
				if r.Method == "DELETE" && strings.Contains(r.Path, "/qemu/") {
					sent.Store(true)
				}
				if !sent.Load() && left.Add(-1) == 0 {
					reset.Store(true)
					leaveOnlyLaterToken(s.sim)
					_ = s.sim.Node("pve1", pvesim.NodeControl{Skew: new(engine.BinCredentialLifetime)}) // the node exists
				}
			}
			s.inBubble(t, func(t *testing.T) {
				s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
				ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}.removeAll(t, firstInBin, 1)
				sleep(ciUndo - time.Second)
				left.Store(calls)
				sleep(10 * time.Second)
				if wasReset = reset.Load(); wasReset {
					s.wantHaltedWithGuest()
				} else if !sent.Load() || calls < 20 {
					t.Error("the destroy's calls weren't all reached")
				}
			})
		})
	}
}

// By its corrected clock, the machine hasn't compared its ledger with the host for long. Its guest is due before it is sure of the result.
func TestResetMachineWithRightClockDoesNotRepeatDestroy(t *testing.T) {
	t.Parallel()
	watchRemoval(t, func(t *testing.T, w *watchedRemoval) {
		w.remove()
		unlisted, err := w.sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/access/users/*/token", Status: 596, Times: -1})
		w.must(err)
		leaveOnlyLaterToken(w.sim)
		w.afterNext(bin.TypeDayCame, unlisted.Remove)
		wantInOrder(t, w.passDay(), op.TypeLaunching, op.TypeFailed)
		w.wantHaltedWithGuest()
	})
}

func TestTokenOfDestroyFromRecycleBinStaysUntilLaterOpHasOne(t *testing.T) {
	t.Parallel()
	s := newCISite(t, 3)
	s.inBubble(t, func(t *testing.T) {
		hasToken := func(vmid int) bool { return strings.Contains(s.sim.UserConfig(), fmt.Sprintf("qemu/%d ", vmid)) }
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
		tool.removeAll(t, firstInBin, 1)
		sleep(ciUndo + time.Minute)
		tool.removeAll(t, firstInBin+1, 1)
		if sleep(engine.BinCredentialLifetime - 2*time.Minute); !hasToken(firstInBin) {
			t.Error("the first token is gone too early")
		}
		if sleep(3 * ciUndo); hasToken(firstInBin) || !hasToken(firstInBin+1) {
			t.Errorf("want only the newest token:\n%s", s.sim.UserConfig())
		}
	})
}
