package gateway

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// admitUpload reports whether an upload may pass, and otherwise answers it.
func (g *Gateway) admitUpload(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	// An upload may take hours, and only the connections of known callers are safe from eviction.
	who, ok := g.identify(w, r, c)
	if !ok {
		return false
	}
	// Uploads need no CSRF token, so another site could make a signed-in browser replace an ISO image.
	if new(http.CrossOriginProtection).Check(r) != nil {
		g.refuse(w, r, c, call.Verdict{Why: "Origin: another site has sent this upload: use the page at the gateway's address"})
		return false
	}
	return g.sparesFilesInUse(w, r, readForm(r, c), who)
}

// formStart is how much of an upload is read for its parameters. The host's page and the known tools send the file last.
const formStart = 8 << 10

// readForm returns a call with the parameters at the start of an upload's body. The relay still gets the whole body.
func readForm(r *http.Request, c call.Call) call.Call {
	_, typ, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || typ["boundary"] == "" {
		return c // the host refuses it
	}

	body := bufio.NewReaderSize(r.Body, formStart)
	start, _ := body.Peek(formStart) // a shorter body is read in full; if it breaks off, the relay gets the error
	r.Body = struct {
		io.Reader
		io.Closer
	}{body, r.Body}

	params := make(call.Params)
	maps.Copy(params, c.Params)
	c.Params = params

	form := multipart.NewReader(bytes.NewReader(start), typ["boundary"])
	for {
		part, err := form.NextRawPart()
		if err != nil {
			return c
		}
		if name := part.FileName(); name != "" {
			params[part.FormName()] = []string{name}
			continue
		}
		value, _ := io.ReadAll(part) // what was cut off isn't needed
		params[part.FormName()] = []string{string(value)}
	}
}
