package request

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A cacheEntry tells the desk when to read a request again. The streams decide what then happens to the request. Only the quota
// is counted from the cache (quota.go).
type cacheEntry struct {
	// Copies of what is on record.
	caller        string
	events        int // 0 while the request is being made
	expiresAt     time.Time
	waits         bool // see [History.waits]
	inBin         bool // see [History.inBin]
	hasWait       bool // see [History.hasWait]
	owner         int  // the VMID of the target's guest; 0 if there is none
	hasApprovals  bool
	ended         bool
	submitted     bool
	standingOrder op.Nonce // empty once its void has woken the guest

	// The schedule.
	checkedAt    time.Time
	submitAt     time.Time   // not earlier
	dirty        bool        // the op may have an end that the request lacks
	isGuestOrder bool        // the guest's stream drives the request
	isAside      bool        // see reconcileAside
	tooFewUnder  uint64      // serial of the policy by which the approvals are too few; 0: unknown
	problem      op.Obstacle // why the op could not be submitted, for readers

	// The last check of the scope: see recheckScopes.
	scopeAt    time.Time
	scopeUnder uint64   // the policy's serial; 0 after a call at the gateway
	uncovered  op.Facts // of a target that the request's role didn't cover, for readers

	// The quota.
	countsUntil  time.Time // if the request has ended by then
	reservations int       // calls that are making the request, or may have made it
}

func newCacheEntry(h History) *cacheEntry {
	return &cacheEntry{
		inBin: h.inBin(), hasWait: h.hasWait(), owner: h.Order.Target.Owner(),
		caller: h.Made.AskedBy, events: h.events(), countsUntil: h.Made.At.Add(minQuotaTime), waits: h.waits(), submitAt: h.Order.NotBefore,
		expiresAt: h.Order.ExpiresAt, hasApprovals: len(h.Approvals) > 0, standingOrder: h.Order.StandingOrder,
		scopeUnder: h.Made.PolicySerial,
	}
}

// updateCache copies a request that was just read into the cache.
func (d *Desk) updateCache(h History) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cache == nil {
		return
	}

	n := h.Made.Nonce
	entry := d.cache[n]
	if entry == nil {
		if h.State != StateOpen {
			return
		}
		entry = newCacheEntry(h)
		d.cache[n] = entry
	}
	if h.events() < entry.events {
		return // another call has read more
	}

	if entry.events == 0 { // it was reserved before the request was made
		made := newCacheEntry(h)
		entry.waits = made.waits
		entry.inBin = made.inBin
		entry.hasWait = made.hasWait
		entry.owner = made.owner
		entry.standingOrder = made.standingOrder
		entry.scopeUnder = made.scopeUnder
	}

	entry.events = h.events()
	if entry.submitAt.IsZero() {
		entry.submitAt = h.Order.NotBefore
	}
	entry.expiresAt = h.Order.ExpiresAt
	entry.ended = h.State != StateOpen
	entry.submitted = h.State == StateSubmitted
	entry.hasApprovals = len(h.Approvals) > 0
	entry.tooFewUnder = 0
	if entry.ended {
		entry.problem = op.Obstacle{}
	}
}

// cacheIfMissing caches an open request. The previous leader may have recorded it after this one had read
// the open requests, and then it would never expire.
func (rd *Reader) cacheIfMissing(h History) {
	term := rd.cfg.Findings.Leadership()
	rd.mu.Lock()
	defer rd.mu.Unlock()
	n := h.Made.Nonce
	cacheIsCurrent := rd.cache != nil && term.Leads && term.Epoch == rd.epoch
	if cacheIsCurrent && h.State == StateOpen && rd.cache[n] == nil {
		rd.cache[n] = newCacheEntry(h)
	}
}

// cachedRequest returns a request's cache entry; zero if there is none.
func (rd *Reader) cachedRequest(n op.Nonce) cacheEntry {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if entry := rd.cache[n]; entry != nil {
		return *entry
	}
	return cacheEntry{}
}

// cachedOpenRequests returns the open requests whose cache entries match.
func (d *Desk) cachedOpenRequests(match func(*cacheEntry) bool) []op.Nonce {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []op.Nonce
	for n, entry := range d.cache {
		if !entry.ended && match(entry) {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all
}

// editCacheEntry changes a request's cache entry, if there is one.
func (d *Desk) editCacheEntry(n op.Nonce, change func(*cacheEntry)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if entry := d.cache[n]; entry != nil {
		change(entry)
	}
}

// markDirty makes the next Reconcile check a request.
func (d *Desk) markDirty(n op.Nonce) {
	d.editCacheEntry(n, func(entry *cacheEntry) { entry.dirty = true })
}

// deferSubmit makes Reconcile submit an op at a certain time, and not earlier.
func (d *Desk) deferSubmit(n op.Nonce, at time.Time) {
	d.editCacheEntry(n, func(entry *cacheEntry) { entry.submitAt = at })
}

// recheckAll makes Reconcile check every open request soon.
func (d *Desk) recheckAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, entry := range d.cache {
		entry.checkedAt = time.Time{}
	}
}

// markTooFewApprovals makes Reconcile wait for another policy or approval, unless one has just arrived.
func (d *Desk) markTooFewApprovals(h History, policy uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if entry := d.cache[h.Made.Nonce]; entry != nil && entry.events == h.events() {
		entry.tooFewUnder, entry.problem = policy, op.Obstacle{}
	}
}

// setProblem caches why an op could not be submitted, and reports whether the reason is new. Reconcile tries again.
func (d *Desk) setProblem(n op.Nonce, problem op.Obstacle) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	entry := d.cache[n]
	if entry == nil {
		return problem.Exists()
	}
	isNew := problem.Exists() && problem != entry.problem
	entry.tooFewUnder, entry.problem = 0, problem
	return isNew
}
