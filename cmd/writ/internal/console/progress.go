package console

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Progress is how far a long read has come.
type Progress struct {
	Events      uint64
	Done, Total uint64 // in the reader's unit; Total is 0 if unknown
}

// A ProgressMeter shows progress: a bar on a terminal, a line now and then elsewhere, and nothing
// with --json.
type ProgressMeter struct {
	w        io.Writer // nil shows nothing
	verb     string
	bar      bool
	now      func() time.Time
	began    time.Time
	next     time.Time
	shown    bool
	interval time.Duration
}

// How often a meter shows something. Most audits end before the first line.
const (
	barEvery  = 100 * time.Millisecond
	lineEvery = 30 * time.Second
)

// NewProgressMeter starts a meter of events that are being read, written or checked: verb says which.
func (c *Console) NewProgressMeter(verb string) *ProgressMeter {
	m := &ProgressMeter{w: c.Err, verb: verb, bar: IsColoured(c.Err), now: c.Now, began: c.Now(), interval: lineEvery}
	if m.bar {
		m.interval = barEvery
	}
	if c.JSON {
		m.w = nil
	}
	m.next = m.began.Add(m.interval)
	return m
}

// Show updates the meter if it is time to.
func (m *ProgressMeter) Show(p Progress) {
	now := m.now()
	if m.w == nil || now.Before(m.next) {
		return
	}
	m.next, m.shown = now.Add(m.interval), true
	text := m.text(p, now.Sub(m.began))
	if m.bar {
		fmt.Fprintf(m.w, "\r\x1b[K%s", text)
		return
	}
	fmt.Fprintln(m.w, text)
}

// End removes the bar.
func (m *ProgressMeter) End() {
	if m.w != nil && m.bar && m.shown {
		fmt.Fprint(m.w, "\r\x1b[K")
	}
}

func (m *ProgressMeter) text(p Progress, passed time.Duration) string {
	var b strings.Builder
	part := float64(0)
	if p.Total > 0 {
		part = min(float64(p.Done)/float64(p.Total), 1)
		const width = 30
		if m.bar {
			full := int(part * width)
			fmt.Fprintf(&b, "[%s%s] ", strings.Repeat("#", full), strings.Repeat("-", width-full))
		}
		fmt.Fprintf(&b, "%2.0f %%, ", 100*part)
	}
	fmt.Fprintf(&b, "%d events %s", p.Events, m.verb)
	if s := passed.Seconds(); s > 0 {
		fmt.Fprintf(&b, ", %.0f/s", float64(p.Events)/s)
	}
	if part > 0.005 && part < 1 {
		left := time.Duration(float64(passed) * (1 - part) / part)
		fmt.Fprintf(&b, ", about %s left", left.Round(time.Second))
	}
	return b.String()
}
