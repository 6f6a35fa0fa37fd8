package attention

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/internal/text"
)

// failingFor is how long work must fail before it is listed. It is below the interval of the regular work, which is therefore
// listed after its second try.
const failingFor = 20 * time.Second

// maxError limits the part of an entry that quotes an error.
const maxError = 300

// A Work is something that the service does in the background.
type Work struct {
	What      string // completes "The service can't …"
	Remedy    string
	NeedsHost bool
}

// The background work.
var (
	WatchingHost      = Work{"see what is destroyed without approval", RunDoctor, true}
	ComparingHost     = Work{"compare its ledger and clock with Proxmox VE", RunDoctor, true}
	SweepingTokens    = Work{"remove the tokens of past operations from Proxmox VE", RunDoctor, true}
	MeasuringUsers    = Work{"tell how full the list of users of Proxmox VE is", RunDoctor, true}
	MeasuringStorages = Work{"tell how full the storages are", RunDoctor, true}
	Reconciling       = Work{"move requests and the recycle bin on", seeLog, false}
	ContinuingCalls   = Work{"continue the gateway's delayed calls", seeLog, false}
	Sealing           = Work{"seal its record", seeLog, false}
	UpdatingLists     = Work{"update its lists", seeLog, false}
	Recording         = Work{"record the changes that pass the gateway", "Check the disk of serve.proxmox_changes. " + seeLog, false}
	Tracing           = Work{"send traces", "Check the collector at tracing.endpoint. The next operation tries again", false}
	ReadingClients    = Work{"reload the gateway's clients", "Correct the file. The earlier clients stay in force", false}
	Adopting          = Work{
		"list every guest that was in the recycle bin at the restore",
		"Remove the cause, or remove the guest's protection and writ's line in its notes", true,
	}
)

const seeLog = "See the service's log: journalctl -u writ"

// Failed returns the entry of work that fails. The error may be nil if the log has it.
func (w Work) Failed(err error) Entry {
	e := Entry{
		Kind: Background, Subject: w.What, Notify: IfLasting, NeedsHost: w.NeedsHost,
		Text: "The service can't " + w.What, Remedy: w.Remedy,
	}
	if err != nil {
		e.Text += ": " + brief(err.Error())
	}
	return e
}

// brief returns a text as one short line.
func brief(s string) string { return text.Shorten(strings.Join(strings.Fields(s), " "), maxError) }

// Failures remembers which work has failed since it last succeeded. Its zero value is ready to use, and its methods may be
// called concurrently.
type Failures struct {
	mu      sync.Mutex
	streaks map[Work]streak
}

// A streak is a series of failed tries.
type streak struct {
	first, last time.Time
	err         error
}

// Note takes the result of a try.
func (f *Failures) Note(w Work, err error, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch s, failing := f.streaks[w]; {
	case err == nil:
		delete(f.streaks, w)
	case errors.Is(err, context.Canceled): // the term or the service is ending
	case failing:
		f.streaks[w] = streak{s.first, now, err}
	case f.streaks == nil:
		f.streaks = map[Work]streak{w: {now, now, err}}
	default:
		f.streaks[w] = streak{now, now, err}
	}
}

// Entries lists the work that keeps failing.
func (f *Failures) Entries() (all []Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range slices.SortedFunc(maps.Keys(f.streaks), func(a, b Work) int { return strings.Compare(a.What, b.What) }) {
		if s := f.streaks[w]; s.last.Sub(s.first) >= failingFor {
			all = append(all, w.Failed(s.err))
		}
	}
	return all
}

// A Renewal is the last run of the timer that renews the service's copy of its certificate.
type Renewal struct {
	At       time.Time
	Failures int // in a row
	Error    string
}

// OfRenewal lists a renewal that fails, or that has stopped running. uptime is the service's: after a boot, the timer needs some
// minutes to catch up.
func OfRenewal(r Renewal, uptime time.Duration, now time.Time) []Entry {
	e := Entry{Kind: Background, Subject: "renewal"}
	switch {
	case r.Failures > 0:
		e.Text = "The page's certificate can't be renewed: " + brief(r.Error)
		e.Remedy = "Choose another source with sudo writ setup, or try again: sudo writ setup --renew-certificate"
		if r.Failures == 1 {
			e.Notify = Elsewhere // the next run decides
		}
	case now.Sub(r.At) > 25*time.Hour && uptime > GracePeriod-clearAfter: // earlier than a restart could cause an all-clear
		e.Text = "The renewal of the page's certificate hasn't run since " + r.At.UTC().Format(time.RFC3339)
		e.Remedy, e.Notify = "Start its timer: sudo systemctl enable --now writ-certificate.timer", IfLasting
	default:
		return nil
	}
	return []Entry{e}
}
