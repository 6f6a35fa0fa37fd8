package audit

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// endWord returns the status of a story's order that has ended without running, such as "declined".
func (t *storyWriter) endWord(events []eventstore.Recorded) string {
	if s := request.StatusOf(t.foldOrder(events), nil, time.Time{}); s.IsOver() && !s.HasBegun() {
		return s.Word()
	}
	return string(request.PhaseEnded)
}

// foldOrder returns the streams of a story's order. It skips damaged events, which the story's findings report.
func (t *storyWriter) foldOrder(events []eventstore.Recorded) request.Streams {
	first := slices.IndexFunc(events, func(e eventstore.Recorded) bool { return nonceOf(e.Stream) != "" })
	if first < 0 {
		return request.Streams{}
	}
	n := op.Nonce(nonceOf(events[first].Stream))
	in := request.Streams{Op: op.New(t.ledger, n)}
	for i := range events {
		if e := &events[i]; string(e.Stream) == n.Stream() {
			_ = in.Op.Apply(recordOf(e))
		} else if ev, err := request.Decode(e.Type, e.Data); err == nil {
			if next, err := in.Request.Apply(ev); err == nil {
				in.Request = next
			}
		}
	}
	if in.Request.Made != nil {
		addWait(&in, events)
	}
	return in
}

// addWait folds the streams of a request's guest.
func addWait(in *request.Streams, events []eventstore.Recorded) {
	n, doc := in.Op.Nonce, in.Request.Order
	in.Guest = bin.New(bin.StreamOf(doc.Target))
	for _, e := range events {
		if marks := new(op.SetAside); e.Type == op.TypeSetAside && op.Unmarshal(e.Data, marks) == nil && marks.SetAside == doc.SetAside {
			in.Stay.SetAside = marks
		}
		if string(e.Stream) != in.Guest.Stream {
			continue
		}

		ev, err := bin.Decode(e.Type, e.Data)
		if err != nil {
			return
		}
		in.Guest.Events = uint64(e.Revision) // an excerpt omits earlier waits
		g, err := in.Guest.Apply(ev)
		if err != nil {
			return
		}

		in.Guest = g
		if g.Request == n || slices.Contains(g.Replaced, n) {
			in.Wait = g
		}
	}
}
