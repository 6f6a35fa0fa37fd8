package esdbserver

import (
	"context"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"

	"github.com/writ-pve/writ/domain/eventstore"
)

// CheckRead validates a read request.
func CheckRead(req *streams.ReadReq) error {
	_, err := parseRead(req)
	return err
}

// HiddenBefore returns the first revision that metadata leaves visible.
func HiddenBefore(data []byte) uint64 { return parseMetadata(data).truncateBefore }

// WithTruncateBefore changes the first visible revision in metadata.
var WithTruncateBefore = withTruncateBefore

// LiveMessages returns a function that gives each call the message of a new subscriber that has caught up.
func LiveMessages() func(ctx context.Context, e eventstore.Recorded, textualIDs bool) (*streams.ReadResp, error) {
	service := &streamsService{encoded: new(encodedEvents)}
	return func(ctx context.Context, e eventstore.Recorded, textualIDs bool) (*streams.ReadResp, error) {
		v := &subscription{readRequest: readRequest{uuids: structured}, service: service, live: true}
		if textualIDs {
			v.uuids = textual
		}
		return v.message(ctx, e)
	}
}
