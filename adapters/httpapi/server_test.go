package httpapi_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A pipes is an in-memory listener, so that deadlines use the clock of a synctest bubble.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipes() *pipes { return &pipes{conns: make(chan net.Conn), closed: make(chan struct{})} }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (p *pipes) dial() net.Conn {
	client, server := net.Pipe()
	p.conns <- server
	return client
}

// serveIn serves a site in a bubble, and returns the function that stops it.
func serveIn(t *testing.T, s *site) (*pipes, func()) {
	l := newPipes()
	srv := s.api.Server(nil)
	ended := make(chan error, 1)
	go func() { ended <- s.api.Serve(srv, l) }()
	return l, func() {
		_ = srv.Close()
		if err := <-ended; err != nil {
			t.Errorf("serve: %v", err)
		}
	}
}

// The read timeout must not end the wait for an op. net/http keeps reading to detect a disconnect, and cancels the request when
// the deadline passes.
func TestWaitOutlivesReadTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.engine.wait = func(ctx context.Context, _ op.Nonce) job.Answer {
			select {
			case <-time.After(4 * time.Minute):
				return answered(job.Succeeded, op.StateSucceeded)
			case <-ctx.Done():
				return inFlight()
			}
		}
		l, stop := serveIn(t, s)
		defer stop()
		conn := l.dial()
		defer conn.Close()
		fmt.Fprintf(conn, "POST /v1/ops?wait=5m HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			len(submission), submission)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("read the answer: %v", err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != 200 {
			t.Errorf("status %d, want 200: the op had its end within the wait", resp.StatusCode)
		}
	})
}

func TestDisconnectEndsWaitButNotOp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		ended := make(chan struct{})
		s.engine.wait = func(ctx context.Context, _ op.Nonce) job.Answer {
			<-ctx.Done()
			close(ended)
			return inFlight()
		}
		l, stop := serveIn(t, s)
		defer stop()
		conn := l.dial()
		began := time.Now()
		fmt.Fprintf(conn, "POST /v1/ops?wait=5m HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			len(submission), submission)
		synctest.Wait()
		_ = conn.Close()
		<-ended
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the wait went on for %s after the caller had gone", waited)
		}
	})
}

func TestSlowRequestsTimeOut(t *testing.T) {
	for name, c := range map[string]struct {
		sent   string
		within time.Duration
	}{
		"nothing at all": {"", 16 * time.Second},
		"half a header":  {"POST /v1/ops HT", 6 * time.Second},
		"half a body": {
			"POST /v1/ops HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 500\r\n\r\n{\"intent\"",
			16 * time.Second,
		},
		"a chunked body without end": {
			"POST /v1/ops HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
			16 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				l, stop := serveIn(t, s)
				defer stop()
				conn := l.dial()
				defer conn.Close()
				began := time.Now()
				if _, err := io.WriteString(conn, c.sent); err != nil {
					t.Fatal(err)
				}
				answer, _ := io.ReadAll(conn)
				if took := time.Since(began); took > c.within {
					t.Errorf("the connection was kept for %s, want no more than %s", took, c.within)
				}
				if len(answer) > 0 && !strings.HasPrefix(string(answer), "HTTP/1.1 4") {
					t.Errorf("answer %.60q, want a refusal or none", answer)
				}
				if n := len(s.engine.submissions()); n != 0 {
					t.Errorf("the engine got %d submissions, want none", n)
				}
			})
		})
	}
}

// Callers don't wait forever for a ledger or a host that hangs.
func TestAdmissionIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.engine.run = func(ctx context.Context, _ job.Submission) job.Answer {
			<-ctx.Done()
			return job.Answer{Outcome: job.Unavailable, Nonce: nonce, Detail: "ledger or host did not answer in time"}
		}
		began := time.Now()
		wantStatus(t, s.submit("?wait=5m"), 503)
		if took := time.Since(began); took > time.Minute {
			t.Errorf("admission took %s, want no more than a minute", took)
		}
	})
}

// A slow reader must not hold a slot that others need.
func TestSlowReadersTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		l, stop := serveIn(t, s)
		defer stop()
		conn := l.dial()
		defer conn.Close()
		began := time.Now()
		fmt.Fprint(conn, "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
		for !strings.Contains(s.log.String(), "path=/openapi.json") {
			if time.Since(began) > time.Hour {
				t.Fatal("the place is still held")
			}
			<-time.After(time.Second)
		}
		if took := time.Since(began); took > 35*time.Second {
			t.Errorf("the place was held for %s, want no more than 35s", took)
		}
	})
}

// from is a connection with the given remote address.
type from struct {
	net.Conn

	addr string
}

func (f from) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(f.addr)) }

func (p *pipes) dialFrom(addr string) net.Conn {
	client, server := net.Pipe()
	p.conns <- from{server, addr}
	return client
}

// statusOn sends a request on a connection and returns the status, or 0 if there is no response.
func statusOn(conn net.Conn, path string, header ...string) int {
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n",
		path, strings.Join(append(header, ""), "\r\n")); err != nil {
		return 0
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// Unauthenticated clients must not use up the process's file handles or lock others out, even if they keep each connection alive
// with a cheap request.
func TestUnauthenticatedClientsCantHoldAllConnections(t *testing.T) {
	const most = 20
	auth := "Authorization: Bearer " + token
	for name, hold := range map[string]func(conn net.Conn){
		"who say nothing":      func(net.Conn) {},
		"who begin a request":  func(c net.Conn) { _, _ = io.WriteString(c, "GET /v1/o") },
		"who stay after a 401": func(c net.Conn) { statusOn(c, "/v1/ops") },
		"who stay after a 200": func(c net.Conn) { statusOn(c, "/healthz") },
		"who take no answer":   func(c net.Conn) { _, _ = io.WriteString(c, "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site, l *pipes) {
				began := time.Now()
				sub := s.listen(l, "", auth)
				defer sub.conn.Close()
				idle := l.dialFrom("192.0.2.1:1")
				defer idle.Close()
				monitor := l.dialFrom("192.0.2.2:1")
				defer monitor.Close()
				if a, b := statusOn(idle, "/v1/ops", auth), statusOn(monitor, "/healthz"); a != 200 || b != 200 {
					t.Fatalf("status %d and %d, want 200", a, b)
				}
				for i := range 5 * most {
					conn := l.dialFrom(fmt.Sprintf("203.0.113.1:%d", i+1))
					defer conn.Close()
					hold(conn)
					synctest.Wait()
				}
				for path, from := range map[string]string{"/healthz": "192.0.2.3:1", "/v1/ops": "203.0.113.1:1000"} {
					conn := l.dialFrom(from)
					defer conn.Close()
					if got := statusOn(conn, path, auth); got != 200 {
						t.Errorf("%s on a new connection: status %d, want 200", path, got)
					}
				}
				if got := statusOn(idle, "/v1/ops", auth); got != 200 {
					t.Errorf("a known caller's idle connection: status %d, want 200", got)
				}
				if got := statusOn(monitor, "/healthz"); got != 200 {
					t.Errorf("the connection of one who asks for health from elsewhere: status %d, want 200", got)
				}
				viewtest.NewStory(t, s.store, nonce).Started()
				sub.caughtUp()
				sub.event()
				if took := time.Since(began); took > 0 {
					t.Errorf("all of that took %s, want no wait", took)
				}
			}, withToken(route.ScopeRead), func(c *httpapi.Config) { c.MaxConnections, c.MaxConcurrent = most, most/2 })
		})
	}
}

// Idle connections of known callers don't lock others out either. If all connections are busy, new
// ones wait.
func TestConnectionsAreBounded(t *testing.T) {
	const most = 8
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		auth := "Authorization: Bearer " + token
		var idle []net.Conn
		for range most {
			conn := l.dial()
			defer conn.Close()
			if got := statusOn(conn, "/v1/ops", auth); got != 200 {
				t.Fatalf("status %d, want 200", got)
			}
			idle = append(idle, conn)
			<-time.After(time.Second)
		}
		var subs []*listener
		for range most {
			subs = append(subs, s.listen(l, "", auth))
		}
		for _, sub := range subs {
			defer sub.conn.Close()
			sub.caughtUp()
		}
		for _, conn := range idle {
			if got := statusOn(conn, "/v1/ops", auth); got != 0 {
				t.Errorf("an idle connection was kept beside %d others: status %d", most, got)
			}
		}
		waiting := l.dial()
		defer waiting.Close()
		answered := make(chan int)
		go func() { answered <- statusOn(waiting, "/healthz") }()
		select {
		case got := <-answered:
			t.Fatalf("one more than %d at work was answered: %d", most, got)
		case <-time.After(10 * time.Second): // before the next heartbeats, which are not read
		}
		_ = subs[0].conn.Close()
		if got := <-answered; got != 200 {
			t.Errorf("once one has left: status %d, want 200", got)
		}
	}, withToken(route.ScopeRead), func(c *httpapi.Config) { c.MaxConnections, c.Record.MaxSubscribers = most, 4*most })
}

// Over TLS, the server sees a wrapper of the connection.
func TestAuthenticatedConnectionIsKeptOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 8
		s := newSite(t, withToken(route.ScopeRead), func(c *httpapi.Config) { c.MaxConnections = most })
		ca, l := newAuthority(t), newPipes()
		srv := s.api.Server(&tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{
			ca.issue(pkix.Name{CommonName: "writ"}, x509.ExtKeyUsageServerAuth, time.Now().Add(time.Hour)),
		}})
		ended := make(chan error, 1)
		go func() { ended <- s.api.Serve(srv, l) }()
		defer func() {
			_ = srv.Close()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		conn := tls.Client(l.dial(), &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: ca.pool(), ServerName: "127.0.0.1"})
		defer conn.Close()
		for range 2 {
			if got := statusOn(conn, "/v1/ops", "Authorization: Bearer "+token); got != 200 {
				t.Fatalf("status %d, want 200", got)
			}
			<-time.After(time.Second) // it has been idle the longest
			for range 2 * most {
				stranger := l.dial()
				defer stranger.Close()
			}
		}
	})
}

// A controller that keeps retrying with a revoked token is slowed down. Known callers on the same
// connection hardly notice.
func TestUnauthenticatedRequestsAreRateLimited(t *testing.T) {
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		conn := l.dial()
		defer conn.Close()
		began := time.Now()
		for i := range 120 {
			if got := statusOn(conn, "/v1/ops", "Authorization: Bearer revoked"); got != 401 {
				t.Fatalf("request %d: status %d, want 401", i, got)
			}
			if took := time.Since(began); i < 20 && took > 0 {
				t.Fatalf("request %d was answered after %s, want the first 20 at once", i, took)
			}
		}
		if took := time.Since(began); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("120 were answered within %s, want some 10 a second", took)
		}
		began = time.Now()
		for range 100 {
			if got := statusOn(conn, "/v1/ops", "Authorization: Bearer "+token); got != 200 {
				t.Fatalf("a known caller on the same connection: status %d, want 200", got)
			}
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("a known caller waited for %s, want not at all", took)
		}
	}, withToken(route.ScopeRead))
}

// Over HTTP/2 a client can send 250 requests at a time on each connection, and never open its window. The responses must not
// pile up in memory.
func TestUnreadResponsesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 8
		s, l := newSite(t, withToken(route.ScopeRead), func(c *httpapi.Config) { c.MaxConnections = most }), newPipes()
		srv := s.api.Server(nil)
		srv.Protocols = new(http.Protocols)
		srv.Protocols.SetHTTP1(true)
		srv.Protocols.SetUnencryptedHTTP2(true)
		ended := make(chan error, 1)
		go func() { ended <- s.api.Serve(srv, l) }()
		defer func() {
			_ = srv.Close()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		conn := l.dial()
		defer conn.Close()
		frames := make(chan [256]int)
		go func() { frames <- framesOn(conn) }()
		const settings, headers, endStreamAndHeaders = 4, 1, 5
		_, _ = io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
		_, _ = conn.Write(frame(settings, 0, 0, "\x00\x04\x00\x00\x00\x00")) // zero-size windows
		for i := range uint32(100) {
			// GET http://localhost/healthz in HPACK
			_, _ = conn.Write(frame(headers, endStreamAndHeaders, 2*i+1, "\x82\x86\x04\x08/healthz\x01\x09localhost"))
		}
		<-time.After(5 * time.Second) // the throttle has released all of them
		monitor := l.dial()
		defer monitor.Close()
		if got := statusOn(monitor, "/healthz"); got != 200 {
			t.Errorf("health on another connection: status %d, want 200", got)
		}
		_ = conn.Close()
		got := <-frames
		const reset = 3
		if got[headers] != most || got[reset] != 100-most {
			t.Errorf("%d answers were begun and %d requests reset, want %d and %d", got[headers], got[reset], most, 100-most)
		}
	})
}

// frame encodes an HTTP/2 frame.
func frame(kind, flags byte, stream uint32, payload string) []byte {
	b := []byte{0, 0, byte(len(payload)), kind, flags}
	return append(binary.BigEndian.AppendUint32(b, stream), payload...)
}

// framesOn counts the received frames by kind, until the connection ends.
func framesOn(conn net.Conn) (kinds [256]int) {
	for r := bufio.NewReader(conn); ; {
		var head [9]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return kinds
		}
		kinds[head[3]]++
		if _, err := r.Discard(int(head[0])<<16 | int(head[1])<<8 | int(head[2])); err != nil {
			return kinds
		}
	}
}
