package gateway_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/internal/porttest"
)

// A rawHost sends the same bytes to each client, and keeps their requests.
type rawHost struct {
	addr   string
	answer string

	mu    sync.Mutex // guards what follows
	got   []string   // heads of requests, as they came
	conns int
}

func newRawHost(t *testing.T, answer string) *rawHost {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	h := &rawHost{addr: l.Addr().String(), answer: answer}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			h.mu.Lock()
			h.conns++
			h.mu.Unlock()
			go h.serve(conn)
		}
	}()
	return h
}

func (h *rawHost) serve(conn net.Conn) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	for {
		var head strings.Builder
		length := 0
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			if _, err := fmt.Sscanf(strings.ToLower(line), "content-length: %d", &length); err == nil {
				head.WriteString(line)
				continue
			}
			if line == "\r\n" {
				break
			}
			head.WriteString(line)
		}
		if _, err := io.CopyN(io.Discard, r, int64(length)); err != nil {
			return
		}
		h.mu.Lock()
		h.got = append(h.got, head.String())
		h.mu.Unlock()
		if h.answer == "" {
			return
		}
		if _, err := io.WriteString(conn, h.answer); err != nil ||
			(strings.Contains(h.answer, "Connection: close\r\n") && !strings.Contains(h.answer, "Keep-Alive")) {
			return
		}
	}
}

func (h *rawHost) requests() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.got)
}

// before starts a gateway for a host and returns its address.
func before(t *testing.T, host string, change ...func(*gateway.RelayConfig)) string {
	t.Helper()
	c := gateway.RelayConfig{Host: &url.URL{Scheme: "http", Host: host}, Log: slog.New(slog.DiscardHandler)}
	transport := gateway.NewTransport(&tls.Config{}, nil)
	t.Cleanup(transport.Close)
	c.Transport = transport
	for _, f := range change {
		f(&c)
	}
	return serve(t, gateway.NewRelay(c))
}

func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	return serveUntil(t.Context(), t, h)
}

func serveUntil(ctx context.Context, t *testing.T, h http.Handler) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := gateway.NewServer(ctx, h, nil, slog.New(slog.DiscardHandler))
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close() })
	return l.Addr().String()
}

// A client is a connection on which tests read and write raw bytes.
type client struct {
	t *testing.T
	net.Conn
	r *textproto.Reader
}

func dial(t *testing.T, addr string) client {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return client{t, conn, textproto.NewReader(bufio.NewReader(conn))}
}

func (c client) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

// head reads status line and header.
func (c client) head() (line string, h textproto.MIMEHeader) {
	c.t.Helper()
	line, err := c.r.ReadLine()
	if err != nil {
		c.t.Fatal(err)
	}
	if h, err = c.r.ReadMIMEHeader(); err != nil {
		c.t.Fatal(err)
	}
	return line, h
}

// rest reads until the connection is closed.
func (c client) rest() string {
	c.t.Helper()
	text, err := io.ReadAll(c.r.R)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(text)
}

const common = "Cache-Control: max-age=0\r\nPragma: no-cache\r\nServer: pve-api-daemon/3.0\r\nDate: Mon, 21 Dec 2026 21:37:35 GMT\r\nExpires: Mon, 21 Dec 2026 21:37:35 GMT\r\n"

// The responses were recorded from real hosts.
func TestErrorsAreForwardedUnchanged(t *testing.T) {
	for _, answer := range []string{
		"HTTP/1.1 500 VM 905 is running - destroy failed\r\n" + common +
			"Connection: close\r\nContent-Type: application/json;charset=UTF-8\r\nContent-Length: 64\r\n\r\n" +
			`{"data":null,"message":"VM 905 is running - destroy failed\n"}` + "  ",
		"HTTP/1.1 401 Permission denied - invalid csrf token\r\n" + common + "Connection: close\r\n\r\n",
		"HTTP/1.1 595 Connection refused\r\n" + common + "Connection: close\r\n\r\n",
		"HTTP/1.1 596 Connection timed out\r\n" + common + "Connection: close\r\n\r\n",
		"HTTP/1.1 501 method 'PATCH' not available\r\n" + common + "Connection: close\r\n\r\n",
		"HTTP/1.1 506 upload 'Content-Type 'text/plain' not implemented\r\n" + common +
			"Connection: close\r\nContent-Length: 49\r\n\r\nupload 'Content-Type 'text/plain' not implemented",
	} {
		c := dial(t, before(t, newRawHost(t, answer).addr))
		c.send("DELETE /api2/json/nodes/pve1/qemu/905 HTTP/1.1\r\nHost: pve1:8006\r\n\r\n")
		got := c.rest()
		if g, w := lines(got), lines(answer); !slices.Equal(g, w) {
			t.Errorf("got\n%s\nwant\n%s", got, answer)
		}
	}
}

// lines are those of an answer, the header's in an order of their own.
func lines(answer string) []string {
	head, body, _ := strings.Cut(answer, "\r\n\r\n")
	all := strings.Split(head, "\r\n")
	slices.Sort(all[1:])
	return append(all, body)
}

func TestConnectionStaysOpenAfterSuccess(t *testing.T) {
	// Responses of pvedaemon have both, and the second counts.
	host := newRawHost(t, "HTTP/1.1 200 OK\r\n"+common+
		"Connection: close\r\nConnection: Keep-Alive\r\nContent-Length: 13\r\n\r\n{\"data\":null}")
	c := dial(t, before(t, host.addr))
	for range 3 {
		c.send("GET /api2/json/nodes/pve1/qemu/911/status/current HTTP/1.1\r\nHost: pve1:8006\r\n\r\n")
		line, h := c.head()
		if line != "HTTP/1.1 200 OK" || h.Get("Connection") != "" || h.Get("Server") != "pve-api-daemon/3.0" {
			t.Fatalf("%s %v", line, h)
		}
		if _, err := io.CopyN(io.Discard, c.r.R, 13); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRequestsAreForwardedUnchanged(t *testing.T) {
	for _, r := range []struct{ sent, want string }{
		{"DELETE /api2/json/nodes/pve1/%71emu/911/?purge=1;skiplock=1 HTTP/1.1\r\nHost: gateway:8006\r\n", ""},
		{"DELETE /api2/json//nodes/pve1/qemu/911? HTTP/1.1\r\nHost: gateway:8006\r\nAuthorization: PVEAPIToken=root@pam!lab=x\r\n", ""},
		{
			"GET /api2/json/nodes/pve1/tasks/UPID:pve1:00000388:00079824:6B299B03:qmcreate:901:root@pam%21lab:/status HTTP/1.1\r\nHost: gateway:8006\r\nAccept-Encoding: gzip, deflate\r\nUser-Agent: Go-http-client/1.1\r\n",
			"",
		},
		{
			"POST /api2/json/nodes/pve1/qemu/911/config HTTP/1.1\r\nHost: gateway:8006\r\nContent-Length: 0\r\nCookie: a=b; PVEAuthCookie=PVE:x\r\nCsrfpreventiontoken: 6B:x\r\n",
			"",
		},
		// Each side has its own connection.
		{"GET / HTTP/1.1\r\nHost: gateway:8006\r\nConnection: keep-alive\r\nKeep-Alive: 5\r\n", "GET / HTTP/1.1\r\nHost: gateway:8006\r\n"},
		// Only writ gets its web page's cookie.
		{
			"GET / HTTP/1.1\r\nHost: gateway:8006\r\nCookie: __Host-writ-3f9c2ab4=secret; writ-3f9c2ab4=secret; PVEAuthCookie=PVE:x\r\n",
			"GET / HTTP/1.1\r\nHost: gateway:8006\r\nCookie: PVEAuthCookie=PVE:x\r\n",
		},
		{"GET / HTTP/1.1\r\nHost: gateway:8006\r\nCookie: writ-3f9c2ab4=secret\r\n", "GET / HTTP/1.1\r\nHost: gateway:8006\r\n"},
		{
			"GET /api2/json/version HTTP/1.1\r\nHost: gateway:8006\r\nWrit-Reason: INV-17\r\n",
			"GET /api2/json/version HTTP/1.1\r\nHost: gateway:8006\r\n",
		},
		// The host would ignore everything after a #.
		{
			"DELETE /api2/json/nodes/pve1/qemu/911#/firewall/rules/0 HTTP/1.1\r\nHost: gateway:8006\r\n",
			"DELETE /api2/json/nodes/pve1/qemu/911%23/firewall/rules/0 HTTP/1.1\r\nHost: gateway:8006\r\n",
		},
		{
			"POST /api2/json/nodes/pve1/qemu?vmid=911#&force=0 HTTP/1.1\r\nHost: gateway:8006\r\nContent-Length: 0\r\n",
			"POST /api2/json/nodes/pve1/qemu?vmid=911%23&force=0 HTTP/1.1\r\nHost: gateway:8006\r\nContent-Length: 0\r\n",
		},
	} {
		host := newRawHost(t, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		c := dial(t, before(t, host.addr, func(c *gateway.RelayConfig) { c.Cookies = "writ-" }))
		c.send(r.sent + "\r\n")
		c.head()
		want := r.want
		if want == "" {
			want = r.sent
		}
		if !strings.HasPrefix(want, "GET") {
			want += "Connection: close\r\n" // a write has a connection of its own
		}
		if got := host.requests(); len(got) != 1 || !slices.Equal(lines(got[0]), lines(want)) {
			t.Errorf("the host got\n%s\nwant\n%s", got, want)
		}
	}
}

// After a broken connection, a write may have taken effect. So it is neither retried nor reported as failed.
func TestWritesAreNotRetried(t *testing.T) {
	host := newRawHost(t, "")
	addr := before(t, host.addr)
	for _, method := range []string{"DELETE", "POST", "PUT"} {
		had := len(host.requests())
		c := dial(t, addr)
		c.send(method + " /api2/json/nodes/pve1/qemu/911 HTTP/1.1\r\nHost: x\r\nIdempotency-Key: 1\r\n\r\n")
		line, h := c.head()
		if !strings.HasPrefix(line, "HTTP/1.1 596 ") || h.Get("Content-Length") != "" || c.rest() != "" {
			t.Errorf("%s: %s %v, want 596 without a body", method, line, h)
		}
		if n := len(host.requests()) - had; n != 1 {
			t.Errorf("%s was sent %d times", method, n)
		}
	}
}

func TestUnreachableHost(t *testing.T) {
	var logged bytes.Buffer
	addr := before(t, porttest.Refusing(t), func(c *gateway.RelayConfig) { c.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
	c := dial(t, addr)
	c.send("GET /api2/json/nodes/pve1/qemu/912/vncwebsocket?port=5900&vncticket=PVEVNC:hidden HTTP/1.1\r\nHost: x\r\nAuthorization: PVEAPIToken=a@pam!b=hidden\r\nCookie: PVEAuthCookie=hidden\r\n\r\n")
	if line, _ := c.head(); !strings.HasPrefix(line, "HTTP/1.1 595 writ got no answer") || c.rest() != "" {
		t.Errorf("got %s", line)
	}
	if text := logged.String(); !strings.Contains(text, "vncwebsocket") || strings.Contains(text, "hidden") {
		t.Errorf("the log says %s", text)
	}
}

func TestChunkedRequestsAreRejected(t *testing.T) {
	host := newRawHost(t, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	c := dial(t, before(t, host.addr))
	c.send("POST /api2/json/nodes/pve1/qemu/911/status/stop HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
	line, h := c.head()
	if line != "HTTP/1.1 501 chunked transfer encoding not supported" || h.Get("Connection") != "close" ||
		c.rest() != "chunked transfer encoding not supported" {
		t.Errorf("got %s %v", line, h)
	}
	if got := host.requests(); len(got) != 0 {
		t.Errorf("the host got %q", got)
	}
}

// The host ignores Expect, but curl waits for an answer.
func TestExpectContinue(t *testing.T) {
	host := newRawHost(t, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	c := dial(t, before(t, host.addr))
	c.send("PUT /api2/json/nodes/pve1/qemu/911/config HTTP/1.1\r\nHost: x\r\nContent-Length: 14\r\nExpect: 100-continue\r\n\r\n")
	if line, _ := c.head(); line != "HTTP/1.1 100 Continue" {
		t.Fatalf("got %s", line)
	}
	c.send("description=aa")
	if line, _ := c.head(); line != "HTTP/1.1 200 OK" {
		t.Errorf("got %s", line)
	}
	if got := host.requests(); len(got) != 1 || strings.Contains(got[0], "Expect") {
		t.Errorf("the host got %q", got)
	}
}

// The client sends the second half only after the host has received the first.
func TestUploadsAreStreamed(t *testing.T) {
	half := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	began := make(chan struct{})
	var sum []byte
	host := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		all := sha256.New()
		if _, err := io.CopyN(all, r.Body, int64(len(half))); err != nil {
			t.Error(err)
		}
		close(began)
		if _, err := io.Copy(all, r.Body); err != nil || r.ContentLength != int64(2*len(half)) || len(r.TransferEncoding) > 0 {
			t.Errorf("length %d, %v, %v", r.ContentLength, r.TransferEncoding, err)
		}
		sum = all.Sum(nil)
	}))
	defer host.Close()
	c := dial(t, before(t, host.Listener.Addr().String()))
	c.send(fmt.Sprintf("POST /api2/json/nodes/pve1/storage/local/upload HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", 2*len(half)))
	c.send(string(half))
	<-began
	c.send(string(half))
	if line, _ := c.head(); line != "HTTP/1.1 200 OK" {
		t.Errorf("got %s", line)
	}
	if want := sha256.Sum256(slices.Concat(half, half)); !bytes.Equal(sum, want[:]) {
		t.Error("the host got something else than was sent")
	}
}

func TestConsoles(t *testing.T) {
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "websocket" || r.Header.Get("Sec-Websocket-Protocol") != "binary" ||
			r.URL.Query().Get("vncticket") != "PVEVNC:x" {
			t.Errorf("the host got %v %v", r.URL, r.Header)
		}
		conn, buf, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn,
			"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Protocol: binary\r\nSec-WebSocket-Accept: abc\r\n\r\nRFB 003.008\n")
		_, _ = io.Copy(conn, buf)
	}))
	defer host.Close()
	c := dial(t, before(t, host.Listener.Addr().String()))
	c.send("GET /api2/json/nodes/pve1/qemu/912/vncwebsocket?port=5900&vncticket=PVEVNC:x HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: binary\r\n\r\n")
	line, h := c.head()
	if line != "HTTP/1.1 101 Switching Protocols" || h.Get("Upgrade") != "websocket" ||
		h.Get("Sec-Websocket-Protocol") != "binary" || h.Get("Sec-Websocket-Accept") != "abc" {
		t.Fatalf("%s %v", line, h)
	}
	for _, want := range []string{"RFB 003.008", "one", "two"} {
		if got, err := c.r.ReadLine(); err != nil || got != want {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
		c.send(map[string]string{"RFB 003.008": "one\n", "one": "two\n"}[want])
	}
}

func TestConsolesEndWithServer(t *testing.T) {
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, buf, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
		_, _ = io.Copy(io.Discard, buf)
	}))
	defer host.Close()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	r := gateway.NewRelay(gateway.RelayConfig{
		Host:      &url.URL{Scheme: "http", Host: host.Listener.Addr().String()},
		Transport: gateway.NewTransport(&tls.Config{}, nil), Log: slog.New(slog.DiscardHandler),
	})
	c := dial(t, serveUntil(ctx, t, r))
	c.send("GET /console HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	if line, _ := c.head(); line != "HTTP/1.1 101 Switching Protocols" {
		t.Fatal(line)
	}
	end()
	if rest := c.rest(); rest != "" {
		t.Errorf("got %q", rest)
	}
}

// Compressed responses are forwarded unchanged. Only the copy is decompressed.
func TestCompressedResponses(t *testing.T) {
	const text = `{"data":[{"vmid":911}]}`
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = io.WriteString(z, text)
	z.Close()
	host := newRawHost(t, fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n%s",
		packed.Len(), packed.String()))
	conf := gateway.RelayConfig{
		Host:      &url.URL{Scheme: "http", Host: host.addr},
		Transport: gateway.NewTransport(&tls.Config{}, nil), Log: slog.New(slog.DiscardHandler),
	}
	r, seen := gateway.NewRelay(conf), gateway.HostAnswer{}
	c := dial(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.Pass(w, req, func(a gateway.HostAnswer) { seen = a })
	})))
	c.send("GET /api2/json/cluster/resources HTTP/1.1\r\nHost: x\r\nAccept-Encoding: gzip, deflate\r\nConnection: close\r\n\r\n")
	_, h := c.head()
	if body := c.rest(); h.Get("Content-Encoding") != "gzip" || body != packed.String() {
		t.Errorf("the client got %v %q", h, body)
	}
	if seen.Status != 200 || seen.Reason != "OK" || string(seen.Body) != text {
		t.Errorf("seen was %+v", seen)
	}
}

func TestIncompleteResponseBreaksConnection(t *testing.T) {
	get := func(answer string) (status int, err error) {
		host := newRawHost(t, answer+"\r\nConnection: close\r\nContent-Length: 100\r\n\r\nhalf")
		resp, err := http.Get("http://" + before(t, host.addr) + "/api2/json/version")
		if err != nil {
			return 0, err
		}
		defer resp.Body.Close()
		_, err = io.ReadAll(resp.Body)
		return resp.StatusCode, err
	}
	if _, err := get("HTTP/1.1 200 OK"); err == nil {
		t.Error("half a success is taken for one")
	}
	// The rest of the response is unknown.
	if status, err := get("HTTP/1.1 500 half of it"); status != 596 || err != nil {
		t.Errorf("half an error: got %d, %v", status, err)
	}
}

// The host may reject an upload while the client is still sending.
func TestEarlyRefusalOfUploadIsComplete(t *testing.T) {
	refusal := strings.Repeat("no room ", 1<<18)
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, buf, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = fmt.Fprintf(conn, "HTTP/1.1 500 no room\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(refusal), refusal)
		_, _ = io.Copy(io.Discard, buf)
	}))
	defer host.Close()
	c := dial(t, before(t, host.Listener.Addr().String()))
	c.send("POST /api2/json/nodes/pve1/storage/local/upload HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000\r\n\r\nbegin")
	line, _ := c.head()
	if body := c.rest(); line != "HTTP/1.1 500 no room" || body != refusal {
		t.Errorf("%s, and %d bytes of %d", line, len(body), len(refusal))
	}
}

// Following a redirect could turn a DELETE into a GET.
func TestRedirectsAreNotFollowed(t *testing.T) {
	host := newRawHost(t, "HTTP/1.1 301 Moved Permanently\r\nLocation: https://pve1:8006/\r\nContent-Length: 0\r\n\r\n")
	c := dial(t, before(t, host.addr))
	c.send("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	line, h := c.head()
	if line != "HTTP/1.1 301 Moved Permanently" || h.Get("Location") != "https://pve1:8006/" || len(host.requests()) != 1 {
		t.Errorf("%s %v", line, h)
	}
}

// The host closes idle connections after 5 s, so the gateway must not reuse one shortly before that.
func TestIdleHostConnectionsAreClosedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer sim.Close()
		sv, err := sim.Start(pvesim.Listen{Addr: "pve1:8006", Plain: true, Within: true})
		if err != nil {
			t.Fatal(err)
		}
		defer sv.Close()
		dials := 0
		transport := gateway.NewTransport(&tls.Config{}, func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials++
			return sv.Dial(ctx, network, addr)
		})
		r := gateway.NewRelay(gateway.RelayConfig{
			Host: &url.URL{Scheme: "http", Host: "pve1:8006"}, Transport: transport, Log: slog.New(slog.DiscardHandler),
		})
		for _, step := range []struct {
			idle time.Duration
			want int
		}{{0, 1}, {3 * time.Second, 1}, {4500 * time.Millisecond, 2}, {time.Minute, 3}} {
			time.Sleep(step.idle)
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequest("GET", "/api2/json/access/domains", nil))
			if w.Code != http.StatusOK || dials != step.want {
				t.Errorf("after %s: status %d, %d connections, want %d", step.idle, w.Code, dials, step.want)
			}
		}
		transport.Close()
	})
}

// The host has its own timeout of 30 s, which the client must see.
func TestSlowResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer sim.Close()
		if _, err := sim.AddToken("root@pam!t1", pvesim.Token{Secret: "x"}); err != nil {
			t.Fatal(err)
		}
		sv, err := sim.Start(pvesim.Listen{Addr: "pve1:8006", Plain: true, Within: true})
		if err != nil {
			t.Fatal(err)
		}
		defer sv.Close()
		if err := sim.Node("pve1", pvesim.NodeControl{Daemon: cluster.Hanging}); err != nil {
			t.Fatal(err)
		}
		r := gateway.NewRelay(gateway.RelayConfig{
			Host:      &url.URL{Scheme: "http", Host: "pve1:8006"},
			Transport: gateway.NewTransport(&tls.Config{}, sv.Dial), Log: slog.New(slog.DiscardHandler),
		})
		w, req := httptest.NewRecorder(), httptest.NewRequest("GET", "/api2/json/nodes/pve1/qemu", nil)
		req.Header.Set("Authorization", "PVEAPIToken=root@pam!t1=x")
		began := time.Now()
		r.ServeHTTP(w, req)
		if w.Code != 596 || w.Body.Len() > 0 || time.Since(began) != 30*time.Second {
			t.Errorf("after %s: %d %s", time.Since(began), w.Code, w.Body)
		}
	})
}

// HTTP/2 has no reason phrases.
func TestHTTP2IsNotOffered(t *testing.T) {
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = gateway.NewServer(t.Context(), http.NotFoundHandler(), nil, slog.New(slog.DiscardHandler))
	srv.StartTLS()
	defer srv.Close()
	conn, err := tls.Dial("tcp", srv.Listener.Addr().String(),
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if p := conn.ConnectionState().NegotiatedProtocol; p != "http/1.1" {
		t.Errorf("the server speaks %q", p)
	}
}
