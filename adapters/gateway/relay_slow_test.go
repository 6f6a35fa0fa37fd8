package gateway_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
)

// pipes are a listener whose connections stay in memory, so that their deadlines use the clock
// of a synctest bubble.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial() net.Conn {
	client, server := net.Pipe()
	p <- server
	return client
}

// The client gets Proxmox VE's own error, which tools take for neither success nor failure.
func TestHungHostLeavesOutcomeUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		method, answer string
		size, reads    int
		after          time.Duration
	}{
		"read":                             {method: "GET", after: 45 * time.Second},
		"write":                            {method: "DELETE", after: 45 * time.Second},
		"write with a body":                {method: "POST", size: 10, reads: 10, after: 45 * time.Second},
		"hangs in the middle of an error":  {method: "PUT", answer: "HTTP/1.1 500 no\r\nContent-Length: 9\r\n\r\nhalf", after: time.Minute},
		"hangs in the middle of an upload": {method: "POST", size: 1 << 20, reads: 100, after: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				requests := 0
				transport := gateway.NewTransport(&tls.Config{}, func(context.Context, string, string) (net.Conn, error) {
					client, host := net.Pipe()
					go func() {
						r := bufio.NewReaderSize(host, 16)
						if got, err := http.ReadRequest(r); err == nil {
							requests++
							_, _ = io.CopyN(io.Discard, got.Body, int64(c.reads))
							_, _ = io.WriteString(host, c.answer)
						}
					}()
					return client, nil
				})
				r := gateway.NewRelay(gateway.RelayConfig{
					Host: &url.URL{Scheme: "http", Host: "pve1"}, Transport: transport, Log: slog.New(slog.DiscardHandler),
				})
				w, began := httptest.NewRecorder(), time.Now()
				r.ServeHTTP(w, httptest.NewRequest(c.method, "/api2/json/nodes", strings.NewReader(strings.Repeat("x", c.size))))
				synctest.Wait()
				if took := time.Since(began); w.Code != 596 || w.Body.Len() > 0 || took != c.after || requests != 1 {
					t.Errorf("after %s: %d %s, and the host got %d requests", took, w.Code, w.Body, requests)
				}
			})
		})
	}
}

// serveInBubble serves h on pipes. Its result ends the server.
func serveInBubble(t *testing.T, h http.HandlerFunc) (pipes, func()) {
	l := make(pipes)
	srv := gateway.NewServer(t.Context(), h, nil, slog.New(slog.DiscardHandler))
	go func() { _ = srv.Serve(l) }()
	return l, func() { _ = srv.Close() }
}

func TestSlowRequestsTimeOut(t *testing.T) {
	const form, upload = "POST /api2/json/nodes/pve1/qemu HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n\r\n", "POST /api2/json/nodes/pve1/storage/local/upload HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n\r\n"
	for name, c := range map[string]struct {
		sent    string
		trickle bool // a byte every 5 s
		within  time.Duration
	}{
		"nothing":               {"", false, 5 * time.Second},
		"half a header":         {"GET /api2", true, 5 * time.Second},
		"half a body":           {form, false, 15 * time.Second},
		"a body byte by byte":   {form, true, 15 * time.Second},
		"an upload that stalls": {upload, false, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, stop := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
					if _, err := io.ReadAll(r.Body); err != nil {
						panic(http.ErrAbortHandler)
					}
				})
				defer stop()
				conn, began := l.dial(), time.Now()
				var sending sync.WaitGroup
				defer sending.Wait()
				defer conn.Close()
				sending.Go(func() {
					_, err := io.WriteString(conn, c.sent)
					for c.trickle && err == nil {
						<-time.After(5 * time.Second)
						_, err = io.WriteString(conn, "x")
					}
				})
				_, _ = io.Copy(io.Discard, conn)
				if took := time.Since(began); took > c.within {
					t.Errorf("the connection was kept for %s, want no more than %s", took, c.within)
				}
			})
		})
	}
}

// Uploads and responses may take hours.
func TestSlowTransfersDontTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			select {
			case <-time.After(time.Hour):
			case <-r.Context().Done():
				t.Error("the request was canceled")
			}
			fmt.Fprint(w, len(body), err)
		})
		defer stop()
		conn := l.dial()
		defer conn.Close()
		answers := bufio.NewReader(conn)
		for _, c := range []struct {
			request string
			size    int
		}{{"POST /api2/json/nodes/pve1/storage/local/upload", 200}, {"GET /api2/json/version", 0}} {
			fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", c.request, c.size)
			for range c.size {
				<-time.After(50 * time.Second)
				_, _ = io.WriteString(conn, "x")
			}
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := io.ReadAll(resp.Body); string(got) != fmt.Sprint(c.size, nil) {
				t.Errorf("%s: got %s", c.request, got)
			}
		}
	})
}
