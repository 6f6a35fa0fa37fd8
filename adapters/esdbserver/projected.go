package esdbserver

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

// refuseProjected rejects the streams that EventStoreDB's system projections write. Nothing writes them here, so a subscriber
// would catch up at once and then miss every event. A stream with such a name that a client has written is an ordinary one.
func (s *streamsService) refuseProjected(ctx context.Context, stream eventstore.StreamID) error {
	instead := insteadOfProjection(string(stream))
	if instead == "" {
		return nil
	}
	if state, err := s.ledger.state(ctx, stream); err != nil || state.tombstoned || state.last >= 0 {
		return err
	}
	return fail(codes.InvalidArgument, "stream %q needs a projection, and this server runs none; use $all %s", stream, instead)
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
	case "$bc":
		return "and compare the $correlationId in each event's metadata"
	}
	if stream == "$streams" {
		return first
	}
	return ""
}
