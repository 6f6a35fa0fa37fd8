// Package bubbletest runs a test's installation in memory. The service, its commands, the tools and the simulated cluster share
// one network and the clock of a synctest bubble, so a busy machine can't cause a timeout. Only the files are real.
//
//	bubbletest.Run(t, func(t *testing.T) {
//		w := servicetest.NewWorld(t)
//		...
//	})
//
// Outside [Run], the servers of this package use real sockets. Browsers and other processes need those. So does TLS: its
// connections wait while they hold a mutex, and a goroutine that waits for a mutex stops the bubble's clock.
package bubbletest

import (
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/clocktest"
)

// current is the network of the running bubble, or nil.
var current atomic.Pointer[network]

// Start is the Monday morning on which every bubble begins.
var Start = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// Run runs test in a bubble. Bubbles replace the process's network, so neither t nor its
// parents may be parallel. Call t.Run and t.Skip outside the bubble.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Setenv("WRIT_TEST_BUBBLE", t.Name()) // panics if the test is parallel
	// On one processor, goroutines take their turns in nearly the same order in every run, and no idle thread spins.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		clocktest.Pass(time.Until(Start))
		n := &network{t: t, listeners: map[string]*listener{}}
		transport := http.RoundTripper(&http.Transport{DialContext: n.dial, DisableKeepAlives: true})
		replace(t, &localenv.Dial, n.dial)
		replace(t, &localenv.DialSocket, n.dial)
		replace(t, &localenv.Listen, n.listen)
		replace(t, &http.DefaultTransport, transport)
		replace(t, &writtest.Client.Transport, Ticking(transport))
		current.Store(n)
		t.Cleanup(func() {
			clocktest.Pass(time.Hour) // idle connections end
			current.Store(nil)
		})
		test(t)
	})
}

// Active reports whether a bubble is running.
func Active() bool { return current.Load() != nil }

// Tick lets a millisecond pass in a bubble, where work takes no time. All work in progress first runs as far as it can.
func Tick() {
	if Active() {
		time.Sleep(time.Millisecond)
	}
}

// Ticking advances the clock for each call, as a real network does. Otherwise the service would treat data from one call as fresh
// in the next.
func Ticking(transport http.RoundTripper) http.RoundTripper { return tickingTransport{transport} }

type tickingTransport struct{ http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t tickingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	Tick()
	defer Tick()
	return t.RoundTripper.RoundTrip(r)
}

// emptyPools empties every sync.Pool, which takes two collections. Pebble pools channels, and a channel only works in the
// bubble that made it.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// replace sets a variable until the test ends.
func replace[T any](t *testing.T, variable *T, value T) {
	old := *variable
	*variable = value
	t.Cleanup(func() { *variable = old })
}
