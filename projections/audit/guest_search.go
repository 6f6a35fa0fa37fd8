package audit

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// A GuestSearch fills a record during an audit. It also keeps the events of the guests' first orders, so that [Why] needs no second pass.
type GuestSearch struct {
	*GuestRecord

	orders []op.Nonce
	wanted map[string]bool // by stream; false while a guest's stream is in the middle of an earlier wait
	events []eventstore.Recorded
}

// NewGuestSearch returns a search for the guests that had a whole name or a VMID.
func NewGuestSearch(guest string) *GuestSearch {
	return &GuestSearch{GuestRecord: NewGuestRecord(guest), wanted: map[string]bool{}}
}

var sharedStreams = eventstore.Filter{
	StreamPrefixes: append([]string{agentPrefix, upidPrefix, gatePrefix, standing.Register}, decisionStreams...),
}

// Observe adds the next event of an audit.
func (s *GuestSearch) Observe(o Observed) {
	e, stream := *o.Event, string(o.Event.Stream)
	f, found := s.observe(o)
	if found && f.Intent != nil && s.matches(&f) && len(s.orders) < maxExcerptOrders && s.beginsOrder(f) {
		s.orders = append(s.orders, f.Order)
		s.wanted[f.Order.Stream()], s.wanted[request.Stream(f.Order)] = true, true
		s.wanted[op.BinStream(op.Nonce(f.Intent.Params.SetAside))] = true
	}
	if _, named := s.wanted[stream]; named && (e.Revision == 0 || e.Type == bin.TypeOrdered) {
		s.wanted[stream] = true
	}
	if s.wanted[stream] {
		for _, other := range streamsNamedIn(e) {
			if !s.wanted[other] {
				s.wanted[other] = !bin.IsStream(other)
			}
		}
	}
	if s.wanted[stream] || sharedStreams.Passes(e.Stream) {
		s.events = append(s.events, e)
	}
}

func (s *GuestSearch) beginsOrder(f GuestFact) bool {
	return !slices.ContainsFunc(s.facts[f.VMID], func(g *GuestFact) bool { return g.Order == f.Order && g.Position < f.Position })
}

// Excerpt returns a source for [Why]. It returns nil if the search has missed the order, such as one from before a rename.
func (s *GuestSearch) Excerpt(ledger eventstore.LedgerID, order op.Nonce) Reader {
	if !slices.Contains(s.orders, order) {
		return nil
	}
	s.events = slices.DeleteFunc(s.events, func(e eventstore.Recorded) bool {
		return strings.HasPrefix(string(e.Stream), standing.StreamPrefix) && !s.wanted[string(e.Stream)]
	})
	return &ledgerSubset{ledger: ledger, events: s.events, isExcerpt: true}
}
