package record

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// heartbeat is how often a subscriber hears something though there is
	// nothing to tell: it shows to both sides that the connection lives.
	heartbeat = 15 * time.Second
	// slowAfter is for how long a subscriber may take nothing. What it has not
	// taken waits in the kernel's buffers and in the ledger, never here.
	slowAfter = 10 * time.Second
	// pieceBytes is what a subscriber must take in that time, lest a large event never
	// get through to one on a slow line.
	pieceBytes = 32 << 10
	// readAhead bounds the events that are read before the one being sent.
	readAhead = 16
)

// Why a subscriber left.
const (
	leftGone         = "gone"         // it hung up
	leftSlow         = "slow"         // it took nothing for too long
	leftStopping     = "stopping"     // the service stops
	leftUnauthorized = "unauthorized" // it may not read any more
	leftUnavailable  = "unavailable"  // the ledger can't be read
)

// A feed sends the ledger to one subscriber.
type feed struct {
	subscription

	api *api
	w   http.ResponseWriter
	rc  *http.ResponseController
	r   *http.Request

	buf      bytes.Buffer
	deadline time.Time // for the piece that was sent last

	at   eventstore.Cursor // the subscriber knows of all up to here, once it was sent
	told eventstore.Cursor // the newest id that was sent
	sent int               // events

	spent map[op.Nonce]bool // what is known of some ops; see mayStillRun
}

// A feedItem is an element of a subscription.
type feedItem struct {
	eventstore.Notice
	err error
}

var errEnded = errors.New("the subscription ended")

// run sends events until one side disconnects, and returns why.
func (f *feed) run(ctx context.Context) (why string) {
	// The server's deadline for reading the request would end the context when
	// it passes: net/http reads on to see whether the caller hangs up.
	if err := f.rc.SetReadDeadline(time.Time{}); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return leftGone
	}
	ctx, cancel := context.WithCancel(ctx)
	notices := make(chan feedItem, readAhead)
	var reading sync.WaitGroup
	reading.Go(func() { f.read(ctx, notices) })
	defer reading.Wait()
	defer cancel()

	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	// The subscriber hears at once that it is one.
	f.buf.WriteString(": writ\n\n")
	if why := f.flush(); why != "" {
		return why
	}
	for {
		select {
		case n := <-notices:
			if n.err != nil {
				return f.failed(ctx, n.err)
			}
			if err := f.tell(ctx, n.Notice); err != nil {
				return f.failed(ctx, err)
			}
			if len(notices) > 0 && f.buf.Len() < 64<<10 {
				continue // more is there already: it goes out together
			}
		case <-beat.C:
			// A token that was revoked while its holder listened.
			if _, p := f.api.Callers.Authorize(f.r, route.ScopeRead); p != nil {
				return f.end(p, leftUnauthorized)
			}
			f.buf.WriteString(": heartbeat\n")
			if before := f.told; f.place(ctx) != before {
				fmt.Fprintf(&f.buf, "id: %s\n", f.api.CursorText(f.told))
			}
			f.buf.WriteByte('\n')
		case <-f.api.Stopping.Done():
			return f.end(route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping: go on from the last id"), leftStopping)
		case <-ctx.Done():
			return leftGone
		}
		if why := f.flush(); why != "" {
			return why
		}
	}
}

// read reads ahead only as far as the channel has room.
func (f *feed) read(ctx context.Context, notices chan<- feedItem) {
	hand := func(n feedItem) bool {
		select {
		case notices <- n:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for n, err := range f.api.Ledger.Subscribe(ctx, f.after, f.filter) {
		if !hand(feedItem{n, err}) || err != nil {
			return
		}
	}
	hand(feedItem{err: errEnded})
}

// tell puts a notice into the buffer.
func (f *feed) tell(ctx context.Context, n eventstore.Notice) error {
	f.at = n.At
	switch n.Kind {
	case eventstore.NewEvent:
		if !f.passes(n.Event.Type) {
			return nil
		}
		cursor := f.api.CursorText(n.At)
		body, err := f.ledgerEvent(ctx, cursor, n.Event)
		if err != nil {
			return err
		}
		f.told = n.At
		f.sent++
		fmt.Fprintf(&f.buf, "id: %s\ndata: %s\n\n", cursor, body)
	case eventstore.CaughtUp:
		cursor := f.api.CursorText(f.place(ctx))
		body, err := json.Marshal(Place{Cursor: cursor})
		if err != nil {
			return err
		}
		fmt.Fprintf(&f.buf, "event: caught-up\nid: %s\ndata: %s\n\n", cursor, body)
	case eventstore.Checkpoint:
		// The next heartbeat reports it.
	default:
		return fmt.Errorf("a notice of unknown kind %d", n.Kind)
	}
	return nil
}

// place returns the cursor for an id without an event: the position reached, if ReadCursor would accept it.
func (f *feed) place(ctx context.Context) eventstore.Cursor {
	if f.at != f.told {
		if known, err := f.api.Reaches(ctx, f.at); known && err == nil {
			f.told = f.at
		}
	}
	return f.told
}

// flush sends what is in the buffer; the result says why that ended it.
func (f *feed) flush() (why string) {
	if f.buf.Len() == 0 {
		return ""
	}
	defer f.buf.Reset()
	for began := time.Now(); f.buf.Len() > 0; {
		if time.Since(began) > slowAfter {
			if why := f.mustEnd(); why != "" {
				return why
			}
		}
		if why := f.send(f.buf.Next(pieceBytes)); why != "" {
			return why
		}
	}
	err := f.rc.Flush()
	if err == nil {
		// HTTP/2 would end the stream when the deadline passes, although there
		// is nothing to write.
		_ = f.rc.SetWriteDeadline(time.Time{})
	}
	return f.cutOff(err)
}

// mustEnd reports why the rest of a large event must not be sent, if so.
func (f *feed) mustEnd() (why string) {
	if f.api.Stopping.Err() != nil {
		return leftStopping
	}
	if _, p := f.api.Callers.Authorize(f.r, route.ScopeRead); p != nil {
		return leftUnauthorized
	}
	return ""
}

// send writes one piece. Each has its own deadline: a subscriber may stay for as
// long as it goes on taking.
func (f *feed) send(piece []byte) (why string) {
	f.deadline = time.Now().Add(slowAfter)
	err := f.rc.SetWriteDeadline(f.deadline)
	if err == nil || errors.Is(err, http.ErrNotSupported) {
		_, err = f.w.Write(piece)
	}
	return f.cutOff(err)
}

// cutOff says what an error of writing means.
func (f *feed) cutOff(err error) (why string) {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Before(f.deadline): // HTTP/2 has its own words for it
		// The connection is of no use any more, part of an event may be out.
		// The last id that arrived whole is where to go on.
		return leftSlow
	}
	return leftGone
}

// failed ends a feed whose ledger can't be read on.
func (f *feed) failed(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		return leftGone
	}
	return f.end(f.api.Fault(ctx, "follow the ledger", err), leftUnavailable)
}

// end sends the reason and ends the stream.
func (f *feed) end(p *route.Problem, why string) string {
	body, err := json.Marshal(p, json.Deterministic(true))
	if err != nil { // only strings and numbers: can't be
		return why
	}
	fmt.Fprintf(&f.buf, "event: end\ndata: %s\n\n", body)
	if failed := f.flush(); failed != "" {
		return failed
	}
	return why
}

// subscribers limits and counts the streams.
type subscribers struct {
	most     int
	observer Observer

	mu sync.Mutex // guards what follows
	n  int
	of map[string]int // by caller
}

// join adds a stream, if there is room. Call leave once when it ends.
func (s *subscribers) join(caller string, identified bool) (leave func(why string), p *route.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.n >= s.most:
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Busy, "too many follow the ledger; connect again later")
	case identified && s.of[caller] >= max(1, s.most/4):
		return nil, route.NewProblem(http.StatusTooManyRequests, route.RateLimited, caller+" follows the ledger too many times at once; end one of them")
	}
	s.n++
	s.of[caller]++
	s.observer.Subscribers(s.n)
	return func(why string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.n--
		if s.of[caller]--; s.of[caller] == 0 {
			delete(s.of, caller)
		}
		s.observer.Subscribers(s.n)
		s.observer.SubscriberLeft(why)
	}, nil
}
