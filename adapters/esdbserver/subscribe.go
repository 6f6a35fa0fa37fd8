package esdbserver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A subscription follows a stream or the whole ledger. It reads at most a page ahead of its client.
type subscription struct {
	readRequest

	service *streamsService
	out     streams.Streams_ReadServer

	next uint64              // for a stream: the next revision
	at   eventstore.Position // all events up to here were processed
	live bool                // the client was sent caught_up

	considered uint64              // events since the last checkpoint
	checkpoint eventstore.Position // last one sent
}

// late is the age of an event at which a live client receives fell_behind.
const late = 10 * time.Second

// subscribe returns when the client leaves, the stream is tombstoned, or the server stops.
func (s *streamsService) subscribe(ctx context.Context, r readRequest, out streams.Streams_ReadServer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)() //nolint:contextcheck // either context ends it
	v := &subscription{readRequest: r, service: s, out: out}
	err := v.run(ctx)
	if s.stopping.Err() != nil {
		return errStopping
	}
	return err
}

func (v *subscription) run(ctx context.Context) error {
	if err := v.begin(ctx); err != nil {
		return err
	}
	if err := confirm(v.out); err != nil {
		return err
	}

	filter := eventstore.Filter{} // checkpoints count all events
	if !v.all {
		if !isLinkStream(v.stream) {
			filter.StreamPrefixes = []string{string(v.stream)}
		}
		if err := v.catchUp(ctx); err != nil {
			return err
		}
	}

	for n, err := range v.service.ledger.store.Subscribe(ctx, cursor(v.at), filter) {
		switch {
		case err != nil:
		case n.Kind == eventstore.NewEvent:
			if n.Event, err = v.service.view.linkFor(ctx, v.stream, n.Event); err == nil {
				err = v.see(ctx, n.Event)
			}
		case n.Kind == eventstore.CaughtUp:
			err = v.sendCaughtUp()
		}
		if err != nil {
			return err
		}
	}
	return errors.New("the store ended the subscription without an error")
}

// confirm sends the confirmation, which must be a subscription's first message.
func confirm(out streams.Streams_ReadServer) error {
	id, err := uuid.NewRandom()
	if err != nil {
		return err
	}
	return out.Send(&streams.ReadResp{Content: &streams.ReadResp_Confirmation{
		Confirmation: &streams.ReadResp_SubscriptionConfirmation{SubscriptionId: id.String()},
	}})
}

// begin determines where the subscription starts.
func (v *subscription) begin(ctx context.Context) error {
	l := v.service.ledger
	isRestored := !l.restoredAt.IsZero()
	if v.all {
		end, err := l.store.Newest(ctx)
		v.at = eventstore.Position(v.from.number)
		switch {
		case v.from.at == atEnd:
			v.at = end
		case err == nil && v.at > end && isRestored:
			return v.lostCheckpoint()
		case v.at > end:
			// Send no checkpoint here: a client that resumed from it would miss the events before it.
			v.checkpoint = v.at
		}
		return err
	}

	state, err := l.state(ctx, v.stream)
	switch {
	case err != nil:
		return err
	case state.tombstoned:
		return streamDeleted(v.stream)
	case v.from.at == atEnd:
		v.next = uint64(state.last + 1)
	case v.from.at == atNumber:
		v.next = v.from.number + 1
	}

	if isRestored && isLinkStream(v.stream) && v.next > uint64(state.last+1) {
		return v.lostCheckpoint()
	}
	return nil
}

// lostCheckpoint refuses a start beyond the end of a restored ledger. The subscriber would silently miss the events up to there.
func (v *subscription) lostCheckpoint() error {
	return fail(codes.InvalidArgument, "the checkpoint %d is beyond the end, and the ledger was restored at %s: "+
		"resume at the newest HistoryForked, or start again and skip the ids that you know; see After a restore in docs/subscribers.md",
		v.from.number, v.service.ledger.restoredAt.UTC().Format(time.RFC3339))
}

// catchUp sends the events of a stream that are already in the store.
func (v *subscription) catchUp(ctx context.Context) error {
	l := v.service.ledger
	// Determine the end before reading the stream: later events of the stream are then after it.
	end, err := l.store.Newest(ctx)
	if err != nil {
		return err
	}
	state, err := l.state(ctx, v.stream)
	if err != nil {
		return err
	}

	if state.last >= 0 {
		from := max(v.next, state.first())
		for e, err := range l.forwards(ctx, v.stream, from, uint64(state.last), state.since(l.now())) {
			if err == nil {
				err = v.see(ctx, e)
			}
			if err != nil {
				return err
			}
		}
		v.next = max(v.next, uint64(state.last)+1) // skip hidden events
	}

	v.at = max(v.at, end)
	return nil
}

// see processes the next event, and sends it if the client selected it.
func (v *subscription) see(ctx context.Context, e eventstore.Recorded) error {
	if v.all && e.Position <= v.at {
		return nil // the client named a later position
	}
	if !v.all {
		if e.Stream != v.stream || uint64(e.Revision) < v.next {
			return nil
		}
		v.next = uint64(e.Revision) + 1
	}

	v.at = max(v.at, e.Position)
	v.considered++
	if v.filter.passes(e) {
		message, err := v.message(ctx, e)
		if err == nil {
			err = v.out.Send(message)
		}
		if err != nil {
			return err
		}
	}

	if !v.all && isTombstone(e) {
		return streamDeleted(v.stream)
	}
	if v.filter != nil && v.considered >= v.filter.every {
		if err := v.sendCheckpoint(); err != nil {
			return err
		}
	}

	if v.live && v.service.ledger.now().Sub(e.RecordedAt) > late {
		v.live = false
		m := &streams.ReadResp_FellBehind{}
		m.ProtoReflect().SetUnknown(v.reached())
		if err := v.out.Send(&streams.ReadResp{Content: &streams.ReadResp_FellBehind_{FellBehind: m}}); err != nil {
			return err
		}
	}

	if !v.live {
		if end, err := v.atEnd(ctx); err != nil || !end {
			return err
		}
		return v.sendCaughtUp()
	}
	return nil
}

// encodedEvents holds the newest messages, so that only the first subscriber has to encode each.
type encodedEvents [509]atomic.Pointer[encodedEvent]

type encodedEvent struct {
	position eventstore.Position
	form     uuidForm
	message  *streams.ReadResp
}

// maxShared limits the size of an event in encodedEvents.
const maxShared = 32 << 10

// message returns the message for an event. Subscribers that have caught up share it.
func (v *subscription) message(ctx context.Context, e eventstore.Recorded) (*streams.ReadResp, error) {
	if v.service.encoded == nil || !v.live || isLink(e) || len(e.Data)+len(e.Metadata) > maxShared {
		return v.service.message(ctx, v.readRequest, e)
	}
	slot := &v.service.encoded[(2*uint64(e.Position)+uint64(v.uuids))%uint64(len(v.service.encoded))]
	if known := slot.Load(); known != nil && known.position == e.Position && known.form == v.uuids {
		return known.message, nil
	}
	data, err := proto.Marshal(plainEvent(e, v.uuids))
	if err != nil {
		return nil, err
	}
	message := new(streams.ReadResp)
	message.ProtoReflect().SetUnknown(data) // which each Send only copies
	slot.Store(&encodedEvent{e.Position, v.uuids, message})
	return message, nil
}

// atEnd reports whether no event is left in the store.
func (v *subscription) atEnd(ctx context.Context) (bool, error) {
	if v.all {
		newest, err := v.service.ledger.store.Newest(ctx)
		return v.at >= newest, err
	}
	head, _, err := v.service.ledger.head(ctx, v.stream)
	return v.next > uint64(head.Revision), err
}

// sendCheckpoint sends the position from which the client can resume a filtered subscription.
func (v *subscription) sendCheckpoint() error {
	v.considered = 0
	if v.at == 0 || v.at == v.checkpoint {
		return nil
	}
	v.checkpoint = v.at
	return v.out.Send(&streams.ReadResp{Content: &streams.ReadResp_Checkpoint_{Checkpoint: &streams.ReadResp_Checkpoint{
		CommitPosition: uint64(v.at), PreparePosition: uint64(v.at),
	}}})
}

func (v *subscription) sendCaughtUp() error {
	if v.live {
		return nil
	}
	v.live = true
	if v.filter != nil {
		if err := v.sendCheckpoint(); err != nil {
			return err
		}
	}
	m := &streams.ReadResp_CaughtUp{}
	m.ProtoReflect().SetUnknown(v.reached())
	return v.out.Send(&streams.ReadResp{Content: &streams.ReadResp_CaughtUp_{CaughtUp: m}})
}

// reached encodes the members of CaughtUp and FellBehind, which the generated code is too old to have. KurrentDB's
// client ignores both messages without a time.
//
//	google.protobuf.Timestamp timestamp = 1;
//	optional int64 stream_revision = 2; // of a stream's subscription, unless the stream is empty
//	optional Position position = 3;     // of a subscription to $all
func (v *subscription) reached() []byte {
	number := func(to []byte, field protowire.Number, n uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(to, field, protowire.VarintType), n)
	}
	message := func(to []byte, field protowire.Number, m []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(to, field, protowire.BytesType), m)
	}
	now := v.service.ledger.now()
	members := message(nil, 1, number(number(nil, 1, uint64(now.Unix())), 2, uint64(now.Nanosecond())))
	switch {
	case v.all:
		members = message(members, 3, number(number(nil, 1, uint64(v.at)), 2, uint64(v.at)))
	case v.next > 0:
		members = number(members, 2, v.next-1)
	}
	return members
}
