package gateway

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/internal/text"
)

// replyBody is the JSON body of Proxmox VE's responses.
type replyBody struct {
	Data    any               `json:"data"`
	Total   int               `json:"total,omitempty"`
	Message string            `json:"message,omitempty"`
	Errors  map[string]string `json:"errors,omitempty"`
	// Only /api2/extjs has these two. It reports errors with HTTP status 200.
	Success *int `json:"success,omitempty"`
	Status  any  `json:"status,omitempty"`
}

// ReplyData responds with data.
func ReplyData(w http.ResponseWriter, f call.Format, data any) { succeed(w, f, replyBody{Data: data}) }

// replyList responds with a part of a list and the length of the whole.
func replyList(w http.ResponseWriter, f call.Format, part any, total int) {
	succeed(w, f, replyBody{Data: part, Total: total})
}

func succeed(w http.ResponseWriter, f call.Format, b replyBody) {
	if f == call.ExtJS {
		b.Success = new(1)
	}
	write(w, http.StatusOK, "", b)
}

// replyBare responds with an error that has a reason phrase but no body, as the host does for 401, 595 and 596.
// Some tools treat such a status as a success if it has a body.
func replyBare(w http.ResponseWriter, status int, reason string) {
	_ = beginResponse(w, status, safeText(reason)).Close()
}

// ReplyError responds with an error. The text is in the reason phrase, which most tools show, and in the message.
// errors describes single parameters, if any. On /api2/extjs the HTTP status is 200, and the real one is in
// the body; a 401 has no body there either.
func ReplyError(w http.ResponseWriter, f call.Format, status int, text string, errors map[string]string) {
	noteRefusal(w, status, text)
	if status == http.StatusUnauthorized {
		replyBare(w, status, text)
		return
	}
	text = safeText(text)
	b := replyBody{Message: text + "\n"}
	for name, about := range errors {
		if b.Errors == nil {
			b.Errors = make(map[string]string, len(errors))
		}
		b.Errors[safeText(name)] = safeText(about)
	}
	if f != call.ExtJS {
		write(w, status, text, b)
		return
	}
	b.Success, b.Status = new(0), status
	if status == http.StatusBadRequest {
		b.Status = "400" // the host writes this one as a string, and others as numbers
	}
	write(w, http.StatusOK, "", b)
}

func write(w http.ResponseWriter, status int, reason string, b replyBody) {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(b); err != nil {
		panic("gateway: internal error: " + err.Error()) // our own strings, numbers and maps
	}
	sent := bytes.TrimSuffix(text.Bytes(), []byte("\n"))
	h := w.Header()
	h.Set("Content-Type", "application/json;charset=UTF-8")
	h.Set("Content-Length", strconv.Itoa(len(sent)))
	h.Set("Cache-Control", "max-age=0")
	h.Set("Pragma", "no-cache")
	// Errors mean that the client has disconnected.
	if status < http.StatusBadRequest {
		_, _ = w.Write(sent)
		return
	}
	answer := beginResponse(w, status, reason)
	_, _ = answer.Write(sent)
	_ = answer.Close()
}

// successWords are phrases in errors that tools mistake for a success, with replacements. Longer ones come
// first.
var successWords = []struct {
	form    *regexp.Regexp
	instead string
}{
	{regexp.MustCompile(`(?i)no such file or directory`), "the file is missing"},
	{regexp.MustCompile(`(?i)(?:does not|doesn['’]t) exist`), "is missing"},
	{regexp.MustCompile(`(?i)(?:do not|don['’]t) exist`), "are missing"},
	{regexp.MustCompile(`(?i)not exist`), "be missing"},
	{regexp.MustCompile(`(?i)no such`), "unknown"},
	{regexp.MustCompile(`(?i)not found`), "not seen"},
	{regexp.MustCompile(`(?i)already exists`), "is already there"},
}

// safeText makes a text safe for clients: on one line, and without phrases that tools mistake for a success. Its times are
// as people read them.
func safeText(s string) string {
	// White space first: a line break in a phrase would hide it from us, but not from tools.
	s = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"), func(r rune) bool { return r <= ' ' || r == 0x7f || r == 0xa0 }), " ")
	for _, w := range successWords {
		s = w.form.ReplaceAllLiteralString(s, w.instead)
	}
	return text.PlainTimes(s)
}
