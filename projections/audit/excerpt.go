package audit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sort"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// maxExcerptOrders limits an excerpt to a guest's newest orders. A guest can have thousands, such as for its snapshots.
const maxExcerptOrders = 50

// An excerpt collects the events of some orders, and those on which their decisions depend. It only reads streams by name, so its
// cost doesn't depend on other ops.
type excerpt struct {
	ledger  eventstore.Reader
	orders  []Candidate
	streams []string // each once
	events  []eventstore.Recorded
}

// WriteExcerpt writes the events that prove the orders of the newest story, in the form of an export. If the stories have only one
// candidate, it includes that, too.
func WriteExcerpt(ctx context.Context, w io.Writer, from eventstore.Reader, ledger eventstore.LedgerID, all []*GuestStory) error {
	if len(all) == 0 {
		return nil
	}

	s := NewestStories(all, 1)[0]
	x := excerpt{ledger: from, orders: s.candidates[max(0, len(s.candidates)-maxExcerptOrders):]}
	if only := CandidatesIn(all); len(only) == 1 && !slices.Contains(x.orders, only[0]) {
		x.orders = append(only, x.orders...)
	}

	for _, c := range x.orders {
		x.need(request.Stream(c.Nonce), c.Nonce.Stream(), op.LateNoStream(c.Nonce), obstacleStream(c.Nonce))
	}
	x.need(decisionStreams...)
	for i := 0; i < len(x.streams); i++ { // events add further streams
		if err := x.read(ctx, x.streams[i], s); err != nil && !errors.Is(err, eventstore.ErrStreamNotFound) {
			return err
		}
	}
	slices.SortFunc(x.events, func(a, b eventstore.Recorded) int { return cmp.Compare(a.Position, b.Position) })

	out := NewExporter(w, ledger, eventstore.Cursor{})
	err := out.begin()
	for i := 0; i < len(x.events) && err == nil; i++ {
		err = out.event(&x.events[i])
	}
	if err == nil {
		_, err = out.end()
	}
	return err
}

// ReadExcerpt returns what WriteExcerpt wrote, as a source for [Verify] and [Why]. It can be read more than once.
func ReadExcerpt(ctx context.Context, r io.Reader) (Reader, error) {
	x, err := OpenExport(r, 0)
	if err != nil {
		return nil, err
	}
	subset := &ledgerSubset{ledger: x.LedgerID(), isExcerpt: true}
	for e, err := range x.Events(ctx, eventstore.Filter{}) {
		if err != nil {
			return nil, err
		}
		subset.events = append(subset.events, e)
	}
	return subset, nil
}

func (x *excerpt) need(streams ...string) {
	for _, s := range streams {
		if !slices.Contains(x.streams, s) {
			x.streams = append(x.streams, s)
		}
	}
}

func (x *excerpt) read(ctx context.Context, stream string, s *GuestStory) (err error) {
	var first eventstore.Revision
	if bin.IsStream(stream) {
		if first, err = x.revisionAt(ctx, eventstore.StreamID(stream), x.events[0].Position); err != nil {
			return err
		}
	}
	begun := first == 0
	for e, err := range x.ledger.ReadStream(ctx, eventstore.StreamID(stream), first) {
		if err != nil {
			return err
		}
		if e.Type == bin.TypeOrdered && s.IsGone() && TimeOf(&e).After(s.GoneAt) && !x.isNamedIn(e) {
			break // the next guest's wait
		}
		if begun = begun || e.Type == bin.TypeOrdered; begun && (!strings.HasPrefix(stream, gatePrefix) || x.isNamedIn(e)) {
			x.events = append(x.events, e)
			x.need(streamsNamedIn(e)...)
		}
	}
	return nil
}

func (x *excerpt) isNamedIn(e eventstore.Recorded) bool {
	return slices.ContainsFunc(x.orders, func(c Candidate) bool { return bytes.Contains(e.Data, []byte(orderID(c.Nonce))) })
}

// revisionAt bisects a stream for its first event after a position. A CI system can use one VMID a thousand times.
func (x *excerpt) revisionAt(ctx context.Context, stream eventstore.StreamID, p eventstore.Position) (eventstore.Revision, error) {
	head, err := x.ledger.Head(ctx, stream)
	first := sort.Search(int(head.Revision)+1, func(i int) bool {
		for e, failed := range x.ledger.ReadStream(ctx, stream, eventstore.Revision(i)) {
			err = cmp.Or(err, failed)
			return e.Position > p
		}
		return true
	})
	return eventstore.Revision(first), err
}

// streamsNamedIn returns the other streams that the audit of an event needs.
func streamsNamedIn(e eventstore.Recorded) []string {
	only := []eventstore.Recorded{e}
	streams := guestStreamsOf(only)
	if n := setAsideNamed(only); n != "" {
		streams = append(streams, op.BinStream(n))
	}
	if n := standingOrderOf(only); n != "" {
		streams = append(streams, standing.Register, standing.Stream(n))
	}
	if ev, err := request.Decode(e.Type, e.Data); err == nil {
		h := request.HeaderOf(ev)
		streams = append(streams, op.AgentStream(h.Agent), op.GateStream(h.Instance))
	}
	ev, err := op.Decode(e.Type, e.Data)
	if err != nil {
		return streams
	}
	h := op.HeaderOf(ev)
	if run, ok := ev.(*op.TaskRunning); ok && run.Adopted {
		streams = append(streams, op.UPIDStream(run.UPID))
	}
	return append(streams, op.AgentStream(h.Agent), op.GateStream(h.Instance), op.VolumesStream(h.OpID))
}
