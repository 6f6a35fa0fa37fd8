package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// maxCounted limits how many rows one count examines, about 200 ms.
const maxCounted = 20_000

// Counts are numbers of ops.
type Counts struct {
	Groups []Group
	// People were involved in one of the ops, or in one that would be counted if the query had no Person.
	People []string
	// Complete is false if there were too many ops. The oldest are then not counted.
	Complete bool
	Lag      projections.Lag
}

// A Group is the ops of one day, class and outcome.
type Group struct {
	Day     time.Time // when it begins
	Class   op.Class
	Outcome Outcome
	Ops     int
}

const day = 24 * time.Hour

// Count counts the matching ops. Days have 24 hours and begin at From's time of day, in UTC. The
// query's After and Limit don't matter.
func (o *Ops) Count(ctx context.Context, q Query) (c Counts, err error) {
	q.After = nil

	type key struct {
		day     int64
		class   op.Class
		outcome Outcome
	}
	groups := make(map[key]int)
	people := make(map[string]bool)
	examined := 0

	first := q.From.Truncate(time.Second)
	offset := first.Unix() % int64(day/time.Second)
	if first.IsZero() {
		offset = 0
	}

	at, end := q.bounds()
	c.Complete = true
	c.Lag, err = o.view.ReadLatest(ctx, false, func(view projections.ViewReader) error {
		for e, err := range view.ScanFrom(ctx, rows, rows+string(at)) {
			rowKey := sortKey(strings.TrimPrefix(e.Key, rows))
			switch {
			case err != nil:
				return fmt.Errorf("count ops: %w", err)
			case rowKey >= end:
				return nil
			case examined == maxCounted:
				c.Complete = false
				return nil
			}

			examined++
			var r row
			if err := r.parse(e.Value); err != nil {
				return fmt.Errorf("count ops: %w", err)
			}
			omitted, err := q.omits(ctx, view, &r)
			if err != nil {
				return fmt.Errorf("count ops: %w", err)
			}
			found := q.read(&r)
			if omitted || !q.listsAt(rowKey, &found) || !q.matchesButPerson(&found) {
				continue
			}

			for _, p := range found.people() {
				people[p] = true
			}
			if q.Person == "" || slices.Contains(found.people(), q.Person) {
				began := found.Began.Unix() - offset
				groups[key{began - began%int64(day/time.Second) + offset, found.Class, found.Outcome}]++
			}
		}
		return nil
	})

	for k, n := range groups {
		c.Groups = append(c.Groups, Group{Day: time.Unix(k.day, 0).UTC(), Class: k.class, Outcome: k.outcome, Ops: n})
	}
	slices.SortFunc(c.Groups, func(a, b Group) int {
		return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Class, b.Class), cmp.Compare(a.Outcome, b.Outcome))
	})
	c.People = slices.Sorted(maps.Keys(people))
	return c, err
}
