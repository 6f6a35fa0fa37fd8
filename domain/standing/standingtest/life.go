package standingtest

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A life is a random sequence of events: clients order ops, people freeze and void orders, services crash and take
// over, and answers get lost.
type life struct {
	*World

	chance   *rand.Rand
	mu       sync.Mutex // guards chance, which the stores also use
	services [2]*Service
	orders   []signedop.StandingOrder
	own      map[int]*standing.OwnGuest
	asked    []standing.ClientOp
	names    int
	asking   sync.WaitGroup
}

// lease is the silence after which another service takes over.
const lease = 2 * time.Minute

// Live returns a world after a random life of some hours. Call it in a bubble.
func Live(tb testing.TB, seed uint64) *World {
	tb.Helper()
	l := &life{World: New(tb), chance: rand.New(rand.NewPCG(seed, 0)), own: make(map[int]*standing.OwnGuest)}
	l.Host.OnLaunch = func(op.Nonce) error {
		l.wait(0, 3*time.Second)
		if l.in(10) {
			return errors.New("the answer was lost")
		}
		return nil
	}
	l.Host.OnLook = func() { l.wait(0, []time.Duration{time.Millisecond, time.Second, 10 * time.Second}[l.number(3)]) }

	for i := range l.services {
		l.start(i)
	}
	l.settle()

	l.order()
	for range 50 {
		l.step()
	}

	l.asking.Wait()
	_ = clocktest.Clock{}.Wait(context.Background(), 10*time.Minute) // ops in flight end
	for _, s := range l.services {
		s.Stop()
	}
	return l.World
}

// in returns true with a probability of 1/n.
func (l *life) in(n int) bool { return l.number(n) == 0 }

func (l *life) number(n int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.chance.IntN(n)
}

func (l *life) wait(from, to time.Duration) {
	_ = clocktest.Clock{}.Wait(context.Background(), from+time.Duration(l.number(int(to-from))))
}

func (l *life) settle() { _ = clocktest.Clock{}.Wait(context.Background(), 2*lease) }

func (l *life) start(i int) {
	l.names++
	s := l.Start("node-"+string(rune('a'+l.names)), lease)
	s.Store.Change(func(f *storetest.Faulty) {
		f.OnAppend = func(storetest.AppendCall) storetest.Fault {
			if !l.in(25) {
				return 0
			}
			return []storetest.Fault{storetest.Lost, storetest.DoneButFailed, storetest.Late}[l.number(3)]
		}
		f.Before = func(storetest.AppendCall) {
			if l.in(4) {
				s.Store.Deliver(context.Background())
			}
		}
		f.OnRead = func(storetest.ReadCall) (int, error) {
			if l.in(200) {
				return 0, errors.New("the read broke off")
			}
			return 0, nil
		}
	})
	l.services[i] = s
}

func (l *life) service() *Service { return l.services[l.number(len(l.services))] }

// order adds a signed standing order.
func (l *life) order() {
	s := l.Order(func(s *signedop.StandingOrder) {
		s.Limits = []signedop.Limit{{Ops: 1 + l.number(4), Per: []string{"10m", "1h", "3h"}[l.number(3)]}, {Ops: 10 + l.number(20)}}
		s.ExpiresAt = s.NotBefore.Add(time.Hour * time.Duration(2+l.number(12)))
	})
	l.orders = append(l.orders, s)
	raw := Sign(l.tb, s)
	for range 20 {
		for _, service := range l.services {
			if _, err := service.Desk.Add(context.Background(), "laptop", "", raw); err == nil {
				return
			}
		}
		l.wait(time.Second, 20*time.Second)
	}
}

// try repeats a call until it succeeds, as a person would.
func (l *life) try(do func(*standing.Desk) error) {
	for range 20 {
		if do(l.service().Desk) == nil {
			return
		}
		l.wait(time.Second, 10*time.Second)
	}
}

func (l *life) step() {
	switch n := l.number(100); {
	case n < 60:
		for range 1 + l.number(4) {
			l.ask(100 + l.number(6))
		}
	case n < 85:
		l.wait(time.Second, 30*time.Minute)
	case n < 92:
		for range l.number(3) {
			l.ask(100 + l.number(6))
		}
		l.wait(0, 5*time.Second)

		l.try(func(d *standing.Desk) error {
			_, err := d.Freeze(context.Background(), "desk", "an incident")
			return err
		})
		if l.in(2) {
			l.ask(100 + l.number(6))
		}

		l.wait(time.Second, 10*time.Minute)
		l.unfreeze()
	case n < 94:
		l.ask(100 + l.number(6))
		l.wait(0, 5*time.Second)
		order := l.orders[len(l.orders)-1].Nonce
		l.try(func(d *standing.Desk) error {
			_, err := d.Void(context.Background(), "desk", order, "not needed")
			return err
		})
		l.order()
	case n < 95:
		l.order()
	case n < 98:
		i := l.number(len(l.services))
		dead := l.services[i]
		dead.Store.Cut()
		l.asking.Go(dead.Kill)
		l.start(i)
	default:
		l.wait(time.Hour, 3*time.Hour)
	}
}

func (l *life) unfreeze() {
	l.try(func(d *standing.Desk) error {
		_, f, err := d.List(context.Background())
		if err != nil || !f.Frozen {
			return err
		}
		_, err = d.Unfreeze(context.Background(), "laptop", l.SignUnfreeze(f.Number))
		return err
	})
}

// ask orders the destruction of a guest, which the client makes if there is none, or repeats an earlier order.
func (l *life) ask(vmid int) {
	if !l.Host.See(vmid).Found || l.in(12) {
		l.own[vmid] = nil
		for _, s := range l.services {
			if own, err := l.Make(s, vmid); err == nil {
				l.own[vmid] = &own
				break
			}
		}
	}

	a := l.Destroy(vmid, l.own[vmid])
	if len(l.asked) > 0 && l.in(4) {
		a = l.asked[l.number(len(l.asked))] // late, or again
	}
	l.asked = append(l.asked, a)

	first := l.number(len(l.services))
	services := slices.Concat(l.services[first:], l.services[:first])
	l.asking.Go(func() {
		for _, s := range services {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			_, err := s.Desk.Order(ctx, a)
			cancel()
			if err == nil || errors.Is(err, standing.ErrNotCovered) {
				return
			}
		}
	})

	if l.in(2) {
		l.wait(0, time.Second)
	}
}
