package pvesim

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// requestsPerConnection is how many requests a connection serves.
const requestsPerConnection = 100

// readRequest reads a request as pveproxy does.
func readRequest(node string, w http.ResponseWriter, r *http.Request) (cluster.Request, error) {
	path, query := cluster.ReadAddress(r.RequestURI)
	req := cluster.Request{Node: node, Method: r.Method, Path: path, Query: query, Header: r.Header}
	if len(r.TransferEncoding) > 0 {
		req.Chunked = true // always refused; the body is read so that the client receives the refusal
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, cluster.MaxBody))
		return req, nil
	}
	var err error
	body := patientReader{r.Body, http.NewResponseController(w)}
	if cluster.IsUpload(r.Method, path) {
		req.Upload, err = readUpload(r, body)
	} else {
		// Reads up to twice the limit, so that a client that is still sending receives the refusal.
		req.Body, err = io.ReadAll(io.LimitReader(body, 2*cluster.MaxBody+1))
	}
	return req, err
}

// A patientReader extends the read deadline with each read: the host closes connections that are silent for five seconds.
type patientReader struct {
	io.Reader
	conn *http.ResponseController
}

func (p patientReader) Read(b []byte) (int, error) {
	_ = p.conn.SetReadDeadline(time.Now().Add(idle)) // a recorder has none
	n, err := p.Reader.Read(b)
	if err != nil {
		_ = p.conn.SetReadDeadline(time.Time{})
	}
	return n, err
}

// Bounds of a request's header.
const (
	maxHeaderLines = 64
	maxHeader      = 8 << 10
)

// overlong reports whether a request's header is too large for the host. It then waits before it returns, because the host
// closes such connections late and without an answer.
func overlong(r *http.Request) bool {
	lines, size := 1, len(r.Method)+len(r.RequestURI)+len(r.Host)+16 // Go has removed Host from the header
	for name, values := range r.Header {
		for _, v := range values {
			lines, size = lines+1, size+len(name)+len(v)+4
		}
	}
	if lines <= maxHeaderLines && size <= maxHeader {
		return false
	}
	select {
	case <-time.After(idle):
	case <-r.Context().Done():
	}
	return true
}

// writeReply sends a reply. Package http supports neither custom reason phrases nor replies without a length, so writeReply
// formats errors itself. It closes the connection after them, like the real server.
func writeReply(w http.ResponseWriter, r *http.Request, now time.Time, resp cluster.Response) {
	h := w.Header()
	h.Set("Server", "pve-api-daemon/3.0")
	h.Set("Cache-Control", "max-age=0")
	h.Set("Pragma", "no-cache")
	stamp := now.UTC().Format(http.TimeFormat)
	h.Set("Date", stamp)
	h.Set("Expires", stamp)
	if resp.ContentType != "" {
		h.Set("Content-Type", resp.ContentType)
	}

	hj, canHijack := w.(http.Hijacker)
	if resp.Cut && !canHijack {
		panic(http.ErrAbortHandler)
	}

	succeeded := resp.Status < 400 && !resp.Cut
	if !canHijack || succeeded {
		if resp.ByDaemon {
			// The real server sends both lines and keeps the connection open.
			h["Connection"] = []string{"Keep-Alive", "close"}
		}
		if n, ok := r.Context().Value(connCount{}).(*atomic.Int32); ok && n.Add(1) >= requestsPerConnection {
			h.Set("Connection", "close")
		}
		if !resp.NoLength {
			h.Set("Content-Length", strconv.Itoa(len(resp.Body)))
		}

		w.WriteHeader(resp.Status)
		_, _ = w.Write(resp.Body) // fails only if the client has hung up
		return
	}

	conn, buf, err := hj.Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer func() { _ = conn.Close() }()
	if !resp.Cut {
		writeRaw(buf.Writer, r, h, resp)
	}
}

func writeRaw(w *bufio.Writer, r *http.Request, h http.Header, resp cluster.Response) {
	if resp.Body != nil && !resp.NoLength {
		h.Set("Content-Length", strconv.Itoa(len(resp.Body)))
	}
	h.Set("Connection", "close")
	proto := "HTTP/1.1"
	if !r.ProtoAtLeast(1, 1) {
		proto = "HTTP/1.0"
	}
	statusText := strings.NewReplacer("\r", " ", "\n", " ").Replace(resp.Reason)
	_, _ = w.WriteString(proto + " " + strconv.Itoa(resp.Status) + " " + statusText + "\r\n")
	_ = h.Write(w)
	_, _ = w.WriteString("\r\n")
	_, _ = w.Write(resp.Body)
	_ = w.Flush()
}

// connCount is the context key of the connection's request counter.
type connCount struct{}

func countRequests(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, connCount{}, new(atomic.Int32))
}

var errNoUpload = errors.New("upload without a file, or with fields behind it")

// uploadName is the only spelling of a file's name that the host knows. It ignores filename*, and a backslash escapes nothing.
var uploadName = regexp.MustCompile(`^form-data; name="filename"; filename="([^"]+)"`)

// readUpload reads the form of an upload. It only keeps the size and digest of the file. Fields must precede the file.
// (pve-http-server: AnyEvent.pm#file_upload_multipart)
func readUpload(r *http.Request, body io.Reader) (*cluster.Upload, error) {
	kind, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || kind != "multipart/form-data" {
		return nil, errNoUpload
	}

	form := multipart.NewReader(body, params["boundary"])
	u := &cluster.Upload{Fields: map[string]string{}}
	for {
		part, err := form.NextPart()
		if err != nil {
			return nil, errNoUpload
		}
		name := uploadName.FindStringSubmatch(part.Header.Get("Content-Disposition"))
		if name == nil {
			text, err := io.ReadAll(io.LimitReader(part, cluster.MaxBody))
			if err != nil {
				return nil, err
			}
			u.Fields[part.FormName()] = string(text)
			continue
		}

		sum := sha256.New()
		u.Name = strings.TrimSpace(name[1])
		if u.Size, err = io.Copy(sum, part); err != nil {
			return nil, err
		}
		u.SHA256 = hex.EncodeToString(sum.Sum(nil))
		_, err = io.Copy(io.Discard, body)
		return u, err
	}
}
