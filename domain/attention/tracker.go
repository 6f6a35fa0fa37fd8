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
	alarms   map[string]string // the subject of each overdue order's alarm, by nonce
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
	before, alarms := t.since, t.alarms
	t.since, t.alarms = make(map[string]time.Time, len(entries)), make(map[string]string)
	for _, e := range entries {
		// An order keeps its alarm if its cause changes. Otherwise people would get a false all-clear, and then a second alarm.
		for _, n := range slices.Backward(e.orders) {
			if subject, alarmed := alarms[n]; alarmed {
				e.Subject, t.alarms[n] = subject, subject
				t.listed[e.Topic()] = sighting{now, e.Text}
			}
		}
		t.listed[e.Topic()] = sighting{now, e.Text}
		key := string(e.Kind) + " " + e.Subject + e.Edition
		if _, split := t.since[key]; split && e.Kind == Overdue {
			continue
		}
		since, known := before[key]
		if !known {
			since = now
		}
		t.since[key] = since
		switch {
		case e.Notify == WhenFirstSeen, e.Notify == OnceIfLasting && now.Sub(since) >= GracePeriod:
			due = append(due, Occurrence{e, key, since})
			for _, n := range e.orders {
				t.alarms[n] = cmp.Or(t.alarms[n], e.Subject)
			}
		case e.Notify == IfLasting && now.Sub(since) >= GracePeriod:
			due = append(due, Occurrence{e, fmt.Sprint(key, " ", since.Unix()), since})
		}
	}
	if now.Sub(t.began) < GracePeriod {
		clear(t.alarms) // a standby doesn't know the causes, so its subjects aren't those of the leader's alarms
	}
	return due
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
