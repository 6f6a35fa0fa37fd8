package audit

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// Each backup of a guest in the recycle bin has its own ops, which would drown the story. So one entry tells all pins of a stay, and
// another one all lifts.

// A pinTally counts the ops of one of those entries.
type pinTally struct {
	first        GuestFact // the entry has this fact's time and position
	done, failed int
	lastFailure  string
}

// countPin adds the end of an op that sets or lifts a pin to its entry.
func (s *GuestStory) countPin(class op.Class, f *GuestFact, succeeded bool) {
	if s.pins == nil {
		s.pins = make(map[op.Class]*pinTally)
	}
	tally := s.pins[class]
	if tally == nil {
		tally = &pinTally{first: GuestFact{At: f.At, Position: f.Position}}
		s.pins[class] = tally
	} else {
		s.Entries = slices.DeleteFunc(s.Entries, func(e StoryEntry) bool { return e.Position == tally.first.Position })
	}

	if succeeded {
		tally.done++
	} else {
		tally.failed++
		tally.lastFailure = f.Text
	}

	kind := "done"
	if tally.done == 0 {
		kind = "failed"
	}
	s.add(&tally.first, kind, "", tally.words(class))
}

func (t *pinTally) words(class op.Class) string {
	backups := text.Count(t.done, "earlier backup", "earlier backups")
	words := "The service gave " + backups + " a temporary protection"
	if class == op.BackupUnpin {
		words = "The service ended the temporary protection of " + backups
	}

	if t.failed == 0 {
		return words
	}
	failures := text.Count(t.failed, "attempt has", "attempts have")
	return because(fmt.Sprintf("%s. %s no confirmed effect. The last error", words, failures), t.lastFailure)
}
