package request

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// The quota is a rate limit, so it counts cache entries: a caller that floods the desk must not cause a read of every stream with
// each call. A new term counts the open requests from their streams, and Reconcile corrects an outdated entry.

// minQuotaTime is how long a request counts at least, even if it ends earlier.
const minQuotaTime = time.Hour

// submittedByApprovals reports whether people have approved a request until it was submitted. A caller can't flood the desk with
// those, so they leave the quota at once. A request under a standing order takes no approvals.
func (entry *cacheEntry) submittedByApprovals() bool { return entry.submitted && entry.hasApprovals }

// reserveQuota counts a new request, or returns an error if that exceeds a limit.
func (d *Desk) reserveQuota(n op.Nonce, by Caller, waits bool, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if entry := d.cache[n]; entry != nil { // the call is repeated
		entry.reservations++
		return nil
	}
	if err := d.checkQuotaLocked(n, by, waits, now); err != nil {
		return err
	}
	d.cache[n] = &cacheEntry{
		caller: by.Name, reservations: 1, waits: waits,
		countsUntil: now.Add(minQuotaTime), expiresAt: now.Add(minQuotaTime),
	}
	return nil
}

// reserveWaiting counts a reserved request among those that wait, or returns an error if that exceeds a limit. Only the draft
// shows that a guest goes into the recycle bin.
func (d *Desk) reserveWaiting(n op.Nonce, by Caller, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	entry := d.cache[n]
	if entry == nil || entry.waits {
		return nil
	}
	err := d.checkQuotaLocked(n, by, true, now)
	entry.waits = err == nil
	return err
}

// CheckQuota returns an error if the limits leave no room for a caller's next removal.
func (d *Desk) CheckQuota(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	by, now := Caller{Name: name}, d.cfg.Clock.Now()
	return cmp.Or(d.checkQuotaLocked("", by, false, now), d.checkQuotaLocked("", by, true, now))
}

// checkQuotaLocked returns an error if the other requests leave no room for this one.
func (d *Desk) checkQuotaLocked(this op.Nonce, by Caller, waits bool, now time.Time) error {
	var mine, all, open int
	for n, entry := range d.cache {
		if n == this {
			continue
		}
		reviewed := entry.inBin && entry.hasApprovals // people have read it
		if entry.caller == by.Name && !entry.ended && !reviewed {
			open++
		}
		if entry.ended && !now.Before(entry.countsUntil) {
			delete(d.cache, n)
		} else if entry.waits == waits && !entry.submittedByApprovals() {
			all++
			if entry.caller == by.Name {
				mine++
			}
		}
	}

	most := d.cfg.PerCaller
	key := "open_requests_per_caller"
	what := "requests"
	if waits {
		most = d.cfg.WaitingPerCaller
		key = "waiting_requests_per_caller"
		what = "requests for a later day"
	}

	const how = "withdraw some, or let them end: a request stops counting once people have approved it and it has run. " +
		"If it ends in another way, it counts until an hour after it was made"
	switch {
	case by.Agent && open >= MaxOpenOfAgent:
		return refused(reasonTooMany, "",
			"%s has %d open requests, and an agent may have no more: withdraw one, or wait for people to decide", by.Name, open)
	case mine >= most:
		return refused(reasonTooMany, "", "%s has %d %s, no more are allowed (limits.%s): %s", by.Name, mine, what, key, how)
	case all >= d.cfg.InAll:
		return refused(reasonTooMany, "", "there are %d %s, no more are allowed (limits.open_requests): %s", all, what, how)
	}
	return nil
}

// releaseQuota stops counting a request that was not made, unless another call may have made it.
func (d *Desk) releaseQuota(n op.Nonce) {
	d.mu.Lock()
	defer d.mu.Unlock()
	entry := d.cache[n]
	if entry == nil || entry.events > 0 {
		return
	}
	entry.reservations--
	if entry.reservations <= 0 {
		delete(d.cache, n)
	}
}
