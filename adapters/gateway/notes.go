package gateway

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// Guests' notes can show which operations wait for approval, and how to keep a guest in the recycle bin. That isn't written to
// the host: the gateway adds the text to the configuration that the host's page reads, and removes it from notes that the page
// saves.

const (
	hintBegin = "*"
	hintEnd   = " (added by writ, not saved)*\n\n"
)

// hintForm also matches the line ends that browsers send.
var hintForm = regexp.MustCompile(
	`(?m)^\*(?:waiting for approval|in the recycle bin): [^\r\n]* \(added by writ, not saved\)\*(?:\r?\n){0,2}`)

// hints returns the texts for the notes in an answer to the host's page, if any.
func (g *Gateway) hints(r *http.Request, c call.Call) []string {
	at, _ := changedBy(c)
	if at.Guest == nil || !fromPage(r) || c.Params.Has("snapshot") {
		return nil
	}
	var texts []string
	if g.cfg.Waiting != nil {
		var err error
		if texts, err = g.cfg.Waiting(r.Context(), at.Guest.VMID); err != nil {
			g.cfg.Log.Warn("can't add pending approvals to a guest's notes", "vmid", at.Guest.VMID, "err", err)
		}
	}
	if hint := binHint(g.recycledGuest(r.Context(), at.Guest.VMID)); hint != "" {
		texts = append(texts, hint)
	}
	return texts
}

// showNotes answers with a guest's configuration whose notes begin with the texts.
func (g *Gateway) showNotes(w http.ResponseWriter, r *http.Request, c call.Call, texts []string) {
	a := g.readHost(r.Clone(r.Context()))
	var answer struct {
		Data map[string]any `json:"data"`
	}
	d := json.NewDecoder(bytes.NewReader(a.Body))
	d.UseNumber()
	if failed(a) || d.Decode(&answer) != nil || answer.Data == nil {
		g.passRefusal(w, r, a)
		return
	}
	g.noteShown(r, guestParser(c), a)
	notes, _ := answer.Data["description"].(string)
	answer.Data["description"] = hintBegin + strings.Join(texts, hintEnd+hintBegin) + hintEnd + notes
	ReplyData(w, c.Format, answer.Data)
}

// saveOwnNotes removes those texts from notes that the page saves. It doesn't change other calls.
func saveOwnNotes(r *http.Request, c call.Call) {
	notes := c.Params.Get("description")
	own := hintForm.ReplaceAllString(notes, "")
	if at, _ := changedBy(c); at.Guest == nil || own == notes {
		return
	}
	c.Params["description"] = []string{own}
	setForm(r, c)
}
