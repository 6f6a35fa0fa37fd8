package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxBody is the largest request body that pveproxy accepts.
const MaxBody = 512 * 1024

// ReadParameters parses the parameters of a request as pveproxy does, or returns its refusal. The query takes
// precedence over the body.
func ReadParameters(req Request) (map[string]Value, Response, bool) {
	params := map[string]Value{}
	var refusal Response
	refused := false
	writes := req.Method == http.MethodPost || req.Method == http.MethodPut
	ctype, _, _ := strings.Cut(strings.Join(req.Header.Values("Content-Type"), ", "), ",")
	ctype, _, _ = strings.Cut(ctype, ";")
	ctype = strings.TrimSpace(ctype)

	switch {
	case len(req.Body) > 0 && !writes:
		return nil, PlainResponse(501, "Unexpected content for method '"+req.Method+"'"), true
	case len(req.Body) > MaxBody:
		return nil, PlainResponse(501, "for data too large"), true
	case writes && ctype == "application/json":
		params, refusal, refused = readJSON(req.Body)
	case writes && len(req.Body) > 0 && !isForm(ctype):
		return nil, PlainResponse(506, "upload 'Content-Type '"+req.Header.Get("Content-Type")+"' not implemented"), true
	case writes:
		params = decodeURLEncoded(string(req.Body))
	}
	if refused {
		return nil, refusal, true
	}

	maps.Copy(params, decodeURLEncoded(req.Query))
	delete(params, "_dc")
	return params, Response{}, false
}

var separators = regexp.MustCompile(`[&;]`)

// decodeURLEncoded parses forms and queries. A name without "=" is null and replaces an earlier value.
// Anything after a second "=" is dropped.
func decodeURLEncoded(data string) map[string]Value {
	params := map[string]Value{}
	if data == "0" {
		return params // Perl treats "0" as false
	}
	data = strings.TrimRight(data, "&;")
	if data == "" {
		return params
	}

	for _, pair := range separators.Split(data, -1) {
		fields := strings.SplitN(pair, "=", 3)
		for i, f := range fields {
			fields[i] = unescape(strings.ReplaceAll(f, "+", " "))
		}

		name := fields[0]
		if len(fields) == 1 {
			params[name] = Value{Form: "null"}
			continue
		}

		text := strings.ToValidUTF8(fields[1], "\uFFFD")
		switch old, there := params[name]; {
		case !there || old.Form == "null":
			params[name] = Value{Text: text}
		case old.Form == "ARRAY":
			params[name] = Value{List: append(old.List, text), Form: "ARRAY"}
		default:
			params[name] = Value{List: []string{old.Text, text}, Form: "ARRAY"}
		}
	}
	return params
}

var escapes = regexp.MustCompile(`%[0-9a-fA-F]{2}`)

// unescape decodes percent escapes and leaves invalid ones alone.
func unescape(s string) string {
	return escapes.ReplaceAllStringFunc(s, func(escape string) string {
		code, _ := strconv.ParseUint(escape[1:], 16, 8)
		return string([]byte{byte(code)})
	})
}

func readJSON(body []byte) (map[string]Value, Response, bool) {
	const where = " at /usr/share/perl5/PVE/APIServer/AnyEvent.pm line "
	dec := json.NewDecoder(bytes.NewReader(body))
	dec.UseNumber()
	var top any
	err := dec.Decode(&top)
	_, more := dec.Token()
	oneValue := err == nil && errors.Is(more, io.EOF)
	if !oneValue || !utf8.Valid(body) || loneSurrogate.Match(body) {
		const malformed = "malformed JSON string, neither tag, array, object, number, string or atom"
		at := fmt.Sprintf("%s, at character offset %d (before \"(end of string)\")%s934.", malformed, len(body), where)
		return nil, perlDeath(at), true
	}
	obj, ok := top.(map[string]any)
	if !ok && top != nil { // Perl turns null into an empty hash
		return nil, perlDeath("Not a HASH reference" + where + "978."), true
	}
	params := map[string]Value{}
	for k, v := range obj {
		params[k] = jsonValue(v)
	}
	return params, Response{}, false
}

// loneSurrogate matches half a surrogate pair, which Perl rejects and Go replaces.
var loneSurrogate = regexp.MustCompile(`\\u[dD][89abAB][0-9a-fA-F]{2}(?:[^\\]|\\[^u]|$)`)

func perlDeath(text string) Response {
	return Response{Status: 500, Reason: text, Body: []byte(text + "\n")}
}

func jsonValue(v any) Value {
	switch v := v.(type) {
	case nil:
		return Value{Form: "null"}
	case bool:
		return Value{Text: strconv.Itoa(Flag(v))}
	case json.Number:
		return Value{Text: perlNumber(v.String())}
	case string:
		return Value{Text: v}
	case []any:
		list := make([]string, len(v))
		for i, e := range v {
			list[i] = jsonValue(e).Text
		}
		return Value{List: list, Form: "ARRAY"}
	default:
		return Value{Form: "HASH"}
	}
}

// perlNumber formats a number as Perl does: 1.0 and 1e0 become 1.
func perlNumber(text string) string {
	if text == "-0" {
		return "0"
	}
	if !strings.ContainsAny(text, ".eE") {
		return text
	}
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil:
		return "Inf"
	case f == 0:
		return "0"
	}
	return fmt.Sprintf("%.15g", f)
}

// An Upload describes an uploaded file. Its content is not kept.
type Upload struct {
	Fields map[string]string // before the file
	Name   string
	Size   int64
	SHA256 string
}

var uploadPath = regexp.MustCompile(`^/nodes/[^/]+/storage/[^/]+/upload$`)

// IsUpload reports whether the body of a request is a file. Such requests have no size limit and need no CSRF
// token.
// (pve-manager: HTTPServer.pm#auth_handler)
func IsUpload(method, path string) bool {
	_, rest, ok := SplitPath(path)
	return ok && method == "POST" && uploadPath.MatchString(rest)
}

// withUpload adds the name and fields of an upload to the parameters of the query, which take precedence.
func withUpload(params map[string]Value, u *Upload) map[string]Value {
	if u == nil {
		return params
	}
	all := map[string]Value{"filename": {Text: u.Name}}
	for name, text := range u.Fields {
		all[name] = Value{Text: text}
	}
	maps.Copy(all, params)
	return all
}

// isForm reports whether the host parses a body of this content type as a form.
func isForm(contentType string) bool {
	return contentType == "" || contentType == "application/x-www-form-urlencoded"
}
