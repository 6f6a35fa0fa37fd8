package changefiles

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/change"
)

// What one page examines, in 100 to 200 ms. A rare filter gets several short pages.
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
	first, before := change.Position(0), cmp.Or(q.After, math.MaxInt64)
	if !q.From.IsZero() || !q.Until.IsZero() {
		var end change.Position
		if first, end, err = f.between(q.From, q.Until); err != nil {
			return page, fmt.Errorf("list changes: %w", err)
		}
		before = min(before, end)
	}
	// Results of the first calls can come after the page.
	next, stop := iter.Pull2(f.forwards(ctx, before))
	defer stop()
	results := results{found: make(map[string]rawLine), next: next}
	work, part := 0, partOf(q)
	onlyRefused := slices.Equal(q.Outcomes, []change.Outcome{change.Refused})
	has := func(line []byte) bool {
		if q.Search != "" {
			line = bytes.ToLower(line)
		}
		return bytes.Contains(line, part)
	}
	for raw, err := range f.backwards(ctx, before) {
		switch {
		case err != nil:
			return change.Page{}, fmt.Errorf("list changes: %w", err)
		case raw.at < first:
			return page, nil
		case work >= maxWork || len(page.Changes) == q.Limit:
			l := raw.parse()
			page.Next, page.Newest = l.Next, l.At
			return page, nil
		}
		cost := 1 + len(raw.text)/usual
		work += cost
		if results.add(raw) {
			continue
		}
		if onlyRefused && bytes.HasPrefix(raw.text, callPrefix) {
			delete(results.found, idIn(raw.text))
			continue
		}
		if part != nil && bytes.HasPrefix(raw.text, callPrefix) && !has(raw.text) {
			// A search also looks at the task in the result.
			id := idIn(raw.text)
			end, ended := results.found[id]
			resultMisses := ended && !has(end.text)
			if q.Search == "" || resultMisses {
				delete(results.found, id)
				continue
			}
		}
		work += parseWork * cost
		l := raw.parse()
		c := change.Change{ID: l.ID, At: l.At, Cursor: l.Next}
		switch {
		case l.Gap != nil:
			c.Gap = l.Gap
		case l.Kind == change.MoreDenied:
			c.Outcome = change.Refused
			c.Count = l.Counted()
			c.Reason = change.MoreText(l.Counted())
		case l.Kind == change.Denied && l.Call != nil && l.Result != nil:
			c.Call = *l.Call
			c.Result = *l.Result
			c.Outcome = change.Refused
			c.Reason = l.Text
		case l.Call != nil:
			c.Call, c.Outcome = *l.Call, change.Unknown
			if running(l.ID) {
				c.Outcome = change.Running
			} else if end, err := results.of(l.ID); err != nil {
				return change.Page{}, fmt.Errorf("list changes: %w", err)
			} else if end.Result != nil {
				c.Result = *end.Result
				c.Ended = end.At
				c.Outcome = end.Result.Outcome()
			}
		default:
			continue // its call wasn't passed, or can't be read
		}
		if q.Matches(&c) {
			page.Changes = append(page.Changes, c)
		}
	}
	return page, nil
}

// How lines begin.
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

// partOf returns a text that is part of every matching call or its result. It is nil if there is none, or if JSON could
// write it in another way. That of a search is in lower case.
func partOf(q change.Query) []byte {
	user, _, _ := strings.Cut(q.Person, "!") // the token is in another member
	for _, text := range []string{strings.ToLower(q.Search), user, q.Node} {
		plain := strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789-_.@/:=") == ""
		switch {
		case text != "" && plain:
			return []byte(text)
		case q.Search != "":
			return nil
		}
	}
	if q.VMID != 0 {
		return strconv.AppendInt(nil, int64(q.VMID), 10)
	}
	return nil
}

// results finds the results of calls.
type results struct {
	found map[string]rawLine // by the id of their calls
	// complete: a service began to record after the calls that are looked for, so there are no further results.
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
