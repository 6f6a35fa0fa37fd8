package route

import (
	"net/netip"
	"sync"
	"time"
)

// Limits on log lines a minute about unauthenticated requests: in total, and for each address.
const (
	anonymousLines = 20
	addressLines   = 5
)

// A LimitedLog limits log lines about unauthenticated requests, as the log may be on the ledger's disk. The rest is
// counted.
type LimitedLog struct {
	mu     sync.Mutex // guards the fields below
	minute time.Time  // start of the current minute
	lines  int
	from   map[string]int // lines by address; no more addresses than lines
	folded int            // requests without a line
}

// Rotate starts a new minute if the last one is over, and returns how many of its requests were not logged.
func (d *LimitedLog) Rotate(now time.Time) (folded int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// A clock that was set back also starts a new minute.
	if age := now.Sub(d.minute); age >= 0 && age < time.Minute {
		return 0
	}
	folded = d.folded
	d.minute = now
	d.lines = 0
	d.from = make(map[string]int)
	d.folded = 0
	return folded
}

// Allow reports whether an unauthenticated request gets a log line.
func (d *LimitedLog) Allow(remote string) bool {
	from := sourceOf(remote)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lines >= anonymousLines || d.from[from] >= addressLines {
		d.folded++
		return false
	}
	d.lines++
	d.from[from]++
	return true
}

// sourceOf returns what counts as one address. For IPv6 that is the /64.
func sourceOf(remote string) string {
	a, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	addr := a.Addr().Unmap()
	if addr.Is4() {
		return addr.String()
	}
	return netip.PrefixFrom(addr.WithZone(""), 64).Masked().String()
}
