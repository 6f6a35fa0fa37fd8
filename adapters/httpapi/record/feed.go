package record

import (
	"bytes"
	"cmp"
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
	// heartbeat is the interval of keep-alive comments, which show both sides that the connection works.
	heartbeat = 15 * time.Second
	// authorizedFor is how long a check of the credential counts. The service reads its tokens twice a second, and a revocation
	// must take effect within one.
	authorizedFor = 250 * time.Millisecond
	// slowAfter is how long a subscriber may stop reading. Unread events wait in the kernel's buffers and in the ledger, never
	// in memory here.
	slowAfter = 10 * time.Second
	// pieceBytes is how much a subscriber must read within slowAfter. A deadline for the whole event would keep large events
	// from passing a slow connection.
	pieceBytes = 32 << 10
	// readAhead limits how many events are read ahead of the one being sent.
	readAhead = 16
)

// A departure is the reason why a stream ends.
type departure string

const (
	connected        departure = ""             // it has not left
	leftGone         departure = "gone"         // it disconnected
	leftSlow         departure = "slow"         // it read nothing for too long
	leftStopping     departure = "stopping"     // the service is stopping
	leftUnauthorized departure = "unauthorized" // it lost the right to read
	leftUnavailable  departure = "unavailable"  // the ledger can't be read
)

// A feed sends the ledger to one subscriber.
type feed struct {
	subscription

	api *api
	w   http.ResponseWriter
	rc  *http.ResponseController
	r   *http.Request

	buf          bytes.Buffer
	deadline     time.Time // for the piece that was sent last
	authorizedAt time.Time

	at   eventstore.Cursor // the end of the events that were sent or buffered
	told eventstore.Cursor // the newest id that was sent
	sent int               // events
	live bool              // it has caught up

	spent map[op.Nonce]bool // cache; see mayStillRun
}

// A feedItem is an element of a subscription.
type feedItem struct {
	eventstore.Notice
	err error
}

var errEnded = errors.New("the subscription ended")

// run sends events until one side disconnects, and returns why.
func (f *feed) run(ctx context.Context) (why departure) {
	// Clear the read deadline. net/http keeps reading to detect a disconnect, and cancels the context when the deadline passes.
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
	// Confirm the subscription immediately.
	f.buf.WriteString(": writ\n\n")
	if why := f.flush(); why != connected {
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
				continue // batch it with the events that are already waiting
			}
		case <-beat.C:
			f.buf.WriteString(": heartbeat\n")
			if before := f.told; f.reachedCursor(ctx) != before {
				fmt.Fprintf(&f.buf, "id: %s\n", f.api.CursorText(f.told))
			}
			f.buf.WriteByte('\n')
		case <-f.api.Stopping.Done():
			p := route.NewProblem(
				http.StatusServiceUnavailable, route.Stopping, "the service is stopping; resume from the last id",
			)
			return f.end(p, leftStopping)
		case <-ctx.Done():
			return leftGone
		}
		if why := f.flush(); why != connected {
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
	for n, err := range f.api.Events.Subscribe(ctx, f.after, f.filter) {
		if !hand(feedItem{n, err}) || err != nil {
			return
		}
	}
	hand(feedItem{err: errEnded})
}

// tell buffers one item of the subscription.
func (f *feed) tell(ctx context.Context, n eventstore.Notice) error {
	f.at = n.At
	switch n.Kind {
	case eventstore.NewEvent:
		if !f.passes(n.Event.Type) {
			return nil
		}
		frame, err := f.sharedFrame(ctx, n.Event)
		if err != nil {
			return err
		}

		f.told = n.At
		f.sent++
		f.buf.Write(frame)
	case eventstore.CaughtUp:
		f.live = true
		cursor := f.api.CursorText(f.reachedCursor(ctx))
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

// frames holds the newest server-sent events, so that only the first subscriber has to check and encode each. The length is a prime,
// because a database's positions have a common step.
type frames [509]struct {
	sync.Mutex

	position eventstore.Position
	frame    []byte
}

// sharedFrame returns an event as it is sent. Only feeds that have caught up share it: a later reader may see an envelope that is
// withheld now.
func (f *feed) sharedFrame(ctx context.Context, e eventstore.Recorded) ([]byte, error) {
	if !f.live || len(e.Data) > pieceBytes {
		return f.frame(ctx, e)
	}
	slot := &f.api.frames[e.Position%eventstore.Position(len(f.api.frames))]
	slot.Lock()
	defer slot.Unlock()
	if slot.position != e.Position || slot.frame == nil {
		frame, err := f.frame(ctx, e)
		if err != nil {
			return nil, err
		}
		slot.position, slot.frame = e.Position, frame
	}
	return slot.frame, nil
}

func (f *feed) frame(ctx context.Context, e eventstore.Recorded) ([]byte, error) {
	cursor := f.api.CursorText(eventstore.After(e.Position))
	body, err := f.ledgerEvent(ctx, cursor, e)
	return fmt.Appendf(nil, "id: %s\ndata: %s\n\n", cursor, body), err
}

// reachedCursor returns the cursor for an id without an event: the position reached, if ReadCursor would accept it.
func (f *feed) reachedCursor(ctx context.Context) eventstore.Cursor {
	if f.at != f.told {
		if known, err := f.api.Reaches(ctx, f.at); known && err == nil {
			f.told = f.at
		}
	}
	return f.told
}

// flush sends the buffer, if the subscriber may still read. If that ends the stream, it returns why.
func (f *feed) flush() (why departure) {
	if f.buf.Len() == 0 {
		return connected
	}

	p := f.authorize()
	if p == nil {
		return f.sendBuffer()
	}

	f.buf.Reset()
	f.bufferEnd(p)
	return cmp.Or(f.sendBuffer(), leftUnauthorized)
}

// authorize checks the subscriber's credential again, unless it has just passed.
func (f *feed) authorize() *route.Problem {
	now := time.Now()
	if now.Sub(f.authorizedAt) < authorizedFor {
		return nil
	}

	_, p := f.api.Callers.Authorize(f.r, route.ScopeRead)
	if p == nil {
		f.authorizedAt = now
	}
	return p
}

// sendBuffer sends the buffer in pieces. That can take long, so the stream may end between two of them.
func (f *feed) sendBuffer() (why departure) {
	defer f.buf.Reset()

	for began := time.Now(); f.buf.Len() > 0; {
		why := f.send(f.buf.Next(pieceBytes))
		if why == connected && f.buf.Len() > 0 {
			why = f.mustEnd(began)
		}
		if why != connected {
			return why
		}
	}

	err := f.rc.Flush()
	if err == nil {
		// Clear the deadline, or HTTP/2 would end the stream when it passes, even with nothing to write.
		_ = f.rc.SetWriteDeadline(time.Time{})
	}
	return f.cutOff(err)
}

// mustEnd returns why the rest of the buffer must not be sent, or connected if sending may continue.
func (f *feed) mustEnd(began time.Time) (why departure) {
	if f.api.Stopping.Err() != nil && time.Since(began) > slowAfter {
		return leftStopping
	}
	if f.authorize() != nil {
		return leftUnauthorized
	}
	return connected
}

// send writes one piece. Each piece has its own deadline, so a subscriber stays connected as long as it keeps reading.
func (f *feed) send(piece []byte) (why departure) {
	f.deadline = time.Now().Add(slowAfter)
	err := f.rc.SetWriteDeadline(f.deadline)
	if err == nil || errors.Is(err, http.ErrNotSupported) {
		_, err = f.w.Write(piece)
	}
	return f.cutOff(err)
}

// cutOff returns why the subscriber left, given a write error.
func (f *feed) cutOff(err error) (why departure) {
	switch {
	case err == nil:
		return connected
	case errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Before(f.deadline): // HTTP/2 returns a different error
		// Part of an event may have been sent, so the connection is unusable. The client resumes from the last complete id.
		return leftSlow
	}
	return leftGone
}

// failed ends a feed after an error of the ledger.
func (f *feed) failed(ctx context.Context, err error) departure {
	if ctx.Err() != nil {
		return leftGone
	}
	return f.end(f.api.Fault(ctx, "follow the ledger", err), leftUnavailable)
}

// end sends the reason and ends the stream.
func (f *feed) end(p *route.Problem, why departure) departure {
	f.bufferEnd(p)
	return cmp.Or(f.flush(), why)
}

func (f *feed) bufferEnd(p *route.Problem) {
	body, _ := json.Marshal(p, json.Deterministic(true)) // a problem holds only strings and numbers
	fmt.Fprintf(&f.buf, "event: end\ndata: %s\n\n", body)
}

// subscribers limits and counts the streams.
type subscribers struct {
	most     int
	observer Observer

	mu sync.Mutex // guards the fields below
	n  int
	of map[string]int // by caller
}

// join adds a stream, if there is room. Call leave once when it ends.
func (s *subscribers) join(caller string, identified bool) (leave func(why departure), p *route.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.n >= s.most:
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Busy, "too many subscribers; reconnect later")
	case identified && s.of[caller] >= max(1, s.most/4):
		return nil, route.NewProblem(http.StatusTooManyRequests, route.RateLimited, caller+" has too many open event streams; close one")
	}
	s.n++
	s.of[caller]++
	s.observer.Subscribers(s.n)
	return func(why departure) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.n--
		s.of[caller]--
		if s.of[caller] == 0 {
			delete(s.of, caller)
		}
		s.observer.Subscribers(s.n)
		s.observer.SubscriberLeft(string(why))
	}, nil
}
