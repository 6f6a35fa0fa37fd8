package esdb

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/gossip"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
)

const (
	// maxMessage is the limit of EventStoreDB's own clients.
	maxMessage = 17 << 20
	// window limits how much unread data a slow reader keeps in memory.
	window = 1 << 20
)

// A nodeConn is a single TCP connection to a node, which is never redialled. [client.connect] checks the
// node before the connection is used.
type nodeConn struct {
	addr        string
	conn        *grpc.ClientConn
	streams     streams.StreamsClient
	born        time.Time
	lastMessage atomic.Int64 // time of the last message, in nanoseconds after born

	mu          sync.Mutex // guards the fields below
	inVain      int64      // how long abandoned calls have waited since the last message
	inVainUntil int64      // when the last of them ended
}

// errConnEnded prevents gRPC from redialling, which could lead to an unchecked node.
var errConnEnded = errors.New("the connection has ended")

// dial prepares the connection to the node at addr, whose certificate must match name.
func (t *target) dial(name, addr string) (*nodeConn, error) {
	var dialled atomic.Bool
	once := func(ctx context.Context, _ string) (net.Conn, error) {
		if dialled.Swap(true) {
			return nil, errConnEnded
		}
		return (&net.Dialer{Timeout: t.callTimeout}).DialContext(ctx, "tcp", addr)
	}

	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(t.transport),
		grpc.WithContextDialer(once),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: t.callTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: t.keepAliveInterval, Timeout: t.keepAliveTimeout, PermitWithoutStream: true,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithInitialWindowSize(window),
		grpc.WithInitialConnWindowSize(8 * window),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
	}
	if t.login != nil {
		opts = append(opts, grpc.WithPerRPCCredentials(t.login))
	}

	conn, err := grpc.NewClient("passthrough:///"+name, opts...)
	if err != nil {
		return nil, fmt.Errorf("%s: %s", addr, err)
	}
	return &nodeConn{addr: addr, conn: conn, streams: streams.NewStreamsClient(conn), born: time.Now()}, nil
}

// alive reports whether the connection accepts calls. It may end at any time.
func (c *nodeConn) alive() bool { return c.conn.GetState() == connectivity.Ready }

func (c *nodeConn) now() int64 { return int64(time.Since(c.born)) }

// sawMessage records that the node has sent a message.
func (c *nodeConn) sawMessage() { c.lastMessage.Store(c.now()) }

// silentSince reports whether the node has sent nothing since a time.
func (c *nodeConn) silentSince(then int64) bool { return c.lastMessage.Load() < then }

// waitedInVain records a call that its caller abandoned before the node had sent anything. It returns how
// long such calls have waited since the last message, counting simultaneous calls once.
func (c *nodeConn) waitedInVain(began int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.silentSince(c.inVainUntil) {
		c.inVain = 0
	}
	now := c.now()
	c.inVain += now - max(began, c.inVainUntil)
	c.inVainUntil = now
	return time.Duration(c.inVain)
}

var _ credentials.PerRPCCredentials = (*login)(nil)

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (l *login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	pair := base64.StdEncoding.EncodeToString([]byte(l.user + ":" + string(l.currentPassword())))
	return map[string]string{"authorization": "Basic " + pair}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (l *login) RequireTransportSecurity() bool { return true }

// findLeader asks the seeds for the leader, and returns the most frequent answer, because an isolated node
// may still consider itself the leader. The caller checks the node before using it.
func (t *target) findLeader(ctx context.Context) (string, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeoutCause(ctx, t.gossipTimeout, errTimeout)
	defer cancel() // runs before asking.Wait, and ends the remaining calls

	seeds, err := t.seedAddresses(ctx)
	if err != nil {
		return "", err
	}

	type answer struct {
		leader string
		err    error
	}
	answers := make(chan answer, len(seeds)) // never blocks the senders
	for _, s := range seeds {
		asking.Go(func() {
			leader, err := t.askSeed(ctx, s.name, s.addr)
			answers <- answer{leader, err}
		})
	}

	votes := make(map[string]int)
	var errs []error
	best := ""
	for range seeds {
		a := <-answers
		if a.err != nil {
			errs = append(errs, a.err)
			continue
		}

		votes[a.leader]++
		if votes[a.leader] > votes[best] {
			best = a.leader
		}
		if votes[best] > len(seeds)/2 {
			break
		}
	}

	if best == "" {
		return "", fmt.Errorf("no node of %s names a leader: %w", t, joinErrors(errs...))
	}
	return best, nil
}

// A seed is a node to ask. name must match its certificate.
type seed struct{ name, addr string }

func (t *target) seedAddresses(ctx context.Context) ([]seed, error) {
	var seeds []seed
	for _, name := range t.seeds {
		if !t.discover {
			seeds = append(seeds, seed{name, name})
			continue
		}
		host, port, err := net.SplitHostPort(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %s", name, err)
		}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return nil, fmt.Errorf("%s: %s", name, err)
		}
		for _, ip := range found {
			seeds = append(seeds, seed{name, net.JoinHostPort(ip, port)})
		}
	}
	return seeds, nil
}

// askSeed asks one node who leads.
func (t *target) askSeed(ctx context.Context, name, addr string) (string, error) {
	l, err := t.dial(name, addr)
	if err != nil {
		return "", err
	}
	defer func() { _ = l.conn.Close() }() // only read from
	info, err := gossip.NewGossipClient(l.conn).Read(ctx, &shared.Empty{})
	if err != nil {
		return "", fmt.Errorf("%s: gossip: %w", addr, t.callErrorOf(err))
	}
	for _, m := range info.GetMembers() {
		at := m.GetHttpEndPoint()
		isLiveLeader := m.GetState() == gossip.MemberInfo_Leader && m.GetIsAlive()
		if isLiveLeader && at.GetAddress() != "" && at.GetPort() > 0 {
			return net.JoinHostPort(at.GetAddress(), strconv.FormatUint(uint64(at.GetPort()), 10)), nil
		}
	}
	return "", fmt.Errorf("%s: gossip: the node knows no live leader", addr)
}
