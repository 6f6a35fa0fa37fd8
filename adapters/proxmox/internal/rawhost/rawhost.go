// Package rawhost is a server with scripted answers, for tests. It is apart from proxmoxtest, which imports the whole adapter:
// Go would compile all of that again for the tests of package api.
package rawhost

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Answer answers one request and reports whether the connection can be reused.
type Answer = func(conn net.Conn, req *http.Request) (keep bool)

// Raw answers with exactly these bytes.
func Raw(bytes string) Answer {
	return func(conn net.Conn, _ *http.Request) bool {
		_, _ = io.WriteString(conn, bytes)
		return !strings.Contains(strings.ToLower(bytes), "connection: close") && strings.Contains(bytes, "Content-Length:")
	}
}

// Data answers 200 with a value.
func Data(json string) Answer {
	return Body(200, "OK", "application/json;charset=UTF-8", `{"data":`+json+`}`)
}

// Refusal answers like the API's own errors: the text is the reason phrase and, with a line feed, in the body.
func Refusal(status int, text string) Answer {
	return Body(status, text, "application/json;charset=UTF-8", fmt.Sprintf(`{"data":null,"message":%q}`, text+"\n"))
}

// Bare answers with a status and no body, like Proxmox VE's proxy.
func Bare(status int, reason string) Answer {
	return Raw(fmt.Sprintf("HTTP/1.1 %d %s\r\nServer: pve-api-daemon/3.0\r\nConnection: close\r\n\r\n", status, reason))
}

// Body answers with a status and a body.
func Body(status int, reason, mime, text string) Answer {
	conn := "Keep-Alive"
	if status >= 400 {
		conn = "close"
	}
	return Raw(fmt.Sprintf("HTTP/1.1 %d %s\r\nContent-Type: %s\r\nConnection: %s\r\nContent-Length: %d\r\n\r\n%s",
		status, reason, mime, conn, len(text), text))
}

// Server is a TCP server with scripted answers. An unknown request fails the test.
type Server struct {
	t  *testing.T
	ln net.Listener
	wg sync.WaitGroup

	mu      sync.Mutex
	answers map[string]Answer
	seen    []string
	headers *[]http.Header // optional
	conns   []net.Conn
}

// New starts a server, which ends with the test.
func New(t *testing.T) *Server {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &Server{t: t, ln: ln, answers: make(map[string]Answer)}
	r.wg.Go(r.Accept)
	t.Cleanup(func() {
		_ = ln.Close()
		r.mu.Lock()
		for _, c := range r.conns {
			_ = c.Close()
		}
		r.mu.Unlock()
		r.wg.Wait()
	})
	return r
}

// URL returns the base URL.
func (r *Server) URL() string { return "http://" + r.ln.Addr().String() }

// On sets the answer to a request such as "GET /version".
func (r *Server) On(request string, a Answer) *Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers[request] = a
	return r
}

// RecordHeaders appends the header of each further request to a list.
func (r *Server) RecordHeaders(list *[]http.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.headers = list
}

// Mutations returns the requests that weren't reads.
func (r *Server) Mutations() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.seen), func(s string) bool { return strings.HasPrefix(s, "GET ") })
}

// Requests returns the requests that have arrived.
func (r *Server) Requests() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.seen)
}

// Accept serves connections until the test ends.
func (r *Server) Accept() {
	for {
		conn, err := r.ln.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		r.conns = append(r.conns, conn)
		r.mu.Unlock()
		r.wg.Go(func() { r.Serve(conn) })
	}
}

// Serve answers the requests of one connection.
func (r *Server) Serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	in := bufio.NewReader(conn)
	for {
		req, err := http.ReadRequest(in)
		if err != nil {
			return
		}

		name := req.Method + " " + strings.TrimPrefix(req.RequestURI, "/api2/json")
		r.mu.Lock()
		r.seen = append(r.seen, name)
		if r.headers != nil {
			*r.headers = append(*r.headers, req.Header)
		}
		a := r.answers[name]
		r.mu.Unlock()

		if a == nil {
			r.t.Errorf("the host was asked for %q, which the script does not know", name)
			return
		}
		if !a(conn, req) {
			return
		}
	}
}
