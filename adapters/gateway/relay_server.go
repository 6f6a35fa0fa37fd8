package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

const (
	// requestTime limits how long a request with its body may take to arrive, except for uploads.
	requestTime = 15 * time.Second
	// Stall is the longest pause in the middle of a transfer, on either side.
	Stall = time.Minute
)

// NewServer returns the server for clients of the host. It only speaks HTTP/1.1, because HTTP/2 has no reason
// phrases. Uploads and consoles have no time limit, but end with ctx. Without conf it serves plain HTTP.
func NewServer(ctx context.Context, handler http.Handler, conf *tls.Config, log *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler: boundBodies(handler), TLSConfig: conf, Protocols: protocols,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       requestTime,
		// Longer than clients keep idle connections, so that none sends a write while we close one.
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 32 << 10,
		BaseContext:    func(net.Listener) context.Context { return ctx },
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// boundBodies removes the read deadline once a request has arrived. net/http keeps reading to detect
// disconnected clients, and would mistake an expired deadline for a disconnect.
func boundBodies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := http.NewResponseController(w)
		if r.Body == http.NoBody {
			_ = conn.SetReadDeadline(time.Time{}) // fails only if the connection is closed
		} else {
			r = r.WithContext(r.Context()) // a copy, because the server still uses the original body
			r.Body = &timedBody{ReadCloser: r.Body, conn: conn, upload: call.Uploads(r)}
		}
		next.ServeHTTP(w, r)
	})
}

// A timedBody must arrive within requestTime. An upload may take longer, but must not stall.
type timedBody struct {
	io.ReadCloser

	conn   *http.ResponseController
	upload bool
}

// Read implements io.Reader.
func (b *timedBody) Read(p []byte) (int, error) {
	if b.upload {
		_ = b.conn.SetReadDeadline(time.Now().Add(Stall)) // if it fails, so does Read
	}
	n, err := b.ReadCloser.Read(p)
	switch {
	case errors.Is(err, io.EOF):
		_ = b.conn.SetReadDeadline(time.Time{})
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = errors.New("the client stopped sending")
	}
	return n, err
}
