package changefiles

import (
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/change"
)

// These limit how many refusals per minute get their own lines. Failed sign-ins have their own limit, so that strangers can't
// hide what users try.
const (
	maxRefusals = 30
	maxSignIns  = 10
)

// A rateWindow counts refusals for one minute, which begins with the first refusal.
type rateWindow struct {
	began             time.Time
	refusals, signIns int // with their own lines
	more              int
}

// Refuse records a refusal, or counts it if the minute has had too many. It doesn't wait for the disk: nothing was done.
func (r *Recorder) Refuse(no change.Refusal) {
	r.endMinute(false)

	r.mu.Lock()
	m := &r.window
	if m.began.IsZero() {
		m.began = r.opts.Now()
	}

	n, most := &m.refusals, maxRefusals
	if !no.Authenticated() {
		n, most = &m.signIns, maxSignIns
	}
	fits := *n < most
	if fits {
		*n++
	} else {
		m.more++
	}
	r.mu.Unlock()

	if fits {
		r.add(waiting{Entry: change.Entry{
			Kind:   change.Denied,
			ID:     newID(),
			Call:   &no.Call,
			Result: &change.Result{Status: no.Status},
			Text:   no.Reason,
		}})
	}
}

// endMinute records the count of a minute that is over, or of any minute if early is set.
func (r *Recorder) endMinute(early bool) {
	r.mu.Lock()
	m := r.window
	// Abs, because a clock that was set back must not extend the minute.
	over := early
	if !early && m != (rateWindow{}) {
		over = r.opts.Now().Sub(m.began).Abs() >= time.Minute
	}
	if over {
		r.window = rateWindow{}
	}
	r.mu.Unlock()
	if over && m.more > 0 {
		r.add(waiting{Entry: change.Entry{Kind: change.MoreDenied, ID: newID(), Text: strconv.Itoa(m.more)}})
	}
}
