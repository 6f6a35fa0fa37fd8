package esdbserver

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

// refuseProjected rejects a read that names a stream of EventStoreDB's system projections, or uses an index as a stream.
// Nothing writes such streams here, so a subscriber would catch up at once and then miss every event. A stream with such
// a name that a client has written is an ordinary one.
func (s *streamsService) refuseProjected(ctx context.Context, r readRequest) error {
	names := []string{string(r.stream)}
	if r.filter != nil {
		names = r.filter.names
	}
	for _, name := range names {
		instead := insteadOfProjection(name)
		if instead == "" {
			continue
		}
		state, err := s.ledger.state(ctx, eventstore.StreamID(name))
		if err != nil {
			return err
		}
		if !state.tombstoned && state.last < 0 {
			return fail(codes.InvalidArgument,
				"%q is no stream here, because this server runs no projections; use $all %s", name, instead)
		}
	}
	return nil
}

// insteadOfProjection says how to get a projection's events from $all; empty for other streams.
func insteadOfProjection(stream string) string {
	const first = "and take the events with revision 0"
	projection, of, _ := strings.Cut(stream, "-")
	switch projection {
	case "$ce":
		return fmt.Sprintf("with a filter for the stream prefix %q", of+"-")
	case "$et":
		return "with a filter for event types that match ^" + regexp.QuoteMeta(of) + "$"
	case "$category":
		return fmt.Sprintf("with a filter for the stream prefix %q, %s", of+"-", first)
	case "$idx":
		return fmt.Sprintf("with a filter that has %q as its only stream prefix", stream)
	case "$bc":
		return "and compare the $correlationId in each event's metadata"
	}
	if stream == "$streams" {
		return first
	}
	return ""
}
