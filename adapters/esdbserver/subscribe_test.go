package esdbserver_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestSubscribe(t *testing.T) {
	n := writable(t)
	n.must(t, "s", noStream, numbered(0, 3)...)
	at := n.must(t, "other", noStream, event("T", "x"))
	n.must(t, "other", 0, event("T", "y"))
	tests := map[string]struct {
		options []readOption
		history string // messages until the subscription is live
		live    string // messages after 3 and z were appended
	}{
		"stream":                          {[]readOption{ofStream("s")}, "0 1 2 caught-up", "3"},
		"stream, after a revision":        {[]readOption{ofStream("s"), fromRevision(0)}, "1 2 caught-up", "3"},
		"stream, after its last revision": {[]readOption{ofStream("s"), fromRevision(2)}, "caught-up", "3"},
		"stream, from its end":            {[]readOption{ofStream("s"), fromEnd}, "caught-up", "3"},
		"missing stream":                  {[]readOption{ofStream("new")}, "caught-up", "z"},
		"$all":                            {[]readOption{ofAll}, "0 1 2 x y caught-up", "3 z"},
		"$all, after a position":          {[]readOption{ofAll, fromPosition(at)}, "y caught-up", "3 z"},
		"$all, from the end":              {[]readOption{ofAll, fromEnd}, "caught-up", "3 z"},
		"stream prefix": {
			[]readOption{ofAll, filtered("stream", 32, 1, prefix("o", "n"))}, "x y checkpoint caught-up", "z",
		},
		"many checkpoints": {
			[]readOption{ofAll, filtered("stream", 1, 2, prefix("o", "n"))}, "checkpoint x checkpoint y checkpoint caught-up", "z",
		},
		"no matching events": {[]readOption{ofAll, filtered("stream", 32, 1, prefix("new"))}, "checkpoint caught-up", "z"},
		"type expression, from the end": {
			[]readOption{ofAll, fromEnd, filtered("type", 32, 1, pattern("^Z$"))}, "checkpoint caught-up", "z",
		},
	}
	followers := make(map[string]*subscriber)
	for name, tt := range tests {
		followers[name] = n.subscribe(t, tt.options...)
		if got := followers[name].words(len(strings.Fields(tt.history))); got != tt.history {
			t.Errorf("%s: got %q, want %q", name, got, tt.history)
		}
	}
	n.must(t, "s", 2, event("T", "3"))
	n.must(t, "new", noStream, event("Z", "z"))
	for name, tt := range tests {
		got := ""
		for got == "" || len(strings.Fields(got)) < len(strings.Fields(tt.live)) {
			if w := followers[name].words(1); w != "checkpoint" {
				got = strings.TrimSpace(got + " " + w)
			}
		}
		if got != tt.live {
			t.Errorf("%s, live: got %q, want %q", name, got, tt.live)
		}
	}
}

// The messages say when and where a subscription has caught up or fallen behind, in members that the client module's
// version doesn't have.
func TestCaughtUpHasTimeAndPlace(t *testing.T) {
	n := writable(t)
	n.must(t, "s", noStream, numbered(0, 3)...)
	at := n.must(t, "other", noStream, event("T", "x"))
	for name, tt := range map[string]struct {
		options []readOption
		field   protowire.Number // 2: revision, 3: position, 0: neither
		place   uint64
	}{
		"stream":                {[]readOption{ofStream("s")}, 2, 2},
		"stream, from its end":  {[]readOption{ofStream("s"), fromEnd}, 2, 2},
		"missing stream":        {[]readOption{ofStream("new")}, 0, 0},
		"$all":                  {[]readOption{ofAll}, 3, at},
		"$all, from the end":    {[]readOption{ofAll, fromEnd}, 3, at},
		"$all, nothing matches": {[]readOption{ofAll, filtered("stream", 32, 1, prefix("new"))}, 3, at},
	} {
		s := n.subscribe(t, tt.options...)
		var got *streams.ReadResp_CaughtUp
		for got == nil {
			m, err := s.Recv()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			got = m.GetCaughtUp()
		}
		members := map[protowire.Number]uint64{}
		for rest := []byte(got.ProtoReflect().GetUnknown()); len(rest) > 0; {
			field, kind, length := protowire.ConsumeTag(rest)
			rest = rest[length:]
			if kind == protowire.VarintType {
				members[field], length = protowire.ConsumeVarint(rest)
			} else {
				var message []byte
				message, length = protowire.ConsumeBytes(rest)
				_, _, tag := protowire.ConsumeTag(message)
				members[field], _ = protowire.ConsumeVarint(message[tag:]) // of its first member
			}
			rest = rest[length:]
		}
		if when := time.Unix(int64(members[1]), 0); time.Since(when) > time.Minute || when.After(time.Now()) {
			t.Errorf("%s: caught up at %s, want now", name, when)
		}
		delete(members, 1)
		if place, ok := members[tt.field]; place != tt.place || ok != (tt.field != 0) || len(members) > 1 {
			t.Errorf("%s: caught up at %v, want %d in field %d", name, members, tt.place, tt.field)
		}
	}
}

// Clients can resume from any checkpoint, so checkpoints must increase and never be below a sent event.
func TestSubscriptionCheckpoints(t *testing.T) {
	n := writable(t)
	s := n.subscribe(t, ofAll, filtered("stream", 4, 2, prefix("wanted")))
	if got, want := s.words(1), "caught-up"; got != want {
		t.Fatalf("got %q, want %q: an empty ledger has no checkpoint", got, want)
	}
	var at uint64
	for i := range 40 {
		stream := "unwanted"
		if i%20 == 0 {
			stream = "wanted"
		}
		at = n.must(t, stream, anyState, event("T", fmt.Sprint(i)))
	}
	var last uint64
	checkpoints, events := 0, 0
	for last < at {
		m, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		switch c := m.GetContent().(type) {
		case *streams.ReadResp_Checkpoint_:
			checkpoints++
			if (c.Checkpoint.GetCommitPosition() <= last && checkpoints > 1) || c.Checkpoint.GetCommitPosition() < last {
				t.Errorf("checkpoint %d after %d", c.Checkpoint.GetCommitPosition(), last)
			}
			last = c.Checkpoint.GetCommitPosition()
		case *streams.ReadResp_Event:
			events++
			last = c.Event.GetCommitPosition()
		}
	}
	if checkpoints != 5 || events != 2 {
		t.Errorf("got %d checkpoints and %d events, want a checkpoint for every 8 of 40 events, and 2 events", checkpoints, events)
	}
	again := n.subscribe(t, ofAll, fromPosition(last), filtered("stream", 4, 2, prefix("wanted")))
	if got, want := again.words(2), "checkpoint caught-up"; got != want {
		t.Errorf("from the last checkpoint: got %q, want %q", got, want)
	}
	// A client that resumed from a checkpoint after the end would miss events.
	beyond := n.subscribe(t, ofAll, fromPosition(last+1000), filtered("stream", 4, 2, prefix("wanted")))
	if got, want := beyond.words(1), "caught-up"; got != want {
		t.Errorf("from after the end: got %q, want %q", got, want)
	}
}

func TestTombstoneEndsSubscription(t *testing.T) {
	n := writable(t)
	n.must(t, "s", noStream, event("T", "a"))
	s, all := n.subscribe(t, ofStream("s")), n.subscribe(t, ofAll)
	if got, want := s.words(2)+", "+all.words(2), "a caught-up, a caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	n.delete("s", anyState)
	n.must(t, "s", anyState, event("T", "b"))
	n.tombstone("s", anyState)
	if got, want := s.words(3), "b $streamDeleted FailedPrecondition"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := all.words(4), `{"$tb":9223372036854775807} b {"$tb":1} $streamDeleted`; got != want {
		t.Errorf("all: got %q, want %q", got, want)
	}
	if got, want := n.events(t, ofStream("$$s"), subscribing), "FailedPrecondition"; got != want {
		t.Errorf("metadata of a tombstoned stream: got %q, want %q", got, want)
	}
}

// Subscribers that join while others write receive every event once and in order.
func TestSubscriptionHasNoGapsOrDuplicates(t *testing.T) {
	store := newSystemStore()
	n := start(t, esdbserver.Config{Store: store, Writer: store})
	const writers, each = 4, 150
	written := make(chan error, writers)
	for w := range writers {
		go func() {
			for i := range each {
				got, want := outcome(n, fmt.Sprintf("s%d", w), int64(i)-1, event("T", fmt.Sprint(i))), fmt.Sprintf("done: %d", i)
				if got != want {
					written <- fmt.Errorf("got %q, want %q", got, want)
					return
				}
			}
			written <- nil
		}()
	}
	all := make(chan string, 8)
	for i := range cap(all) {
		options, want := []readOption{ofAll}, writers*each
		if i%2 == 0 {
			options, want = []readOption{ofStream("s1")}, each
		}
		s := n.subscribe(t, options...)
		go func() { all <- inOrder(s, want) }()
	}
	for range writers {
		if err := <-written; err != nil {
			t.Fatal(err)
		}
	}
	for range cap(all) {
		if wrong := <-all; wrong != "" {
			t.Error(wrong)
		}
	}
}

// inOrder receives events, and returns the first mistake in their order.
func inOrder(s *subscriber, want int) string {
	position, next := uint64(0), make(map[string]uint64)
	for seen := 0; seen < want; {
		m, err := s.Recv()
		if err != nil {
			return fmt.Sprintf("after %d events: %v", seen, err)
		}
		e := m.GetEvent().GetEvent()
		if e == nil {
			continue
		}
		seen++
		stream := string(e.GetStreamIdentifier().GetStreamName())
		if e.GetCommitPosition() <= position || e.GetStreamRevision() != next[stream] {
			return fmt.Sprintf("got %s@%d at %d, want revision %d beyond position %d",
				stream, e.GetStreamRevision(), e.GetCommitPosition(), next[stream], position)
		}
		position, next[stream] = e.GetCommitPosition(), next[stream]+1
	}
	return ""
}

// A subscriber that stops reading delays neither appends nor other subscribers, and misses no event.
func TestSlowSubscriberDelaysNobody(t *testing.T) {
	slowtest.OnlyInCI(t)
	store := newSystemStore()
	n := start(t, esdbserver.Config{Store: store, Writer: store})
	// A small window, so that little fits into the transport.
	narrow := dial(t, n.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(64<<10), grpc.WithInitialConnWindowSize(64<<10))
	slow := (&node{streams: streams.NewStreamsClient(narrow)}).subscribe(t, ofAll, fromEnd)
	quick := n.subscribe(t, ofAll, fromEnd)
	if got, want := slow.words(1)+" "+quick.words(1), "caught-up caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	const events = 3000 // far more than the transport holds
	data := strings.Repeat("x", 1<<10)
	for i := range events {
		n.must(t, "s", int64(i)-1, event("T", data))
		if m, err := quick.Recv(); err != nil || m.GetEvent() == nil {
			t.Fatalf("quick subscriber: got %v, %v, want event %d", m, err, i)
		}
	}
	for seen := 0; seen < events; {
		m, err := slow.Recv()
		if err != nil {
			t.Fatalf("after %d events: %v", seen, err)
		}
		e := m.GetEvent().GetEvent()
		if e == nil {
			continue
		}
		if e.GetStreamRevision() != uint64(seen) {
			t.Fatalf("got revision %d, want %d", e.GetStreamRevision(), seen)
		}
		seen++
	}
}

func TestLateSubscriberIsTold(t *testing.T) {
	for name, what := range map[string]readOption{"$all": ofAll, "stream": ofStream("s")} {
		t.Run(name, func(t *testing.T) {
			store := newSystemStore()
			now := time.Unix(1_600_000_000, 0)
			store.SetClock(clocktest.From(now))
			n := start(t, esdbserver.Config{Store: store, Writer: store, Clock: clocktest.From(now)})
			s := n.subscribe(t, what)
			if got, want := s.words(1), "caught-up"; got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			n.must(t, "s", noStream, event("T", "0"))
			if got, want := s.words(1), "0"; got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			// The server may still be checking the age of the first event, so its own clock must not jump.
			store.SetClock(clocktest.From(now.Add(-time.Minute)))
			n.must(t, "s", 0, event("T", "1"))
			if got, want := s.words(3), "1 fell-behind caught-up"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestShutdownEndsSubscriptions(t *testing.T) {
	store := newSystemStore()
	server, err := esdbserver.New(esdbserver.Config{Store: store})
	if err != nil {
		t.Fatal(err)
	}
	n, stop := serve(t, server)
	s := n.subscribe(t, ofAll)
	if got, want := s.words(1), "caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	stop()
	if _, err := s.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, want Unavailable", err)
	}
}

// If the subscription to the store fails, live subscriptions end, and can be resumed without a gap.
func TestStoreSubscriptionFailureEndsSubscriptions(t *testing.T) {
	store := newSystemStore()
	faulty := storetest.NewFaulty(store)
	var follows atomic.Int32
	faulty.OnRead = func(c storetest.ReadCall) (int, error) {
		if c.Method == "Subscribe" && follows.Add(1) == 1 {
			return 2, errors.New("connection lost") // after catching up and one event
		}
		return 1 << 30, nil
	}
	n := start(t, esdbserver.Config{Store: faulty, Writer: store})
	s := n.subscribe(t, ofAll)
	if got, want := s.words(1), "caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	last := n.must(t, "s", noStream, event("T", "0"))
	if got, want := s.words(2), "0 Unknown"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	n.must(t, "s", 0, numbered(1, 4)...)
	again := n.subscribe(t, ofAll, fromPosition(last))
	n.must(t, "s", 4, event("T", "5"))
	got := strings.ReplaceAll(again.words(6), "caught-up ", "")
	if want := "1 2 3 4 5"; got != want && got != want+" caught-up" {
		t.Errorf("resumed: got %q, want %q", got, want)
	}
}

// Clients ping every ten seconds. By default, gRPC closes such a connection within forty seconds.
func TestServerAcceptsKeepalivePings(t *testing.T) {
	slowtest.OnlyInLongRun(t) // takes 45 s
	n := writable(t)
	pinging := dial(t, n.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 10 * time.Second, PermitWithoutStream: true}))
	s := (&node{streams: streams.NewStreamsClient(pinging)}).subscribe(t, ofAll)
	if got, want := s.words(1), "caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	<-time.After(45 * time.Second)
	n.must(t, "s", noStream, event("T", "x"))
	if got, want := s.words(1), "x"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLiveSubscribersShareOneEncodingOfEachEvent(t *testing.T) {
	live := esdbserver.LiveMessages()
	message := func(p eventstore.Position, textualIDs bool) *streams.ReadResp {
		m, err := live(t.Context(), eventstore.Recorded{Stream: "s", Type: "T", Position: p}, textualIDs)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	first := message(1, false)
	if second := message(1, false); second != first {
		t.Error("the event was encoded twice")
	}
	if message(1, true) == first {
		t.Error("a subscriber got ids in another subscriber's form")
	}
	for p := eventstore.Position(2); p < 2000; p++ {
		if message(p, false) == first {
			t.Fatalf("the event at %d has the message of the first one", p)
		}
	}
}
