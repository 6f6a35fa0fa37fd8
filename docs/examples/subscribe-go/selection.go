package main

import (
	"encoding/json"
	"regexp"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
)

// wholeNonce rejects the shortened nonces of lists and messages, which would match no event.
var wholeNonce = regexp.MustCompile(`^[0-9a-f]{32,}$`)

// rollbackAccepted is the event of a restore. It concerns every request.
const rollbackAccepted = "RollbackAccepted"

// A selection says which events the subscriber handles.
type selection struct {
	filter *esdb.SubscriptionFilter       // applied by the server
	has    func(*esdb.RecordedEvent) bool // applied to what the server sends
}

// streamsWith selects the streams whose names begin with one of some prefixes.
func streamsWith(prefixes []string) selection {
	return selection{
		filter: &esdb.SubscriptionFilter{Type: esdb.StreamFilterType, Prefixes: prefixes},
		has:    func(*esdb.RecordedEvent) bool { return true },
	}
}

// eventsOfRequest selects one request. Its events are in several streams, and servers can't filter by content.
func eventsOfRequest(nonce string) selection {
	return selection{
		filter: esdb.ExcludeSystemEventsFilter(),
		has: func(e *esdb.RecordedEvent) bool {
			data, metadata := members(e.Data), members(e.UserMetadata)
			isOwn := data["nonce"] == nonce || data["request"] == nonce || metadata["$correlationId"] == nonce
			return isOwn || e.EventType == rollbackAccepted
		},
	}
}

// members parses a JSON object. Anything else has no members: other programs may share the database.
func members(object []byte) map[string]any {
	var parsed map[string]any
	if json.Unmarshal(object, &parsed) != nil {
		return nil
	}
	return parsed
}
