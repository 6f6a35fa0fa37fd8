package esdbserver

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

// refuseProjected rejects a read that would catch up at once and then miss every event: one of a system projection that the
// server lacks, one that uses an index as a stream, or one that filters $all for links. A stream with such a name that a client
// has written is an ordinary one.
func (s *streamsService) refuseProjected(ctx context.Context, r readRequest) error {
	if isLinkStream(r.stream) {
		return nil
	}
	names := []string{string(r.stream)}
	if r.filter != nil {
		names = r.filter.names
	}
	for _, name := range names {
		instead := insteadOfProjection(name)
		if instead == "" {
			continue
		}
		_, err := s.view.Store.Head(ctx, eventstore.StreamID(name))
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return fail(codes.InvalidArgument, "this server stores no events under the name %q; use $all %s", name, instead)
		}
		if err != nil {
			return err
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
