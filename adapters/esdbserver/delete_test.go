package esdbserver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/domain/eventstore"
)

// delete calls Delete, and returns the status and trailers as words.
func (n *node) delete(stream string, expected int64) string {
	o := &streams.DeleteReq_Options{StreamIdentifier: identifier(stream)}
	switch expected {
	case noStream:
		o.ExpectedStreamRevision = &streams.DeleteReq_Options_NoStream{NoStream: &shared.Empty{}}
	case anyState:
		o.ExpectedStreamRevision = &streams.DeleteReq_Options_Any{Any: &shared.Empty{}}
	case exists:
		o.ExpectedStreamRevision = &streams.DeleteReq_Options_StreamExists{StreamExists: &shared.Empty{}}
	default:
		o.ExpectedStreamRevision = &streams.DeleteReq_Options_Revision{Revision: uint64(expected)}
	}
	var trailer metadata.MD
	answer, err := n.streams.Delete(context.Background(), &streams.DeleteReq{Options: o}, grpc.Trailer(&trailer))
	return ended(err, trailer, answer.GetPosition().GetCommitPosition())
}

func (n *node) tombstone(stream string, expected int64) string {
	o := &streams.TombstoneReq_Options{StreamIdentifier: identifier(stream)}
	switch expected {
	case noStream:
		o.ExpectedStreamRevision = &streams.TombstoneReq_Options_NoStream{NoStream: &shared.Empty{}}
	case anyState:
		o.ExpectedStreamRevision = &streams.TombstoneReq_Options_Any{Any: &shared.Empty{}}
	case exists:
		o.ExpectedStreamRevision = &streams.TombstoneReq_Options_StreamExists{StreamExists: &shared.Empty{}}
	default:
		o.ExpectedStreamRevision = &streams.TombstoneReq_Options_Revision{Revision: uint64(expected)}
	}
	var trailer metadata.MD
	answer, err := n.streams.Tombstone(context.Background(), &streams.TombstoneReq{Options: o}, grpc.Trailer(&trailer))
	return ended(err, trailer, answer.GetPosition().GetCommitPosition())
}

func ended(err error, trailer metadata.MD, position uint64) string {
	if err == nil && position > 0 {
		return "done"
	}
	words := []string{status.Code(err).String()}
	for _, name := range []string{"exception", "stream-name", "expected-version", "actual-version"} {
		words = append(words, trailer.Get(name)...)
	}
	return strings.Join(words, " ")
}

func TestSoftDelete(t *testing.T) {
	n := writable(t)
	check := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	n.must(t, "s", noStream, event("T", "a"), event("T", "b"))
	check("delete at a wrong revision", n.delete("s", 7), "FailedPrecondition wrong-expected-version s 7 1")
	check("delete a missing stream", n.delete("none", anyState), "FailedPrecondition wrong-expected-version none -2 -1")
	check("delete", n.delete("s", 1), "done")
	check("read", n.events(t, ofStream("s")), "not-found")
	check("read backwards", n.events(t, ofStream("s"), fromEnd, backwards), "not-found")
	check("$all still shows the events", n.events(t, ofAll), `a b {"$tb":9223372036854775807}`)
	check("append, must exist", outcome(n, "s", exists, event("T", "c")), "FailedPrecondition stream-deleted")
	check("append at a wrong revision", outcome(n, "s", 0, event("T", "c")), "wrong: at 1")

	check("append to no stream restores it", outcome(n, "s", noStream, event("T", "c")), "done: 2")
	check("read shows only new events", n.events(t, ofStream("s")), "c")
	check("append to no stream again", outcome(n, "s", noStream, event("T", "x")), "wrong: at 2")
	check("metadata", n.events(t, ofStream("$$s")), `{"$tb":2}`)
	check("next append", outcome(n, "s", 2, event("T", "d")), "done: 3")

	check("delete again", n.delete("s", exists), "done")
	check("delete a deleted stream, must exist", n.delete("s", exists), "FailedPrecondition stream-deleted s")
	check("append at the last revision restores it", outcome(n, "s", 3, event("T", "e")), "done: 4")
	check("read shows only new events", n.events(t, ofStream("s")), "e")

	check("delete a third time", n.delete("s", anyState), "done")
	check("append at any revision restores it", outcome(n, "s", anyState, event("T", "f")), "done: 5")
	check("read shows only new events", n.events(t, ofStream("s")), "f")
	check("delete metadata", n.delete("$$s", anyState), "InvalidArgument")
	check("delete $all", n.delete("$all", anyState), "InvalidArgument")
}

// Writing metadata restores a soft-deleted stream, but not its old events.
func TestMetadataRestoresDeletedStream(t *testing.T) {
	n := writable(t)
	n.must(t, "s", noStream, event("T", "a"))
	n.delete("s", anyState)
	meta := event("$metadata", `{"mine":[1,2],"$maxCount":5}`)
	if got, want := outcome(n, "$$s", 0, meta), "done: 1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := outcome(n, "$$s", 0, meta), "done: 1"; got != want {
		t.Errorf("repeated: got %q, want %q", got, want)
	}
	if got, want := n.events(t, ofStream("$$s")), `{"mine":[1,2],"$maxCount":5,"$tb":1}`; got != want {
		t.Errorf("got metadata %s, want %s", got, want)
	}
	if got := n.events(t, ofStream("s")); got != "" {
		t.Errorf("got %q, want an empty stream", got)
	}
	n.must(t, "s", 0, event("T", "b"))
	if got, want := n.events(t, ofStream("s")), "b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	n.delete("s", anyState)
	n.must(t, "$$s", anyState, event("$metadata", `{"$maxAge":"invalid"}`))
	if got := n.events(t, ofStream("s")); got != "" {
		t.Errorf("got %q, want the deleted events to stay hidden", got)
	}
}

// Restoring a deleted stream appends the events first, and then the metadata that makes them visible. If
// the process crashes in between, the next write to the stream completes that.
func TestInterruptedRestoreIsCompleted(t *testing.T) {
	for name, again := range map[string]func(n *node, late *streams.AppendReq_ProposedMessage) string{
		"same append":    func(n *node, late *streams.AppendReq_ProposedMessage) string { return outcome(n, "s", 1, late) },
		"another append": func(n *node, _ *streams.AppendReq_ProposedMessage) string { return outcome(n, "s", 1, event("T", "x")) },
		"another append to no stream": func(n *node, _ *streams.AppendReq_ProposedMessage) string {
			return outcome(n, "s", noStream, event("T", "x"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := newSystemStore()
			n := startOver(t, store)
			n.must(t, "s", noStream, event("T", "a"), event("T", "b"))
			n.delete("s", anyState)
			late := event("T", "late")
			id := mustID(t, late)
			_, err := store.Append(t.Context(), "s", eventstore.At(1), eventstore.Proposed{ID: id, Type: "T", Data: []byte("late")})
			if err != nil {
				t.Fatal(err)
			}
			want := "wrong: at 2"
			if name == "same append" {
				want = "done: 2"
			}
			if got := again(n, late); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if got, want := n.events(t, ofStream("s")), "late"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestTombstone(t *testing.T) {
	n := writable(t)
	check := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	name := "s/ü\n"
	n.must(t, name, noStream, event("T", "a"))
	check("at a wrong revision", n.tombstone(name, noStream), "FailedPrecondition wrong-expected-version s%2F%C3%BC%0A -1 0")
	check("tombstone", n.tombstone(name, 0), "done")
	const gone = "FailedPrecondition stream-deleted s%2F%C3%BC%0A"
	check("again", n.tombstone(name, anyState), gone)
	check("delete", n.delete(name, anyState), gone)
	check("append", outcome(n, name, anyState, event("T", "b")), "FailedPrecondition stream-deleted")
	check("append metadata", outcome(n, "$$"+name, anyState, event("$metadata", "{}")), "FailedPrecondition stream-deleted")
	check("read", n.events(t, ofStream(name)), "FailedPrecondition")
	check("read metadata", n.events(t, ofStream("$$"+name)), "FailedPrecondition")
	check("subscribe", n.events(t, ofStream(name), subscribing), "FailedPrecondition")
	check("$all", n.events(t, ofAll), "a $streamDeleted")
	check("tombstone a missing stream", n.tombstone("never", anyState), "done")
	check("append to it", outcome(n, "never", noStream, event("T", "a")), "FailedPrecondition stream-deleted")

	messages, err := n.read(t, ofAll, fromEnd, backwards, count(1))
	if err != nil || len(messages) != 1 || messages[0].GetEvent().GetEvent().GetStreamRevision() != 1<<63-1 {
		t.Errorf("got %v, %v, want one event of revision %d", messages, err, uint64(1<<63-1))
	}
}

// Metadata hides events from reads of the stream, but not of $all.
func TestMetadataHidesEvents(t *testing.T) {
	tests := map[string]struct{ meta, forwards, backwards string }{
		"none":                   {`{}`, "0 1 2 3 4", "4 3 2 1 0"},
		"truncated":              {`{"$tb":3}`, "3 4", "4 3"},
		"all truncated":          {`{"$tb":5}`, "", ""},
		"limited":                {`{"$maxCount":2}`, "3 4", "4 3"},
		"limit above the length": {`{"$maxCount":9}`, "0 1 2 3 4", "4 3 2 1 0"},
		"both":                   {`{"$maxCount":4,"$tb":3}`, "3 4", "4 3"},
		"deleted":                {`{"$tb":9223372036854775807}`, "not-found", "not-found"},
		"wrong type":             {`{"$maxCount":2,"$tb":"3"}`, "0 1 2 3 4", "4 3 2 1 0"},
		"fraction":               {`{"$maxCount":2.0}`, "0 1 2 3 4", "4 3 2 1 0"},
		"limit of 0":             {`{"$maxCount":0}`, "0 1 2 3 4", "4 3 2 1 0"},
		"invalid role":           {`{"$tb":3,"$acl":{"$r":1}}`, "0 1 2 3 4", "4 3 2 1 0"},
		"list of roles":          {`{"$tb":3,"$acl":{"$r":["a","b"],"$w":"c"}}`, "3 4", "4 3"},
		"default access list":    {`{"$tb":3,"$acl":"$userStreamAcl"}`, "3 4", "4 3"},
		"similar keys":           {`{"tb":1,"$TB":2,"x":{"$tb":1}}`, "0 1 2 3 4", "4 3 2 1 0"},
		"invalid JSON":           {`{"$tb":3`, "0 1 2 3 4", "4 3 2 1 0"},
		"not an object":          {`3`, "0 1 2 3 4", "4 3 2 1 0"},
		"trailing data":          {`{"$tb":3} 1`, "0 1 2 3 4", "4 3 2 1 0"},
		"duplicate key":          {`{"$tb":3,"$tb":1}`, "0 1 2 3 4", "4 3 2 1 0"},
		"very large age":         {`{"$maxAge":9223372036854775807}`, "0 1 2 3 4", "4 3 2 1 0"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			n := writable(t)
			n.must(t, "s", noStream, numbered(0, 5)...)
			n.must(t, "$$s", noStream, event("$metadata", tt.meta))
			if got := n.events(t, ofStream("s")); got != tt.forwards {
				t.Errorf("forwards: got %q, want %q", got, tt.forwards)
			}
			if got := n.events(t, ofStream("s"), fromEnd, backwards); got != tt.backwards {
				t.Errorf("backwards: got %q, want %q", got, tt.backwards)
			}
			if got, want := n.events(t, ofAll, count(5)), "0 1 2 3 4"; got != want {
				t.Errorf("all: got %q, want %q", got, want)
			}
		})
	}
}

// numbered returns events whose data are consecutive numbers.
func numbered(from, n int) []*streams.AppendReq_ProposedMessage {
	events := make([]*streams.AppendReq_ProposedMessage, n)
	for i := range events {
		events[i] = event("T", fmt.Sprint(from+i))
	}
	return events
}
