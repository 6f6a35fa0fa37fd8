package esdb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A client shares one connection among its callers, and replaces it when it ends.
type client struct {
	target *target
	log    *slog.Logger
	accept func(ctx context.Context, l *nodeConn) error // checks the node before the connection is used
	ending chan struct{}                                // closed by close

	mu       sync.Mutex      // guards everything below
	conn     *nodeConn       // nil: not connected
	attempt  *connectAttempt // nil: not connecting
	hint     string          // the leader's address, according to another node
	failures int             // consecutive failures to connect
	down     error           // of the last attempt to connect
	closed   bool
	dialling sync.WaitGroup // the goroutine of attempt
}

// A connectAttempt is an attempt to connect, for which all callers wait together.
type connectAttempt struct {
	done chan struct{} // closed when conn and err are set
	conn *nodeConn
	err  error
}

func newClient(t *target, log *slog.Logger) *client {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &client{target: t, log: log, ending: make(chan struct{})}
}

// acquire returns a connection that was just alive. It fails after one failed attempt to connect: the
// caller decides whether to retry.
func (c *client) acquire(ctx context.Context) (*nodeConn, error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, eventstore.ErrClosed
	}
	if c.conn != nil && c.conn.alive() {
		defer c.mu.Unlock()
		return c.conn, nil
	}
	a := c.reconnect() //nolint:contextcheck // it outlives this caller
	c.mu.Unlock()
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, contextError(ctx)
	}
}

// reconnect returns the running attempt to connect, or starts one. c.mu is held.
func (c *client) reconnect() *connectAttempt {
	c.dropConn()
	if c.attempt == nil {
		c.attempt = &connectAttempt{done: make(chan struct{})}
		a, pause, hint := c.attempt, backoffAfter(c.failures), c.hint
		c.hint = ""
		c.dialling.Go(func() { c.run(a, pause, hint) })
	}
	return c.attempt
}

// outage returns the error of the last attempt to connect, without waiting. After a failure it starts the next attempt, so that
// an outage also ends if no caller waits.
func (c *client) outage() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down == nil || c.closed {
		return nil
	}
	c.reconnect()
	return c.down
}

// backoffAfter returns the pause after a number of consecutive failures.
func backoffAfter(failures int) time.Duration {
	if failures == 0 {
		return 0
	}
	return min(minBackoff<<min(failures-1, 10), maxBackoff)
}

// run makes one attempt to connect. It doesn't end with the caller that started it, because others may
// be waiting.
func (c *client) run(a *connectAttempt, pause time.Duration, hint string) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), pause+c.target.callTimeout, errTimeout)
	defer cancel()
	stop := c.onEnd(cancel)
	defer stop()

	a.err = c.wait(ctx, pause)
	if a.err == nil {
		a.conn, a.err = c.connect(ctx, hint)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(a.done)
	c.attempt, c.down = nil, a.err
	switch {
	case c.closed:
		if a.conn != nil {
			_ = a.conn.conn.Close() // not used yet
		}
		a.conn, a.err = nil, eventstore.ErrClosed
	case a.err != nil:
		c.failures++
		if c.failures&(c.failures-1) == 0 { // log the 1st, 2nd, 4th, ... failure
			c.log.Warn("eventstoredb: connecting failed, retrying", "to", c.target.String(), "failures", c.failures, "err", a.err)
		}
	default:
		c.failures, c.conn = 0, a.conn
		c.log.Info("eventstoredb: connected", "node", a.conn.addr)
	}
}

// connect finds the leader, and connects to it.
func (c *client) connect(ctx context.Context, hint string) (*nodeConn, error) {
	var errs []error
	try := func(name, addr string) *nodeConn {
		l, told, err := c.inspect(ctx, name, addr)
		if err == nil {
			return l
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
		if told == "" || told == addr {
			return nil
		}

		// The node named the leader. If that is wrong, the next attempt uses gossip.
		if l, _, err = c.inspect(ctx, told, told); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", told, err))
			return nil
		}
		return l
	}

	if hint != "" {
		if l := try(hint, hint); l != nil {
			return l, nil
		}
	}

	node := c.target.node
	if node == "" {
		var err error
		if node, err = c.target.findLeader(ctx); err != nil {
			return nil, joinErrors(append(errs, err)...)
		}
	}
	if l := try(node, node); l != nil {
		return l, nil
	}
	return nil, joinErrors(errs...)
}

// inspect connects to a node and checks it. If the node doesn't lead, told is the leader that it names.
func (c *client) inspect(ctx context.Context, name, addr string) (l *nodeConn, told string, err error) {
	l, err = c.target.dial(name, addr)
	if err != nil {
		return nil, "", err
	}
	if err := c.accept(ctx, l); err != nil {
		_ = l.conn.Close() // only read from
		var not *notLeaderError
		if errors.As(err, &not) {
			told = not.leader
		}
		return nil, told, err
	}
	return l, "", nil
}

// giveUp closes a connection. The outcome of its running calls is then unknown. The next caller
// connects again, first to leader if that is known.
func (c *client) giveUp(l *nodeConn, leader string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != l {
		return // already replaced
	}
	c.hint = leader
	c.dropConn()
}

// dropConn closes the connection if there is one. c.mu is held.
func (c *client) dropConn() {
	if c.conn == nil {
		return
	}
	_ = c.conn.conn.Close() // running calls get the error
	c.conn = nil
}

// close aborts all calls, and waits for the attempt to connect.
func (c *client) close() {
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		close(c.ending)
		c.dropConn()
	}
	c.mu.Unlock()
	c.dialling.Wait()
}

// onEnd calls end if the client is closed before stop is called.
func (c *client) onEnd(end func()) (stop func()) {
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-c.ending:
			end()
		case <-over:
		}
	}()
	return func() {
		close(over)
		<-ended
	}
}

// call returns the context for a call, which requires the leader and has a timeout.
func (c *client) call(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.target.callTimeout, errTimeout)
	return requireLeader(ctx), cancel
}

func requireLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "requires-leader", "true", "connection-name", "writ")
}

// wait pauses before a retry.
func (c *client) wait(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return contextError(ctx)
	case <-c.ending:
		return eventstore.ErrClosed
	}
}

// maxCallsPerConn limits the subscriptions that share a connection. EventStoreDB runs 100 calls on a
// connection, and silently queues further ones. Subscriptions never finish, so they have separate
// connections, where they can't block appends.
const maxCallsPerConn = 80

// A connPool holds the connections for subscriptions, and for reads of the whole ledger, which last as
// long as their reader needs.
type connPool struct {
	dial func() *client

	mu     sync.Mutex // guards everything below
	open   []*pooledConn
	closed bool
}

type pooledConn struct {
	client *client
	calls  int // running; guarded by connPool.mu
}

// acquire reserves a call on a connection until leave is called.
func (l *connPool) acquire() (c *client, leave func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, nil, eventstore.ErrClosed
	}
	i := slices.IndexFunc(l.open, func(n *pooledConn) bool { return n.calls < maxCallsPerConn })
	if i < 0 {
		i = len(l.open)
		l.open = append(l.open, &pooledConn{client: l.dial()})
	}
	n := l.open[i]
	n.calls++
	return n.client, func() { l.release(n) }, nil
}

// release ends a call. It closes an unused connection, except the last one.
func (l *connPool) release(n *pooledConn) {
	l.mu.Lock()
	n.calls--
	spare := n.calls == 0 && len(l.open) > 1 && !l.closed
	if spare {
		l.open = slices.DeleteFunc(l.open, func(o *pooledConn) bool { return o == n })
	}
	l.mu.Unlock()
	if spare {
		n.client.close()
	}
}

func (l *connPool) close() {
	l.mu.Lock()
	l.closed = true
	open := l.open
	l.mu.Unlock()
	for _, n := range open {
		n.client.close()
	}
}
