package demo

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
)

// A delivery identifies an event of an op.
type delivery struct {
	stream   string
	revision uint64
	event    string
}

// A subscriber follows the events of all ops over HTTP, as any program can. It doesn't filter out duplicates.
type subscriber struct {
	following sync.WaitGroup
	cancel    context.CancelFunc
	cursor    string // of the last event

	mu       sync.Mutex
	received []delivery
}

// connect resumes after the last event. The client would reconnect by itself, but the demo's service gets a new port at each start.
func (s *subscriber) connect(ctx context.Context, url, token string) {
	s.disconnect()
	ctx, s.cancel = context.WithCancel(ctx)
	service := client.Client{URL: url, Token: token}
	s.following.Go(func() {
		for e, err := range service.Events(ctx, client.EventQuery{After: s.cursor, Streams: []string{op.StreamPrefix}}) {
			if err != nil || e.CaughtUp {
				continue // an error ends the loop, and the last scene finds any missing event
			}
			s.cursor = e.Cursor
			s.mu.Lock()
			s.received = append(s.received, delivery{e.Stream, e.Revision, e.Type})
			s.mu.Unlock()
		}
	})
}

func (s *subscriber) disconnect() {
	if s.cancel != nil {
		s.cancel()
	}
	s.following.Wait()
}

// await waits a while for an event, and returns all that have arrived.
func (s *subscriber) await(ctx context.Context, want delivery) []delivery {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		s.mu.Lock()
		received := slices.Clone(s.received)
		s.mu.Unlock()
		if slices.Contains(received, want) || (clock.System{}).Wait(ctx, 10*time.Millisecond) != nil {
			return received
		}
	}
}
