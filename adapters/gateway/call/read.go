package call

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
)

// MaxBody is the host's limit for bodies, except for uploads.
const MaxBody = 512 * 1024

// NeedsBody reports whether the verdict depends on the request's body. The body of an upload is
// never read: it holds a file, and can be as large as a disk.
func NeedsBody(r *http.Request) bool {
	return (r.Method == http.MethodPost || r.Method == http.MethodPut) && !Uploads(r)
}

// Uploads reports whether the request uploads a file. The host only accepts that under exactly this path (pve-manager
// HTTPServer.pm#auth_handler).
func Uploads(r *http.Request) bool {
	t, err := readTarget(r.RequestURI)
	if err != nil || r.Method != http.MethodPost || !t.exact {
		return false
	}
	parts := strings.Split(t.path, "/")
	belowStorage := len(parts) == 6 && parts[1] == "nodes" && parts[3] == "storage"
	return belowStorage && parts[5] == "upload"
}

// Read parses a request as the host does (pve-http-server AnyEvent.pm). Body is empty unless the
// request NeedsBody.
//
// An error says why a request is malformed or ambiguous. The call then holds only the format of the
// response. Parameters of a GET never cause an error: the host parses them itself, and no verdict
// depends on them.
func Read(r *http.Request, body []byte) (Call, error) {
	c := Call{Method: r.Method}
	switch r.Method {
	case http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete:
	default:
		return Call{}, fmt.Errorf("method %q is not available", r.Method)
	}

	t, err := readTarget(r.RequestURI)
	c.Format = t.format
	if err != nil {
		return Call{Format: c.Format}, err
	}
	c.Path = t.path

	if c.Reads() {
		c.Params, _ = readForm(t.path, t.query)
		return c, nil
	}

	if c.Params, err = readParams(r, t, body); err != nil {
		return Call{Format: c.Format}, err
	}
	if c.Path == "" {
		return Call{}, errors.New("only paths under /api2 accept writes")
	}
	return c, nil
}

// readParams returns the parameters of a write. Those in the query override those in the body.
func readParams(r *http.Request, t target, body []byte) (Params, error) {
	params, err := readBody(r, t.path, body)
	if err != nil {
		return nil, err
	}
	inQuery, err := readForm(t.path, t.query)
	if err != nil {
		return nil, fmt.Errorf("query: %w", err)
	}
	maps.Copy(params, inQuery)
	delete(params, "_dc") // browsers add it to avoid caches; the host ignores it
	return params, nil
}

// readBody refuses what the host refuses. Forwarding could turn such a body into one that the host accepts, for example
// by joining its chunks.
func readBody(r *http.Request, path string, body []byte) (Params, error) {
	if len(r.TransferEncoding) > 0 || r.ContentLength < 0 {
		return nil, errors.New("send the body with its Content-Length: chunked transfer encoding is not supported")
	}
	if Uploads(r) {
		return Params{}, nil
	}
	if r.Method == http.MethodDelete {
		if r.ContentLength > 0 || len(body) > 0 {
			return nil, errors.New("unexpected content for method DELETE: its parameters belong in the query")
		}
		return Params{}, nil
	}
	if len(body) > MaxBody {
		return nil, fmt.Errorf("the body is larger than %d KiB", MaxBody/1024)
	}

	kinds := r.Header.Values("Content-Type")
	if len(kinds) > 1 {
		return nil, errors.New("more than one Content-Type")
	}
	kind, _, _ := strings.Cut(strings.Join(kinds, ""), ";")
	kind, _, _ = strings.Cut(kind, ",")

	var params Params
	var err error
	switch strings.TrimSpace(kind) {
	case "", "application/x-www-form-urlencoded":
		params, err = readForm(path, string(body))
	case "application/json":
		params, err = readJSON(path, body)
	default:
		if len(body) == 0 { // the host accepts that, and Python's aiohttp sends it as application/octet-stream
			return Params{}, nil
		}
		return nil, fmt.Errorf("Content-Type %q is not implemented: send a form or JSON", kinds[0])
	}
	if err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	return params, nil
}
