package gateway

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A rawResponse is a response with its own reason phrase, which net/http doesn't support. So it hijacks the
// connection and closes it afterwards, as the host does after an error.
type rawResponse struct {
	conn net.Conn
	buf  *bufio.Writer
	// plain is used if the connection can't be hijacked. The phrase is lost then.
	plain http.ResponseWriter
}

// beginResponse writes the status line and w's header. The caller must call Close or Abort.
func beginResponse(w http.ResponseWriter, status int, reason string) *rawResponse {
	conn, buf, err := http.NewResponseController(w).Hijack()
	if err != nil {
		w.WriteHeader(status)
		return &rawResponse{plain: w}
	}
	h := w.Header()
	h.Del("Transfer-Encoding") // closing the connection ends the body
	h.Set("Connection", "close")
	if h.Get("Date") == "" {
		h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	// Flush returns the errors of these writes.
	_, _ = buf.WriteString("HTTP/1.1 " + strconv.Itoa(status) + " " + safeReasonPhrase(reason) + "\r\n")
	_ = h.Write(buf)
	_, _ = buf.WriteString("\r\n")
	return &rawResponse{conn: conn, buf: buf.Writer}
}

// safeReasonPhrase replaces control characters, which would break the status line.
func safeReasonPhrase(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

// Write implements io.Writer, for the body.
func (a *rawResponse) Write(p []byte) (int, error) {
	if a.plain != nil {
		return a.plain.Write(p)
	}
	return a.buf.Write(p)
}

// Flush sends what has been written so far.
func (a *rawResponse) Flush() error {
	if a.plain != nil {
		return http.NewResponseController(a.plain).Flush()
	}
	return a.buf.Flush()
}

// lingering is how long to keep reading after the response. If the client's remaining data arrived at a
// closed socket, its system would discard the response.
const lingering = time.Second

// Close sends the rest and closes the connection.
func (a *rawResponse) Close() error {
	if a.plain != nil {
		return nil
	}
	defer a.Abort()
	_ = a.conn.SetWriteDeadline(time.Now().Add(30 * time.Second))
	if err := a.buf.Flush(); err != nil {
		return err
	}
	half, ok := a.conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return nil
	}
	_ = a.conn.SetReadDeadline(time.Now().Add(lingering))
	_, _ = io.Copy(io.Discard, a.conn)
	return nil
}

// Abort closes the connection without the rest, so that the client notices that the response is incomplete.
func (a *rawResponse) Abort() {
	if a.plain == nil {
		_ = a.conn.Close()
	}
}
