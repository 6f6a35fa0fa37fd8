// Package porttest provides addresses for tests that can't just listen on port 0. Don't use the address of a closed listener
// instead: the system may give its port to the next server of any test.
package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Free returns an address for a TCP server that starts later, or restarts. Its port is below those that the system assigns.
func Free(tb testing.TB) string {
	tb.Helper()
	for range 100 {
		port := 10_000 + rand.IntN(20_000) //nolint:gosec // it isn't a secret
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		if reserve(tb, address) {
			return address
		}
	}
	tb.Fatal("no port is free")
	return ""
}

// reserve reports whether an address is free, and keeps other tests from getting it until this one ends. The UDP port with the same
// number serves as the lock, because it works across processes, and leaves the TCP port to the server.
func reserve(tb testing.TB, address string) bool {
	tb.Helper()
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	tb.Cleanup(func() { _ = lock.Close() })

	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	return l.Close() == nil
}

// Refusing returns an address that refuses connections until the test ends. An outgoing connection holds its port.
func Refusing(tb testing.TB) string {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	// Without a local address, the system could share the port with other connections.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.DialContext(tb.Context(), "tcp", l.Addr().String())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
