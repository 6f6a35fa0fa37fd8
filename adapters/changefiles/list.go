package changefiles

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"

	"github.com/writ-pve/writ/domain/change"
)

// These limit the work for one page to 100 to 200 ms. A filter that rarely matches gets several short pages.
const (
	maxWork   = 100_000 // lines of usual length that are only looked at
	parseWork = 10      // for a line that is parsed
	usual     = 1000    // the longest usual line, in bytes: a client can make longer ones
)

// List returns a page of matching changes. A call without a result has the outcome Unknown.
func (f Folder) List(ctx context.Context, q change.Query) (change.Page, error) {
	return f.list(ctx, q, func(string) bool { return false })
}

func (f Folder) list(ctx context.Context, q change.Query, running func(id string) bool) (page change.Page, err error) {
	if q.Limit < 1 {
		return page, fmt.Errorf("list changes: limit %d", q.Limit)
	}
	first, before, err := f.boundsOf(q)
	if err != nil {
		return page, fmt.Errorf("list changes: %w", err)
	}

	// The results of the page's newest calls can come after the page.
	next, stop := iter.Pull2(f.forwards(ctx, before))
	defer stop()
	results := &results{found: make(map[string]rawLine), next: next}

	filter := prefilterOf(q)
	work := 0
	for raw, err := range f.backwards(ctx, before) {
		switch {
		case err != nil:
			return change.Page{}, fmt.Errorf("list changes: %w", err)
		case raw.at < first:
			return page, nil
		case work >= maxWork || len(page.Changes) == q.Limit:
			line := raw.parse()
			page.Next = line.Next
			page.Newest = line.At
			return page, nil
		}

		cost := 1 + len(raw.text)/usual
		work += cost
		if results.add(raw) {
			continue
		}
		if filter.excludes(raw, results) {
			delete(results.found, idIn(raw.text))
			continue
		}

		work += parseWork * cost
		c, isChange, err := changeOf(raw.parse(), results, running)
		if err != nil {
			return change.Page{}, fmt.Errorf("list changes: %w", err)
		}
		if isChange && q.Matches(&c) {
			page.Changes = append(page.Changes, c)
		}
	}
	return page, nil
}

// boundsOf returns the part of the record that a query's times and cursor select.
func (f Folder) boundsOf(q change.Query) (first, before change.Position, err error) {
	before = cmp.Or(q.After, math.MaxInt64)
	if q.From.IsZero() && q.Until.IsZero() {
		return 0, before, nil
	}

	first, end, err := f.between(q.From, q.Until)
	return first, min(before, end), err
}

// changeOf returns the change that a line records, with the result of its call.
func changeOf(l Line, results *results, running func(id string) bool) (c change.Change, isChange bool, err error) {
	c = change.Change{ID: l.ID, At: l.At, Cursor: l.Next}
	switch {
	case l.Gap != nil:
		c.Gap = l.Gap
	case l.Kind == change.MoreDenied:
		c.Outcome = change.Refused
		c.Count = l.Counted()
		c.Reason = change.MoreText(l.Counted())
	case l.Call == nil: // the call wasn't passed to the host, or the line can't be read
		return change.Change{}, false, nil
	case l.Kind == change.Denied && l.Result != nil:
		c.Call = *l.Call
		c.Result = *l.Result
		c.Outcome = change.Refused
		c.Reason = l.Text
	case running(l.ID):
		c.Call = *l.Call
		c.Outcome = change.Running
	default:
		end, err := results.of(l.ID)
		if err != nil {
			return change.Change{}, false, err
		}

		c.Call = *l.Call
		c.Outcome = change.Unknown
		if end.Result != nil {
			c.Result = *end.Result
			c.Ended = end.At
			c.Outcome = end.Result.Outcome()
		}
	}
	return c, true, nil
}

// These prefixes identify the kind of a line.
var (
	beganPrefix  = []byte(`{"kind":"start",`)
	callPrefix   = []byte(`{"kind":"call",`)
	resultPrefix = []byte(`{"kind":"result",`)
	idPrefix     = []byte(`"id":"`)
)

// idIn returns the id in a call or result.
func idIn(line []byte) string {
	_, rest, _ := bytes.Cut(line, idPrefix)
	id, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(id)
}

// results finds the results of calls.
type results struct {
	found map[string]rawLine // by the id of their calls
	// complete means that there are no further results, because a service began to record after the calls in question.
	complete bool
	next     func() (rawLine, error, bool) // returns the lines after those that were examined
}

// add keeps a line if it is a result or the beginning of a record. Otherwise it returns false.
func (r *results) add(l rawLine) bool {
	if bytes.HasPrefix(l.text, resultPrefix) {
		r.found[idIn(l.text)] = l
		return true
	}
	began := bytes.HasPrefix(l.text, beganPrefix)
	r.complete = r.complete || began
	return began
}

// of returns the result of a call. It is empty if there is none.
func (r *results) of(id string) (Line, error) {
	for {
		if raw, ok := r.found[id]; ok {
			delete(r.found, id)
			return raw.parse(), nil
		}
		if r.complete {
			return Line{}, nil
		}
		l, err, more := r.next()
		if err != nil {
			return Line{}, err
		}
		r.complete = !more
		if more {
			r.add(l)
		}
	}
}
