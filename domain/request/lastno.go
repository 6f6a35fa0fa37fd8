package request

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// lastNoTimeout limits how long reading the earlier orders can delay an approver.
const lastNoTimeout = 3 * time.Second

// LastNo returns the first of a request's [Desk.Objections], or nil.
func (d *Desk) LastNo(ctx context.Context, by Caller, r Request) (last *No, _ error) {
	all, err := d.Objections(ctx, by, r)
	if len(all) > 0 {
		last = all[0]
	}
	return last, err
}

// Objections returns the open objections to a request that the caller may read, as [Proposal.Objections] sorts them.
// A keep by writ itself comes last, so that it hides none. With an error, Objections returns those that it has found.
func (d *Desk) Objections(ctx context.Context, by Caller, r Request) ([]*No, error) {
	doc, err := ParseDocument(r.Document)
	if err != nil || doc.Target.Owner() == 0 {
		return nil, err
	}
	nonces, unlisted := d.earlierOrders(ctx, doc.Target)
	ctx, cancel := context.WithTimeout(ctx, lastNoTimeout)
	defer cancel()
	s := noSearch{desk: d, by: by, proposal: Proposal{Document: doc, RequestedAt: r.MadeAt}}
	s.addKeeps(ctx, bin.GuestStream(doc.Target.Owner()))
	for _, n := range nonces {
		if in := s.readOrder(ctx, n); in != nil {
			s.add(in.Decline())
		}
	}
	if doc.Target.Guest == nil {
		s.addKeeps(ctx, bin.StreamOf(doc.Target))
		s.dropEndedBy(ctx, nonces)
	}
	if len(s.found) > 0 {
		since, err := d.cfg.OnGuest(ctx, doc.Target.Owner(), slices.MinFunc(s.found, oldestFirst).At)
		s.failed(err)
		s.dropEndedBy(ctx, since)
	}
	all := s.proposal.Objections(s.found)
	if i := slices.IndexFunc(all, func(no *No) bool { return no.By == "" }); i >= 0 {
		all = slices.Concat(all[:i], all[i+1:], all[i:i+1])
	}
	return all, errors.Join(s.err, unlisted)
}

// earlierOrders lists the void orders for a guest. No view lists the ops on a volume, so it lists the newest requests for its owner.
func (d *Desk) earlierOrders(ctx context.Context, t op.Target) ([]op.Nonce, error) {
	if t.Guest != nil && d.cfg.OpsIn != nil {
		return d.cfg.OpsIn(ctx, op.StateVoided, t.Guest.VMID, time.Time{})
	}
	q := Query{Guest: strconv.Itoa(t.Owner()), Limit: MaxPage}
	newest, next, err := d.Nonces(ctx, q)
	if err != nil || next == "" {
		return newest, err
	}
	q.State = StateWithdrawn
	withdrawn, _, err := d.Nonces(ctx, q)
	return append(withdrawn, newest...), err
}

// A noSearch collects the nos to an op that a caller may read. It goes on after an error, so that one damaged order hides no other.
type noSearch struct {
	desk     *Desk
	by       Caller
	proposal Proposal
	found    []*No
	err      error // the first
}

// failed notes an error, and reports whether there is one.
func (s *noSearch) failed(err error) bool {
	s.err = cmp.Or(s.err, err)
	return err != nil
}

func (s *noSearch) add(no *No) {
	if no != nil && no.opposes(s.proposal) {
		s.found = append(s.found, no)
	}
}

// addKeeps reads the events of a guest or volume, because its state only has the newest keep.
func (s *noSearch) addKeeps(ctx context.Context, stream string) {
	g, err := s.desk.keeper.Load(ctx, stream)
	if s.failed(err) || len(g.Keeps) == 0 {
		return
	}
	guest := bin.IdentityIn(s.proposal.Document)
	last := lastKeep(g.Keeps, guest)
	if last != nil && !bin.IsCaller(last.By) && s.by.ReadsAll && !bin.IsVolumeStream(stream) {
		s.add(&No{Kept: true, At: last.At, Reason: last.Reason, Guest: guest})
	}
	for rec, err := range s.desk.cfg.Store.ReadStream(ctx, eventstore.StreamID(stream), 0) {
		if s.failed(err) || rec.Type != bin.TypeKept {
			continue
		}
		no := s.readKeep(ctx, rec.Data)
		if no != nil && last != nil && last.Revision == uint64(rec.Revision) {
			no.Guest = guest // the newest keep follows its guest to a new identity
		}
		s.add(no)
	}
}

// readKeep returns the no in a GuestKept, or nil. Requesters may only read the keep that has ended their own request.
func (s *noSearch) readKeep(ctx context.Context, data []byte) *No {
	e, err := bin.Decode(bin.TypeKept, data)
	kept, ok := e.(*bin.Kept)
	if s.failed(err) || !ok {
		return nil
	}
	in := s.readOrder(ctx, kept.Request)
	if in == nil {
		return nil
	}
	void := in.Op.Voided
	if endedIt := void != nil && void.VoidedBy == kept.By && void.Reason == kept.Reason; !endedIt && !s.by.ReadsAll {
		return nil
	}
	return in.Keep(kept)
}

// lastKeep returns the newest keep of a guest, or nil.
func lastKeep(keeps []bin.Keep, guest bin.Identity) *bin.Keep {
	others := func(k bin.Keep) bool { return !isSameGuest(k.Identity, guest) }
	return bin.Covering(slices.DeleteFunc(slices.Clone(keeps), others), guest)
}

// readOrder returns the streams of an order that the caller may read; nil for any other.
func (s *noSearch) readOrder(ctx context.Context, n op.Nonce) *Streams {
	o, err := s.desk.loadOp(ctx, n)
	if s.failed(err) {
		return nil
	}
	in := Streams{Op: o}
	in.Request, err = Load(ctx, s.desk.cfg.Store, n)
	if index, ok := s.desk.cfg.Requests.(Index); ok && err == nil && in.Request.Made == nil {
		in.Call, err = index.Call(ctx, n)
	}
	if visible := s.by.ReadsAll || (in.Request.Made != nil && s.by.owns(in.Request)); s.failed(err) || !visible {
		return nil
	}
	return &in
}

// dropEndedBy removes the nos that one of some ops has ended.
func (s *noSearch) dropEndedBy(ctx context.Context, ops []op.Nonce) {
	for _, n := range ops {
		if len(s.found) == 0 {
			return
		}
		if o, err := s.desk.loadOp(ctx, n); !s.failed(err) && o.State == op.StateSucceeded {
			s.found = slices.DeleteFunc(s.found, func(no *No) bool { return no.At.Before(o.Since) && no.EndsWith(o.Started.Intent) })
		}
	}
}
