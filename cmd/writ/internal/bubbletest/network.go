package bubbletest

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/internal/porttest"
)

// A network connects the service, its commands, the tools and the cluster in memory. Nothing leaves the process.
type network struct {
	t *testing.T

	mu        sync.Mutex // guards the fields below
	listeners map[string]*listener
	clusters  []*pvesim.Server
	sockets   int
	hostCut   bool
	onChange  func()
}

// CutHost makes the bubble's clusters unreachable, or reachable again.
func CutHost(cut bool) {
	n := current.Load()
	n.change(func() { n.hostCut = cut })
}

// BeforeHostChange calls f before each PUT reaches one of the bubble's clusters. Nil ends that.
func BeforeHostChange(f func()) {
	n := current.Load()
	n.change(func() { n.onChange = f })
}

func (n *network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// listen opens a port. For a socket, it writes a file with the listener's name, because the service renames its socket.
func (n *network) listen(_ context.Context, kind, address string) (net.Listener, error) {
	if address == "127.0.0.1:0" {
		address = porttest.Refusing(n.t) // a dialer that bypasses this network must not reach a real server
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if kind == "unix" {
		n.sockets++
		path := address
		address = "127.0.0.9:" + strconv.Itoa(n.sockets)
		if err := os.WriteFile(path, []byte(address), 0o600); err != nil {
			return nil, err
		}
	}

	if n.listeners[address] != nil {
		return nil, &net.OpError{Op: "listen", Net: kind, Err: syscall.EADDRINUSE}
	}

	l := &listener{address: address, incoming: make(chan net.Conn), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() {
		n.change(func() { delete(n.listeners, address) })
		close(l.closed)
	})
	n.listeners[address] = l
	return l, nil
}

func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	if kind == "unix" {
		name, _ := os.ReadFile(address) // without the file, no listener matches
		address = string(name)
	}

	n.mu.Lock()
	l, cut, clusters := n.listeners[strings.Replace(address, "localhost", "127.0.0.1", 1)], n.hostCut, n.clusters
	n.mu.Unlock()

	if l != nil {
		near, far := net.Pipe()
		select {
		case l.incoming <- loopbackConn{far, l.Addr()}:
			return near, nil
		case <-l.closed:
		case <-ctx.Done():
		}
	} else if !cut {
		for _, cluster := range clusters {
			if conn, err := cluster.Dial(ctx, kind, address); err == nil {
				return hostConn{conn, n}, nil
			}
		}
	}
	return nil, &net.OpError{Op: "dial", Net: kind, Err: cmp.Or(ctx.Err(), error(syscall.ECONNREFUSED))}
}

type listener struct {
	address  string
	incoming chan net.Conn
	closed   chan struct{}
	close    func()
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.close()
	return nil
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.address))
}

// A loopbackConn has addresses that servers can parse.
type loopbackConn struct {
	net.Conn

	address net.Addr
}

func (c loopbackConn) LocalAddr() net.Addr  { return c.address }
func (c loopbackConn) RemoteAddr() net.Addr { return c.address }

// A hostConn leads to the cluster.
type hostConn struct {
	net.Conn

	network *network
}

func (c hostConn) Write(p []byte) (int, error) {
	var cut bool
	c.network.change(func() {
		cut = c.network.hostCut
		if c.network.onChange != nil && bytes.HasPrefix(p, []byte("PUT ")) {
			c.network.onChange()
		}
	})
	if cut {
		return 0, syscall.ECONNRESET
	}
	return c.Conn.Write(p)
}
