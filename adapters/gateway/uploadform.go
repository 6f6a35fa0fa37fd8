package gateway

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"regexp"
	"strings"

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

	judged := readForm(r, c)
	if !g.sparesFilesInUse(w, r, judged, who) {
		return false
	}

	// The host finds the parts of a form with patterns, in as much of the body as has arrived. So it may read an odd form differently,
	// but it prefers the address to any form. A name in the address is replaced too, because the host's pattern for folders stops at a
	// line break.
	if content := judged.Params.Get("content"); content != "" && !c.Params.Has("content") {
		setParam(r, judged, "content="+content)
	}
	if name := judged.Params.Get("filename"); name != "" {
		setParam(r, judged, "filename="+storedName(name))
	}
	return true
}

// formStart is how much of an upload is read for its parameters. The host's page and the known tools send the file last.
const formStart = 8 << 10

// readForm returns a call with the parameters at the start of an upload's body. As at the host, those of the address take precedence.
// The relay still gets the whole body.
func readForm(r *http.Request, c call.Call) call.Call {
	_, typ, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || typ["boundary"] == "" {
		return c
	}

	body := bufio.NewReaderSize(r.Body, formStart)
	start, _ := body.Peek(formStart) // a shorter body is read in full; if it breaks off, the relay gets the error
	r.Body = struct {
		io.Reader
		io.Closer
	}{body, r.Body}

	params := fieldsUpToFile(multipart.NewReader(bytes.NewReader(start), typ["boundary"]))
	maps.Copy(params, c.Params)
	c.Params = params
	return c
}

// sentName finds a file's name as the host does, which knows neither filename* nor escapes (pve-http-server
// AnyEvent.pm#file_upload_multipart).
var sentName = regexp.MustCompile(`; filename="([^"]+)"`)

// fieldsUpToFile returns the fields of a form that precede its file, and the file's name. The host ignores what follows.
func fieldsUpToFile(form *multipart.Reader) call.Params {
	fields := make(call.Params)
	for {
		part, err := form.NextRawPart()
		if err != nil {
			return fields
		}
		if m := sentName.FindStringSubmatch(part.Header.Get("Content-Disposition")); m != nil {
			fields["filename"] = []string{strings.TrimSpace(m[1])}
			return fields
		}

		value, _ := io.ReadAll(part) // what was cut off isn't needed
		fields[part.FormName()] = []string{strings.TrimSpace(string(value))}
	}
}
