//go:build slow || long

package kills_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// A load submits new and old writs, also of ended operations, to the current service.
type load struct {
	t        *testing.T
	cluster  *databaseCluster
	audience string
	client   *http.Client
	rng      *rand.Rand
	calls    sync.WaitGroup

	mu         sync.Mutex // guards what follows, and rng
	base       string     // of the service, or "" while it is down
	up         chan struct{}
	pairings   []pairing
	orders     []*order // signed
	benign     []*order // delivered once
	bystanders []pvesim.Guest
	fresh      int // new orders allowed in this life of the service
	made       int
	deliveries int
	cut        int // submissions without an answer
	told       map[string]int
}

// A caller adds its token, unless a request has another credential.
type caller struct {
	http.RoundTripper

	token string
}

// RoundTrip implements http.RoundTripper.
func (c caller) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Authorization") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	return c.RoundTripper.RoundTrip(r)
}

func newLoad(t *testing.T, c *databaseCluster, audience, token string, seed uint64) *load {
	t.Helper()
	return &load{
		t: t, cluster: c, audience: audience, rng: rand.New(rand.NewPCG(seed, 2)), up: make(chan struct{}), told: make(map[string]int),
		client:   &http.Client{Timeout: 30 * time.Second, Transport: caller{&http.Transport{MaxIdleConnsPerHost: 32}, token}},
		pairings: pairings(rand.New(rand.NewPCG(seed, 4))),
	}
}

// backlog bounds the open orders, because kills come faster than recovery can settle lost requests.
const backlog = 100

// serve sets the service's address, and how many new orders it may get.
func (l *load) serve(base string, fresh int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.base, l.fresh = base, min(fresh, backlog-l.underWay())
	close(l.up)
}

// fall records that the service is down.
func (l *load) fall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.base != "" {
		l.base, l.up = "", make(chan struct{})
	}
}

func (l *load) service(ctx context.Context) (string, bool) {
	for {
		l.mu.Lock()
		base, up := l.base, l.up
		l.mu.Unlock()
		if base != "" {
			return base, true
		}
		select {
		case <-up:
		case <-ctx.Done():
			return "", false
		}
	}
}

// run submits writs with several concurrent callers until ctx ends.
func (l *load) run(ctx context.Context, callers int) {
	beat := time.NewTicker(4 * time.Millisecond)
	l.calls.Go(func() { <-ctx.Done(); beat.Stop() })
	for range callers {
		l.calls.Go(func() {
			for {
				select {
				case <-beat.C:
				case <-ctx.Done():
					return
				}
				base, ok := l.service(ctx)
				if !ok {
					return
				}
				if o, wait := l.pick(); o != nil {
					l.deliver(o, base, wait)
				}
			}
		})
	}
}

// pick returns a new order, a recent one, or any.
func (l *load) pick() (*order, string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := []string{"", "?wait=50ms", "?wait=2s"}[l.rng.IntN(3)]
	if l.fresh > 0 {
		l.fresh--
		l.made++
		if l.made%5 == 0 {
			g, err := l.cluster.bystander(l.made)
			if err != nil {
				l.t.Errorf("make a guest: %v", err)
				return nil, ""
			}
			l.bystanders = append(l.bystanders, g)
		}
		o, err := l.newOrder(l.made, l.next(0))
		if err != nil {
			l.t.Errorf("make an order: %v", err)
			return nil, ""
		}
		if o.benign() {
			l.benign = append(l.benign, o)
		} else {
			l.orders = append(l.orders, o)
		}
		return o, wait
	}
	n := len(l.orders)
	if n == 0 {
		return nil, ""
	}
	if l.rng.IntN(4) > 0 {
		return l.orders[n-1-l.rng.IntN(min(n, 40))], wait
	}
	return l.orders[l.rng.IntN(n)], wait
}

// next is the pairing of the order that is made now, or of one after that.
func (l *load) next(after int) pairing { return l.pairings[(l.made+after)%len(l.pairings)] }

// coming is next for callers without the lock.
func (l *load) coming(after int) pairing {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next(after)
}

func (l *load) deliver(o *order, base, wait string) {
	told, err := o.deliver(l.client, base, wait)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deliveries++
	if err != nil {
		l.cut++
		return
	}
	l.told[told]++
}

// underWay counts the orders that will continue without people. Called with the lock held.
func (l *load) underWay() (n int) {
	for _, o := range l.open() {
		if !o.waitsForPeople() {
			n++
		}
	}
	return n
}

func (l *load) open() (open []*order) {
	for _, o := range l.orders {
		if !o.settled() {
			open = append(open, o)
		}
	}
	return open
}
