package route

import (
	"bytes"
	"context"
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
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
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
		case len(values) > 1 && takesList(ctx.Operation(), name):
			add(fmt.Sprintf("given %d times; give it once, and separate its values with commas", len(values)))
		case len(values) > 1 && name == "id":
			add(fmt.Sprintf("given %d times; %s", len(values), oneIDAdvice))
		case len(values) > 1:
			add(fmt.Sprintf("given %d times; give it once", len(values)))
		case values[0] == "":
			add("empty; omit it or give a value")
		}
	}
	return wrong
}

const oneIDAdvice = "this route takes one id. For several, use GET /v1/orders?id=A,B with the scope read or request"

// takesList reports whether a query parameter takes several values.
func takesList(o *huma.Operation, name string) bool {
	return slices.ContainsFunc(o.Parameters, func(p *huma.Param) bool {
		return p.In == "query" && p.Name == name && p.Schema != nil && p.Schema.Type == huma.TypeArray
	})
}

// NonceInput is the nonce in a path.
type NonceInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
}

// ParseNonce reads a whole nonce in a path.
func ParseNonce(s string) (op.Nonce, *Problem) {
	n, err := op.ParseNonce(s)
	if err != nil {
		return "", InvalidField("path.nonce", err)
	}
	return n, nil
}

// FindNonce is ParseNonce, but also accepts the short id of an order that the caller may see, and the id of one of its attempts.
func (a *Routes) FindNonce(ctx context.Context, id string) (op.Nonce, *Problem) {
	return a.FindAmong(ctx, id, a.OrdersWithID)
}

// FindAmong returns the one nonce that an id in a path stands for. matches is only asked about short ids, and may be nil.
func (a *Routes) FindAmong(ctx context.Context, id string, matches func(context.Context, string) ([]op.Nonce, error)) (op.Nonce, *Problem) {
	m := idForm.FindStringSubmatch(id)
	if m == nil || len(m[1]) >= op.MinNonceDigits || matches == nil {
		return ParseNonce(id)
	}
	switch found, err := matches(ctx, m[1]); {
	case err != nil:
		return "", a.Fault(ctx, "look up an id", err)
	case len(found) == 0:
		unknown := fmt.Sprintf("nothing that you may see has the id %s: give the whole nonce", m[1])
		return "", InvalidField("path.nonce", errors.New(a.MentionRestore(unknown)))
	case len(found) > 1:
		return "", InvalidField("path.nonce", fmt.Errorf("%d orders begin with %s: give more digits", len(found), m[1]))
	default:
		return found[0], nil
	}
}

// RestoreNote follows the answer that a restored ledger doesn't know a short id.
const RestoreNote = "But writ was restored from a backup, and may have lost this order. Check its target in Proxmox VE"

// MentionRestore adds RestoreNote to such an answer, if the ledger was restored.
func (a *Routes) MentionRestore(unknown string) string {
	if !a.WasRestored {
		return unknown
	}
	return unknown + ". " + RestoreNote
}

// FilterID reads the filter id of a list. It turns the id of an attempt into its order's nonce.
func (a *Routes) FilterID(ctx context.Context, s string) (string, *Problem) {
	id, p := ParseID("query.id", s)
	if len(id) == op.OpIDDigits && a.OrdersWithID != nil {
		if found, err := a.OrdersWithID(ctx, id); err != nil {
			return "", a.Fault(ctx, "look up an id", err)
		} else if len(found) == 1 {
			return string(found[0]), nil
		}
	}
	return id, p
}

var idForm = regexp.MustCompile(`^\s*([0-9a-f]{8,})[….,:\s]*$`)

// ParseID reads the beginning of a nonce, as lists show it. An empty id stays empty.
func ParseID(location, s string) (string, *Problem) {
	if m := idForm.FindStringSubmatch(s); m != nil {
		return m[1], nil
	} else if strings.Contains(s, ",") {
		return "", InvalidField(location, errors.New("not an id: "+oneIDAdvice))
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
		at, err := gate.ParseTimeOrAge(typed, a.Now().Local())
		if err != nil && p == nil {
			p = InvalidField(location, err)
		}
		return at
	}
	from, until = parse("query.from", fromText), parse("query.until", untilText)
	return from, until, p
}

// ParseEnvelope decodes an envelope from standard base64, and returns it as [CanonicalEnvelope] does.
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
	return CanonicalEnvelope(raw), nil
}

// CanonicalEnvelope returns the envelope in a file, however a program or an editor has formatted it. The signed document is in
// base64, so its bytes don't change. A file without valid JSON is returned as it is, so that its refusal describes what was sent.
func CanonicalEnvelope(file []byte) []byte {
	text, err := textfile.DecodeEnvelope(file)
	if err != nil || !jsontext.Value(text).IsValid() {
		return file
	}
	return signedop.Restore(text)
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
	var timeout net.Error
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return nil, tooLarge
	case errors.As(err, &timeout) && timeout.Timeout():
		return nil, NewProblem(http.StatusRequestTimeout, TooSlow, "timed out while reading the body")
	case err != nil:
		return nil, NewProblem(http.StatusBadRequest, BadRequest, "the body is incomplete")
	}
	return body, nil
}
