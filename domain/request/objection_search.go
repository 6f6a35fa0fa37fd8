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
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// objectionsTimeout limits how long reading the earlier orders can delay an approver.
const objectionsTimeout = 3 * time.Second

// Objections returns the open objections to a request that the caller may read, as [Proposal.Objections] sorts them.
// A keep by writ itself comes last, so that it hides none. With an error, Objections returns those that it has found.
func (rd *Reader) Objections(ctx context.Context, by Caller, r Request) ([]*No, error) {
	doc, err := ParseDocument(r.Document)
	if err != nil || doc.Target.Owner() == 0 {
		return nil, err
	}
	earlier, unlisted := rd.earlierOrders(ctx, doc.Target)

	ctx, cancel := context.WithTimeout(ctx, objectionsTimeout)
	defer cancel()
	s := noSearch{reader: rd, by: by, proposal: Proposal{Document: doc, RequestedAt: r.MadeAt}}

	s.addKeeps(ctx, bin.GuestStream(doc.Target.Owner()))
	s.addDeclines(ctx, earlier)
	if doc.Target.Guest == nil {
		s.addKeeps(ctx, bin.StreamOf(doc.Target))
		s.dropEndedBy(ctx, earlier)
	}
	s.dropEndedOnGuest(ctx, doc.Target.Owner())

	return withOwnKeepLast(s.proposal.Objections(s.found)), errors.Join(s.err, unlisted)
}

func withOwnKeepLast(all []*No) []*No {
	i := slices.IndexFunc(all, func(no *No) bool { return no.By == "" })
	if i < 0 {
		return all
	}
	return slices.Concat(all[:i], all[i+1:], all[i:i+1])
}

// earlierOrders lists a target's orders that may have a no. No view lists the ops on a volume, so it lists the volume's newest
// requests. A no to another backup of the same prune is no objection, so those aren't read.
func (rd *Reader) earlierOrders(ctx context.Context, t op.Target) ([]op.Nonce, error) {
	if t.Guest != nil {
		ctx, cancel := context.WithTimeout(ctx, objectionsTimeout)
		defer cancel()
		return rd.cfg.Views.Unsuccessful(ctx, strconv.Itoa(t.Guest.VMID), time.Time{})
	}

	q := Query{Guest: strconv.Itoa(t.Owner()), Volume: t.Volume, Limit: MaxPage}
	newest, next, err := rd.Nonces(ctx, q)
	if err != nil || next == "" {
		return newest, err
	}

	q.State = StateWithdrawn
	withdrawn, _, err := rd.Nonces(ctx, q)
	return append(withdrawn, newest...), err
}

// A noSearch collects the nos to an op that a caller may read. It goes on after an error, so that one damaged order hides no other.
type noSearch struct {
	reader   *Reader
	by       Caller
	proposal Proposal
	found    []*No
	err      error // the first
}

func (s *noSearch) noteError(err error) { s.err = cmp.Or(s.err, err) }

func (s *noSearch) add(no *No) {
	if no != nil && no.opposes(s.proposal) {
		s.found = append(s.found, no)
	}
}

func (s *noSearch) addDeclines(ctx context.Context, orders []op.Nonce) {
	for _, n := range orders {
		in, visible, err := s.readOrder(ctx, n)
		s.noteError(err)
		if visible {
			s.add(in.Decline())
			s.addLateNoes(ctx, &in)
		}
	}
}

func (s *noSearch) addLateNoes(ctx context.Context, in *Streams) {
	if !in.Op.MayHaveLateNo() || in.Op.State == op.StateSucceeded { // a success ends them
		return
	}

	noes, err := journal.LoadLateNoes(ctx, s.reader.cfg.Store, in.Op.Nonce)
	s.noteError(err)
	for _, late := range noes {
		s.add(in.LateDecline(late))
	}
}

// addKeeps reads the events of a guest or volume, because its state only has the newest keep.
func (s *noSearch) addKeeps(ctx context.Context, stream string) {
	g, err := s.reader.guests.Load(ctx, stream)
	s.noteError(err)
	if err != nil || len(g.Keeps) == 0 {
		return
	}

	guest := bin.IdentityIn(s.proposal.Document)
	last := lastKeep(g.Keeps, guest)
	keptByWrit := last != nil && !bin.IsCaller(last.By)
	if keptByWrit && s.by.ReadsAll && !bin.IsVolumeStream(stream) {
		s.add(&No{Kept: true, At: last.At, Reason: last.Reason, Guest: guest})
	}

	for rec, err := range s.reader.cfg.Store.ReadStream(ctx, eventstore.StreamID(stream), 0) {
		s.noteError(err)
		if err != nil || rec.Type != bin.TypeKept {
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
	s.noteError(err)
	kept, ok := e.(*bin.Kept)
	if err != nil || !ok {
		return nil
	}

	in, visible, err := s.readOrder(ctx, kept.Request)
	s.noteError(err)
	if !visible {
		return nil
	}

	void := in.Op.Voided
	endedRequest := void != nil && void.VoidedBy == kept.By && void.Reason == kept.Reason
	if !endedRequest && !s.by.ReadsAll {
		return nil
	}
	return in.Keep(kept)
}

// lastKeep returns the newest keep of a guest, or nil.
func lastKeep(keeps []bin.Keep, guest bin.Identity) *bin.Keep {
	others := func(k bin.Keep) bool { return !isSameGuest(k.Identity, guest) }
	return bin.Covering(slices.DeleteFunc(slices.Clone(keeps), others), guest)
}

// readOrder returns the streams of an order, and whether the caller may read them. After an error, it may not.
func (s *noSearch) readOrder(ctx context.Context, n op.Nonce) (in Streams, visible bool, err error) {
	in.Op, err = s.reader.loadOp(ctx, n)
	if err != nil {
		return in, false, err
	}

	in.Request, err = Load(ctx, s.reader.cfg.Store, n)
	if err != nil {
		return in, false, err
	}
	if in.Request.Made != nil {
		return in, s.by.mayRead(in.Request), nil
	}

	in.Call, err = s.reader.cfg.Views.Requests().Call(ctx, n)
	return in, s.by.ReadsAll && err == nil, err
}

// dropEndedOnGuest removes the nos that a later op on their guest has ended.
func (s *noSearch) dropEndedOnGuest(ctx context.Context, vmid int) {
	if len(s.found) == 0 {
		return
	}

	oldest := slices.MinFunc(s.found, oldestFirst)
	later, err := s.reader.cfg.Views.OnGuest(ctx, vmid, oldest.At)
	s.noteError(err)
	s.dropEndedBy(ctx, later)
}

// dropEndedBy removes the nos that one of some ops has ended.
func (s *noSearch) dropEndedBy(ctx context.Context, ops []op.Nonce) {
	for _, n := range ops {
		if len(s.found) == 0 {
			return
		}

		o, err := s.reader.loadOp(ctx, n)
		s.noteError(err)
		if err != nil || o.State != op.StateSucceeded {
			continue
		}
		s.found = slices.DeleteFunc(s.found, func(no *No) bool { return no.At.Before(o.Since) && no.EndsWith(o.Started.Intent) })
	}
}
