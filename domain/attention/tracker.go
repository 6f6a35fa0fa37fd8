package attention

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

const (
	// GracePeriod is how long an entry that comes and goes must last before people are notified. A node's reboot takes less.
	GracePeriod = 5 * time.Minute
	// clearAfter is how long a problem must stay off the list before it counts as over.
	clearAfter = time.Minute
	// rememberFor is how long the text of a problem is kept for its all-clear. No notice is tried for longer.
	rememberFor = 48 * time.Hour
)

// A Topic identifies a problem across its editions, and across restarts. It is safe in the id of a notice.
type Topic struct {
	Kind   Kind
	Digest string // of the subject: eight hex digits
}

// Topic returns the problem that the entry is about.
func (e Entry) Topic() Topic {
	return Topic{e.Kind, op.DigestOf([]byte(e.Subject)).String()[:8]}
}

// An Occurrence is an entry that people must be notified of.
type Occurrence struct {
	Entry

	Key   string // stays the same while the entry lasts
	Since time.Time
}

// A Tracker remembers since when each entry has been listed, and when it left the list. Its zero value is ready to use, and its
// methods may be called concurrently.
type Tracker struct {
	mu       sync.Mutex
	since    map[string]time.Time
	listed   map[Topic]sighting
	alarms   map[string]string    // the subject of each overdue order's alarm, by nonce
	overdue  map[string]time.Time // since when each order has been listed, whatever its cause
	updated  time.Time
	began    time.Time // since when this instance has been doing all background work
	obscured time.Time // when the list was last incomplete
}

// A sighting is the last time that a problem was listed.
type sighting struct {
	at   time.Time
	text string
}

// Update takes the present list, and returns the entries whose notice is due.
func (t *Tracker) Update(entries []Entry, now time.Time) (due []Occurrence) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.noteCoverage(entries, now)
	t.noteOverdue(entries, now)
	oldSince, oldAlarms := t.since, t.alarms
	t.since, t.alarms = make(map[string]time.Time, len(entries)), make(map[string]string)

	for _, e := range entries {
		e.Subject = t.carryAlarms(e, oldAlarms, now)
		t.listed[e.Topic()] = sighting{now, e.Text}
		key := string(e.Kind) + " " + e.Subject + e.Edition
		if _, seen := t.since[key]; seen && e.Kind == Overdue {
			continue // the orders of one alarm now have several causes
		}

		t.since[key] = cmp.Or(oldSince[key], now)
		for _, n := range e.orders { // otherwise an order whose cause keeps changing would never raise an alarm
			if t.overdue[n].Before(t.since[key]) {
				t.since[key] = t.overdue[n]
			}
		}

		if o := (Occurrence{e, key, t.since[key]}); o.isDue(now) {
			due = append(due, t.raise(o))
		}
	}

	if now.Sub(t.began) < GracePeriod {
		clear(t.alarms) // a standby doesn't know all causes, so its subjects may not be those of the leader's alarms
	}
	return due
}

// noteOverdue remembers since when each order has been listed. Time as a standby doesn't count: a new leader must first find the
// causes, or it would repeat an alarm under another subject.
func (t *Tracker) noteOverdue(entries []Entry, now time.Time) {
	before := t.overdue
	if has(entries, Standby) {
		before = nil
	}
	t.overdue = make(map[string]time.Time)
	for _, e := range entries {
		for _, n := range e.orders {
			t.overdue[n] = cmp.Or(before[n], now)
		}
	}
}

// carryAlarms keeps the alarms of an entry's orders alive, and returns the subject of the first, or else the entry's own.
// Otherwise a change of an order's cause would send people a false all-clear, and then a second alarm.
func (t *Tracker) carryAlarms(e Entry, oldAlarms map[string]string, now time.Time) string {
	for _, n := range slices.Backward(e.orders) {
		if subject, alarmed := oldAlarms[n]; alarmed {
			e.Subject, t.alarms[n] = subject, subject
			t.listed[e.Topic()] = sighting{now, e.Text}
		}
	}
	return e.Subject
}

func (o Occurrence) isDue(now time.Time) bool {
	if o.Notify == IfLasting || o.Notify == OnceIfLasting {
		return now.Sub(o.Since) >= GracePeriod
	}
	return o.Notify == WhenFirstSeen
}

// raise returns a due occurrence with its final key. If people are only notified once, it remembers the alarm of each order.
func (t *Tracker) raise(o Occurrence) Occurrence {
	if o.Notify == IfLasting { // a problem that returns gets a new notice
		o.Key = fmt.Sprint(o.Key, " ", o.Since.Unix())
		return o
	}
	for _, n := range o.orders {
		t.alarms[n] = cmp.Or(t.alarms[n], o.Subject)
	}
	return o
}

// noteCoverage remembers whether the list could have missed problems.
func (t *Tracker) noteCoverage(entries []Entry, now time.Time) {
	if t.listed == nil {
		t.listed, t.began = make(map[Topic]sighting), now
	}
	maps.DeleteFunc(t.listed, func(_ Topic, s sighting) bool { return now.Sub(s.at) > rememberFor })
	t.updated = now
	if has(entries, Standby) {
		t.began = now
	}
	if has(entries, Ledger, Host, Quorum) || slices.ContainsFunc(entries, func(e Entry) bool { return e.unread }) {
		t.obscured = now
	}
}

// Over reports whether the problem of an alarm is gone. It also returns the problem's last text, if this tracker has seen it.
// An incomplete list proves nothing, and after a start it takes minutes until all background work has had its tries.
func (t *Tracker) Over(topic Topic, alarmed time.Time) (text string, over bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, seen := t.listed[topic]
	if !seen && t.updated.Sub(t.began) < GracePeriod {
		return "", false
	}
	latest := slices.MaxFunc([]time.Time{last.at, t.obscured, alarmed}, time.Time.Compare)
	return last.text, t.updated.Sub(latest) >= clearAfter
}
