package gateway

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// A HostAnswer is a copy of the host's response.
type HostAnswer struct {
	Status int
	Reason string
	Body   []byte // decompressed; nil if larger than MaxCopy
}

// MaxCopy limits the size of copied responses. A list of ten thousand guests takes about 5 MB.
const MaxCopy = 32 << 20

func reasonOf(resp *http.Response) string {
	_, text, _ := strings.Cut(resp.Status, " ")
	return text
}

// copyAnswer calls read with a copy of the response, and leaves the response unread.
func copyAnswer(resp *http.Response, read func(HostAnswer)) error {
	sent, err := io.ReadAll(io.LimitReader(resp.Body, MaxCopy+1))
	if err != nil {
		return fmt.Errorf("the response ended early: %w", err)
	}
	a := HostAnswer{Status: resp.StatusCode, Reason: reasonOf(resp)}
	if len(sent) <= MaxCopy {
		a.Body = unpack(resp.Header.Get("Content-Encoding"), sent)
	}
	read(a)
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(sent), resp.Body), resp.Body}
	return nil
}

// limitEncodings only lets the host use encodings that unpack knows.
func limitEncodings(h http.Header) {
	packed := strings.Contains(h.Get("Accept-Encoding"), "gzip")
	h.Del("Accept-Encoding")
	if packed {
		h.Set("Accept-Encoding", "gzip")
	}
}

// unpack returns nil if the data can't be decompressed or is too large.
func unpack(encoding string, packed []byte) []byte {
	if encoding == "" {
		return packed
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if encoding != "gzip" || err != nil {
		return nil
	}
	plain, err := io.ReadAll(io.LimitReader(z, MaxCopy+1))
	if err != nil || len(plain) > MaxCopy {
		return nil
	}
	return plain
}

// An answerWriter preserves the host's reason phrase.
type answerWriter struct {
	http.ResponseWriter

	reason string
	status int
	own    *rawResponse // if net/http would write another phrase
}

// WriteHeader implements http.ResponseWriter.
func (w *answerWriter) WriteHeader(status int) {
	if status < http.StatusOK && status != http.StatusSwitchingProtocols {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.status = status
	if w.reason == http.StatusText(status) {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.own = beginResponse(w.ResponseWriter, status, w.reason)
}

// Write implements http.ResponseWriter.
func (w *answerWriter) Write(p []byte) (int, error) {
	if w.own != nil {
		return w.own.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError implements http.ResponseController's interface.
func (w *answerWriter) FlushError() error {
	if w.own != nil {
		return w.own.Flush()
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController hijack the connection for a console.
func (w *answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// end closes a hijacked connection, which net/http doesn't do.
func (w *answerWriter) end(whole bool) {
	switch {
	case w.own == nil:
	case whole:
		_ = w.own.Close() // fails only if the client has disconnected
	default:
		w.own.Abort()
	}
}
