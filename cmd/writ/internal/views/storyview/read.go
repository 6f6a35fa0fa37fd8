package storyview

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// Reader returns a function that reads the record of the guests that had a name or VMID.
func Reader(runner *projections.Runner) func(context.Context, audit.GuestQuery) (*audit.GuestRecord, error) {
	return func(ctx context.Context, q audit.GuestQuery) (*audit.GuestRecord, error) {
		record := audit.NewGuestRecord(q.Guest)
		read := func(view projections.ViewReader) error {
			r := reader{view: view, into: record, label: nameLabel(strings.TrimSpace(q.Guest))}
			r.read(ctx, q)
			if r.err != nil {
				return fmt.Errorf("read the view stories: %w", r.err)
			}
			return nil
		}

		if !q.Latest {
			return record, runner.ReadCaughtUp(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error { return read(view) })
		}

		lag, err := runner.ReadLatest(ctx, true, read)
		record.MayLag = !lag.CaughtUp
		return record, err
	}
}

// A reader answers one query, and keeps its first error.
type reader struct {
	view  projections.ViewReader
	into  *audit.GuestRecord
	label label
	err   error
}

const all = math.MaxInt

func scan[T any](ctx context.Context, r *reader, prefix string, limit int) (values []T) {
	for e, err := range r.view.Scan(ctx, prefix) {
		var value T
		if r.err = cmp.Or(r.err, err, op.Unmarshal(e.Value, &value)); r.err != nil {
			return nil
		}
		if values = append(values, value); len(values) >= limit {
			break
		}
	}
	return values
}

func (r *reader) read(ctx context.Context, q audit.GuestQuery) {
	if only := r.into.VMIDs(); len(only) > 0 {
		r.label = vmidLabel(only[0])
	}
	r.into.Omitted, r.err = projections.Row[int](ctx, r.view, r.label.countKey())
	chapters := scan[chapter](ctx, r, r.label.listKey(), q.Newest)
	if q.Renamed {
		chapters = append(chapters, scan[chapter](ctx, r, r.label.renamedKey(), all)...)
	}
	for _, vmid := range q.VMIDs {
		chapters = append(chapters, scan[chapter](ctx, r, vmidLabel(vmid).listKey(), q.Newest)...)
	}
	byVMID := map[int][]chapter{0: {{}}}
	for _, c := range chapters {
		byVMID[c.VMID] = append(byVMID[c.VMID], c)
	}
	for vmid, some := range byVMID {
		if !r.addChapters(ctx, vmid, some) {
			r.addChapters(ctx, vmid, scan[chapter](ctx, r, vmidLabel(vmid).listKey(), all))
		}
	}
}

// addChapters adds some chapters of a VMID. It adds nothing and returns false if they can't be told without the others.
func (r *reader) addChapters(ctx context.Context, vmid int, chapters []chapter) bool {
	slices.SortFunc(chapters, func(a, b chapter) int { return cmp.Compare(a.Number, b.Number) })
	chapters = slices.CompactFunc(chapters, func(a, b chapter) bool { return a.Number == b.Number })

	var facts []audit.GuestFact
	gaps, next, matching := map[uint64]time.Time{}, 0, 0 // gaps are by the position of the fact that follows
	for _, c := range chapters {
		own := scan[audit.GuestFact](ctx, r, c.key(), all)
		if c.Number > next && len(own) > 0 {
			gaps[own[0].Position] = c.After
		}
		if slices.ContainsFunc(own, func(f audit.GuestFact) bool { return slices.Contains(labelsOf(&f), r.label) }) {
			matching++
		}
		facts, next = append(facts, own...), c.Number+1
	}
	if len(gaps) > 0 && mayMeanEarlierGuest(facts) {
		return false
	}

	slices.SortFunc(facts, func(a, b audit.GuestFact) int { return cmp.Compare(a.Position, b.Position) })
	for _, f := range facts {
		if until, found := gaps[f.Position]; found {
			r.into.Omit(vmid, until)
		}
		r.into.Add(f)
	}

	h, err := projections.Row[head](ctx, r.view, headKey(vmid))
	r.err = cmp.Or(r.err, err)
	if h.Chapter.Number >= next {
		r.into.Omit(vmid, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))
	}
	r.into.Omitted = max(0, r.into.Omitted-matching)
	return true
}

// mayMeanEarlierGuest reports whether people signed a writ, or declined a call, whose guest neither a request nor a launch has found
// among these facts.
func mayMeanEarlierGuest(facts []audit.GuestFact) bool {
	found := map[op.Nonce]bool{}
	for _, f := range facts {
		found[f.Order] = found[f.Order] || f.Type == request.TypeMade || f.Type == op.TypeLaunching
	}
	return slices.ContainsFunc(facts, func(f audit.GuestFact) bool {
		namesGuest := (f.Type == op.TypeStarted || f.Type == op.TypeVoided) && f.Identity != nil
		return namesGuest && !f.Standing && !found[f.Order]
	})
}
