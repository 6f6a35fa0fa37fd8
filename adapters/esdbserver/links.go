package esdbserver

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/wait"
)

// The prefixes of the streams that EventStoreDB's system projections fill with links.
const (
	categoryLinks = "$ce-"
	typeLinks     = "$et-"
)

// A linkView adds the streams $ce-<category> and $et-<type> to a store, without writing to it. A link's revision is the number of
// earlier events in its category or of its type, so every rebuild arrives at the same revisions.
//
// The index is in memory, and takes about 16 bytes for each event. The first read of such a stream builds it.
type linkView struct {
	eventstore.Store

	lock    chan struct{} // guards the fields below; a channel, so that a waiting client can leave
	indexed eventstore.Position
	streams map[eventstore.StreamID]linkIndex
}

// A linkIndex lists the events to which one stream links.
type linkIndex struct {
	positions []eventstore.Position // by the link's revision; only appended to, so readers share it
	newest    eventstore.Recorded
}

func newLinkView(store eventstore.Store) *linkView {
	return &linkView{Store: store, lock: make(chan struct{}, 1), streams: map[eventstore.StreamID]linkIndex{}}
}

func isLinkStream(stream eventstore.StreamID) bool {
	return strings.HasPrefix(string(stream), categoryLinks) || strings.HasPrefix(string(stream), typeLinks)
}

// linkStreamsOf returns the streams that link to an event. Unlike EventStoreDB, the view has no links for metadata and deletions,
// which no ledger contains.
func linkStreamsOf(e eventstore.Recorded) (streams []eventstore.StreamID) {
	if strings.HasPrefix(string(e.Stream), "$") || isTombstone(e) {
		return nil
	}
	if category, _, ok := strings.Cut(string(e.Stream), "-"); ok && category != "" {
		streams = append(streams, eventstore.StreamID(categoryLinks+category))
	}
	if typ, _ := shownType(e.Type); typ != typeLink {
		streams = append(streams, eventstore.StreamID(typeLinks+typ))
	}
	return streams
}

// index returns a stream's links up to the store's end. It returns none for other streams, including one that a client has
// written under such a name.
func (v *linkView) index(ctx context.Context, stream eventstore.StreamID) (linkIndex, error) {
	if !isLinkStream(stream) {
		return linkIndex{}, nil
	}
	if _, err := v.Store.Head(ctx, stream); !errors.Is(err, eventstore.ErrStreamNotFound) {
		return linkIndex{}, err
	}

	if !wait.ForSlot(ctx, v.lock) {
		return linkIndex{}, ctx.Err()
	}
	defer func() { <-v.lock }()

	// If the client leaves during a long build, the next call continues from here.
	for e, err := range v.ReadAll(ctx, cursor(v.indexed), eventstore.Filter{}) {
		if err != nil {
			return linkIndex{}, err
		}
		for _, name := range linkStreamsOf(e) {
			v.streams[name] = linkIndex{positions: append(v.streams[name].positions, e.Position), newest: e}
		}
		v.indexed = e.Position
	}
	return v.streams[stream], nil
}

// Head implements [eventstore.Reader].
func (v *linkView) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	index, err := v.index(ctx, stream)
	switch {
	case err != nil:
		return eventstore.Recorded{}, err
	case len(index.positions) == 0:
		return v.Store.Head(ctx, stream)
	}
	return linkTo(index.newest, stream, eventstore.Revision(len(index.positions)-1))
}

// ReadStream implements [eventstore.Reader].
func (v *linkView) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	index, err := v.index(ctx, stream)
	if err == nil && len(index.positions) == 0 {
		return v.Store.ReadStream(ctx, stream, from)
	}
	return func(yield func(eventstore.Recorded, error) bool) {
		next, err := from, err
		for err == nil && next < eventstore.Revision(len(index.positions)) {
			var page []eventstore.Recorded
			page, err = v.page(ctx, stream, next, index.positions[next:])
			for _, link := range page {
				if !yield(link, nil) {
					return
				}
				next++
			}
		}
		if err != nil {
			yield(eventstore.Recorded{}, err)
		}
	}
}

// linkPage is how many events of the store one page of links covers. The next page skips ahead, so rare types are read quickly.
const linkPage = 256

// page returns the links to the events at the first positions, as many as one page covers. The first link gets the revision from.
func (v *linkView) page(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision, positions []eventstore.Position,
) (links []eventstore.Recorded, _ error) {
	read := 0
	for e, err := range v.ReadAll(ctx, cursor(positions[0]-1), eventstore.Filter{}) {
		if err != nil {
			return links, err
		}
		if e.Position == positions[len(links)] {
			link, err := linkTo(e, stream, from+eventstore.Revision(len(links)))
			if err != nil {
				return links, err
			}
			links = append(links, link)
		}

		read++
		if read == linkPage || len(links) == len(positions) {
			break
		}
	}

	if len(links) == 0 {
		return nil, &eventstore.CorruptError{Stream: stream, Why: fmt.Sprintf("the event at position %d is missing", positions[0])}
	}
	return links, nil
}

// linkFor returns a stream's link to an event. If the stream has no such link, it returns the event.
func (v *linkView) linkFor(ctx context.Context, stream eventstore.StreamID, e eventstore.Recorded) (eventstore.Recorded, error) {
	if !isLinkStream(stream) || !slices.Contains(linkStreamsOf(e), stream) {
		return e, nil
	}
	index, err := v.index(ctx, stream)
	if revision, found := slices.BinarySearch(index.positions, e.Position); found {
		return linkTo(e, stream, eventstore.Revision(revision))
	}
	return e, err
}

// linkMetadata is the metadata that EventStoreDB gives a link.
type linkMetadata struct {
	Projection  string              `json:"$v"`
	Commit      eventstore.Position `json:"$c"`
	Prepare     eventstore.Position `json:"$p"`
	Origin      eventstore.StreamID `json:"$o,omitzero"`
	CausedBy    uuid.UUID           `json:"$causedBy"`
	Correlation jsontext.Value      `json:"$correlationId,omitzero"`
}

// linkTo returns a link to an event. The link isn't stored, so it shares the event's position and time.
func linkTo(e eventstore.Recorded, stream eventstore.StreamID, revision eventstore.Revision) (link eventstore.Recorded, err error) {
	link = eventstore.Recorded{
		Stream: stream, Revision: revision, Position: e.Position, RecordedAt: e.RecordedAt,
		ID:   eventstore.EventID(uuid.NewSHA1(uuid.UUID(e.ID), fmt.Appendf(nil, "%d@%s", revision, stream))),
		Type: StoredType(typeLink, contentBinary),
		Data: fmt.Appendf(nil, "%d@%s", e.Revision, e.Stream),
	}
	if isLink(e) {
		link.Data = e.Data // clients resolve a link only once
	}
	var own map[string]jsontext.Value
	_ = json.Unmarshal(e.Metadata, &own) // metadata needn't be JSON
	m := linkMetadata{
		Projection: "4:-1:1:4", Commit: e.Position, Prepare: e.Position, CausedBy: uuid.UUID(e.ID), Correlation: own["$correlationId"],
	}
	if strings.HasPrefix(string(stream), categoryLinks) {
		m.Projection, m.Origin = "3:-1:1:4", e.Stream
	}
	link.Metadata, err = json.Marshal(m)
	return link, err
}
