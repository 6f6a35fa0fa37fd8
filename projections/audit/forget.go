package audit

import (
	"slices"
	"time"
	"unique"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal" //nolint:depguard // only for the name of a stream
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// This file bounds the audit's memory. It drops the records of an op that has succeeded, once all their checks have passed. Any
// later event in their streams is a finding, so forgetting can't hide one.

// forgetAfter leaves time for the events that follow a success, including those of a superseded instance.
const forgetAfter = 24 * time.Hour

// A success is an op whose records are still in memory.
type success struct {
	at           time.Time
	nonce, order op.Nonce // order is its standing order, if any
	use          int
	guest        string // the stream
}

// noteSuccess queues an op, and forgets the earlier ones that are due.
func (a *auditor) noteSuccess(o *op.Op) {
	for ; len(a.successes) > 0 && o.Since.Sub(a.successes[0].at) > forgetAfter; a.successes = a.successes[1:] {
		a.forgetRequest(a.successes[0])
		a.forgetUse(a.successes[0])
	}
	s := success{at: o.Since, nonce: o.Nonce, guest: bin.StreamOf(o.Started.Target)}
	if under := o.Started.Standing; under != nil {
		s.order, s.use = under.Order, under.Use
	}
	if s.order != "" || a.asked[s.nonce] != nil {
		a.successes = append(a.successes, s)
	}
}

func (a *auditor) forgetRequest(s success) {
	r := a.asked[s.nonce]
	if r == nil || r.damaged || r.end.Type == "" {
		return
	}
	if expected, _ := r.wrongEnd(); expected != "" {
		return
	}
	if g := a.waits.streams[s.guest]; g != nil && g.state.State.Active() && g.state.Order.SetAside == r.stay {
		return
	}

	delete(a.asked, s.nonce)
	a.seen.ended.add(a.seen.key(request.Stream(s.nonce)))
	n := string(s.nonce)
	for _, stream := range []string{request.DraftPrefix + r.document.String(), client.DelayPrefix + n, journal.ObstaclePrefix + n} {
		if a.ops.otherStreams[stream] != nil {
			delete(a.ops.otherStreams, stream)
			a.seen.ended.add(a.seen.key(stream))
		}
	}

	stay := string(r.stay)
	if a.bin.asked[stay] = slices.DeleteFunc(a.bin.asked[stay], func(n op.Nonce) bool { return n == s.nonce }); len(a.bin.asked[stay]) == 0 {
		delete(a.bin.asked, stay)
	}
	if g := a.bin.guests[r.stay]; g != nil && !g.damaged && !g.kept && g.stay.SetAside != nil {
		delete(a.bin.guests, r.stay)
		a.bin.past[a.seen.key(op.BinStream(r.stay))] = pastStay{unique.Make(g.stay.SetAside.Guest), g.stay.SetAside.At.UnixNano()}
	}
}

// forgetUse keeps what the limits of a standing order need.
func (a *auditor) forgetUse(s success) {
	o := a.standing.orders[s.order]
	if o == nil || !o.hasUse(s.use) || o.uses[s.use-1].Nonce != s.nonce {
		return
	}
	u, use, sound := o.ops[s.use-1], &o.uses[s.use-1], true
	a.checkUse(o, u, func(*usedOp, string, string) { sound = false })
	if !sound {
		return
	}
	use.Nonce, use.Made, u.own, u.snapshot = "", nil, nil, nil
	if u.waits {
		use.Destroys, o.ops[s.use-1] = nil, nil
	}
}

// followsForgotten reports an event in a stream that the audit has forgotten.
func (a *auditor) followsForgotten(e *eventstore.Recorded) bool {
	key := a.seen.key(string(e.Stream))
	if _, isStay := a.bin.past[key]; !isStay && !a.seen.ended.has(key) {
		return false
	}
	a.main.find(EventAfterEnd, e, "", "no event after its order was carried out", e.Type)
	return true
}
