package engine

import (
	"maps"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// The ledger never shrinks, so refusals beyond these rates are only counted. A loop that submits one refused writ adds a refusal and a
// count each minute, or 2,880 events a day.
const (
	refusalBurst  = 200              // of each caller, and of all together
	overallRefill = time.Second / 20 // for one more refusal
	callerRefill  = time.Minute
	repeatAfter   = callerRefill // so repeats don't use up their caller's burst
)

// A refusalKey is the same for identical repeats. It leaves out the detail, which may contain the present time.
type refusalKey struct {
	caller, reason   string
	envelope, intent op.Digest
	policy           uint64
}

func keyOfRefusal(r op.Refused) refusalKey {
	intent, _ := op.Marshal(r.Intent) // the append reports an intent that can't be encoded
	return refusalKey{
		caller: r.SubmittedBy, reason: r.Reason, envelope: r.EnvelopeSHA256, intent: op.DigestOf(intent), policy: r.PolicySerial,
	}
}

// A bucket is a token bucket of refusalBurst tokens. Its zero value is full.
type bucket struct {
	used float64
	at   time.Time
}

func (b bucket) refilled(now time.Time, every time.Duration) bucket {
	passed := max(0, now.Sub(b.at)) // if the clock was set back, no tokens are lost
	return bucket{used: max(0, b.used-float64(passed)/float64(every)), at: now}
}

func (b bucket) isEmpty() bool { return b.used+1 > refusalBurst }

// A refusalLimit decides which refusals get an event of their own. Only those add to its maps, so the overall rate bounds its memory.
type refusalLimit struct {
	overall  bucket
	callers  map[string]bucket
	recorded map[refusalKey]time.Time
	prunedAt time.Time
}

func newRefusalLimit() refusalLimit {
	return refusalLimit{callers: make(map[string]bucket), recorded: make(map[refusalKey]time.Time)}
}

// allow reports whether to record a refusal, and takes its tokens if so.
func (l *refusalLimit) allow(now time.Time, key refusalKey) bool {
	l.prune(now)
	l.overall = l.overall.refilled(now, overallRefill)
	own := l.callers[key.caller].refilled(now, callerRefill)
	if isRecent(l.recorded[key], now) || own.isEmpty() || l.overall.isEmpty() {
		return false
	}

	l.overall.used++
	own.used++
	l.callers[key.caller] = own
	l.recorded[key] = now
	return true
}

// prune forgets old refusals and full buckets, once a minute.
func (l *refusalLimit) prune(now time.Time) {
	if isRecent(l.prunedAt, now) {
		return
	}
	l.prunedAt = now

	maps.DeleteFunc(l.recorded, func(_ refusalKey, at time.Time) bool { return !isRecent(at, now) })
	for caller, b := range l.callers {
		l.callers[caller] = b.refilled(now, callerRefill)
	}
	maps.DeleteFunc(l.callers, func(_ string, b bucket) bool { return b.used == 0 })
}

func isRecent(at, now time.Time) bool { return now.Sub(at).Abs() < repeatAfter }
