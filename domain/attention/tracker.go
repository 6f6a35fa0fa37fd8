package attention

import (
	"fmt"
	"time"
)

// GracePeriod is how long an entry that comes and goes must last before people are notified. A node's reboot takes less.
const GracePeriod = 5 * time.Minute

// An Occurrence is an entry that people must be notified of.
type Occurrence struct {
	Entry

	Key   string // stays the same while the entry lasts
	Since time.Time
}

// A Tracker remembers since when each entry has been listed. Its zero value is ready to use.
type Tracker struct{ since map[string]time.Time }

// Update takes the present list, and returns the entries whose notice is due.
func (t *Tracker) Update(entries []Entry, now time.Time) (due []Occurrence) {
	before := t.since
	t.since = make(map[string]time.Time, len(entries))
	for _, e := range entries {
		key := string(e.Kind) + " " + e.Subject + e.Edition
		since, known := before[key]
		if !known {
			since = now
		}
		t.since[key] = since
		switch {
		case e.Notify == WhenFirstSeen:
			due = append(due, Occurrence{e, key, since})
		case e.Notify == IfLasting && now.Sub(since) >= GracePeriod:
			due = append(due, Occurrence{e, fmt.Sprint(key, " ", since.Unix()), since})
		}
	}
	return due
}
