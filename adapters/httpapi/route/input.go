package route

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Query is part of each input with a query. It rejects repeated and empty parameters: huma would use the first value, or
// ignore the parameter, and answer another question.
type Query struct{}

// Resolve implements huma.Resolver.
func (Query) Resolve(ctx huma.Context) []error {
	u := ctx.URL()
	query := u.Query()
	var wrong []error
	for _, name := range slices.Sorted(maps.Keys(query)) {
		add := func(what string) {
			wrong = append(wrong, &huma.ErrorDetail{Location: "query." + Clip(name), Message: what})
		}
		switch values := query[name]; {
		case len(values) > 1:
			add(fmt.Sprintf("given %d times; give it once, and separate several values with commas if it takes a list", len(values)))
		case values[0] == "":
			add("empty; omit it or give a value")
		}
	}
	return wrong
}

// NonceInput is the nonce in a path.
type NonceInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The full nonce: 32 to 128 lower-case hex digits."`
}

// ParseNonce reads the nonce in a path.
func ParseNonce(s string) (op.Nonce, *Problem) {
	n, err := op.ParseNonce(s)
	if err != nil && idForm.MatchString(s) {
		err = fmt.Errorf("%w; for an op or request, GET /v1/orders/ID takes a short id, and returns the whole nonce", err)
	}
	if err != nil {
		return "", InvalidField("path.nonce", err)
	}
	return n, nil
}

var idForm = regexp.MustCompile(`^([0-9a-f]{8,})[….]*$`)

// ParseID reads the beginning of a nonce, as lists show it. An empty id stays empty.
func ParseID(location, s string) (string, *Problem) {
	if m := idForm.FindStringSubmatch(s); m != nil {
		return m[1], nil
	} else if s != "" {
		return "", InvalidField(location, errors.New("not an id: give the first 8 or more digits of a nonce, in lower case"))
	}
	return "", nil
}

// ParsePeriod reads the filters from and until, which may be empty.
func (a *Routes) ParsePeriod(fromText, untilText string) (from, until time.Time, p *Problem) {
	parse := func(location, typed string) time.Time {
		if typed == "" {
			return time.Time{}
		}
		at, err := gate.ParseTimeOrAge(typed, a.Now())
		if err != nil && p == nil {
			p = InvalidField(location, err)
		}
		return at
	}
	from, until = parse("query.from", fromText), parse("query.until", untilText)
	return from, until, p
}

// ParseEnvelope decodes an envelope. It accepts only one encoding, so the record holds exactly what was sent.
func ParseEnvelope(s string) ([]byte, error) {
	if strings.ContainsAny(s, "\r\n") {
		return nil, fmt.Errorf("not standard base64: it contains a line break (use base64 -w0)")
	}
	raw, err := base64.StdEncoding.Strict().DecodeString(s)
	if err != nil {
		return nil, fmt.Errorf("not standard base64 with padding: %w", err)
	}
	if len(raw) > signedop.MaxEnvelopeBytes {
		return nil, fmt.Errorf("%d bytes, but an envelope may have at most %d", len(raw), signedop.MaxEnvelopeBytes)
	}
	return raw, nil
}

// MaxBodyBytes fits the largest envelope in base64, plus an intent.
const MaxBodyBytes = 256 << 10

// BufferBody reads the whole body before the handler runs, with limits on size and time.
func (a *Routes) BufferBody(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	body, p := ReadBody(w, r, "application/json")
	if p != nil {
		// The rest of the body stays unread, so the connection must close.
		w.Header().Set("Connection", "close")
		SendProblem(w, p, a.Log)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	next(ctx)
}

// ReadBody reads the whole body, which must have one of the given media types.
func ReadBody(w http.ResponseWriter, r *http.Request, kinds ...string) ([]byte, *Problem) {
	tooLarge := NewProblem(http.StatusRequestEntityTooLarge, TooLarge, fmt.Sprintf("the body may have at most %d bytes", MaxBodyBytes))
	kind, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	charset, given := params["charset"]
	isOtherCharset := given && !strings.EqualFold(charset, "utf-8")
	if err != nil || !slices.Contains(kinds, kind) || isOtherCharset {
		return nil, NewProblem(
			http.StatusUnsupportedMediaType, WrongMediaType,
			"the body must be JSON, with the header Content-Type: "+strings.Join(kinds, " or "),
		)
	}
	if enc := r.Header.Get("Content-Encoding"); enc != "" {
		return nil, NewProblem(http.StatusUnsupportedMediaType, WrongMediaType, "the body must not be compressed")
	}
	if r.ContentLength > MaxBodyBytes {
		return nil, tooLarge
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxBodyBytes))
	var large *http.MaxBytesError
	var timeout net.Error
	switch {
	case errors.As(err, &large):
		return nil, tooLarge
	case errors.As(err, &timeout) && timeout.Timeout():
		return nil, NewProblem(http.StatusRequestTimeout, TooSlow, "timed out while reading the body")
	case err != nil:
		return nil, NewProblem(http.StatusBadRequest, BadRequest, "the body is incomplete")
	}
	return body, nil
}
