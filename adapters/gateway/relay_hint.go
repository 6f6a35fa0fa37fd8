package gateway

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
)

// addHint appends a hint to the host's error, in the reason phrase and in the body. The host's words stay, because tools
// recognise them.
func (x *exchange) addHint(resp *http.Response, a HostAnswer) {
	var body map[string]any
	if !failed(a) || isDenial(resultOf(a).Status) || json.Unmarshal(a.Body, &body, lenient) != nil || body == nil {
		return
	}

	message, _ := body["message"].(string) // Proxmox VE 8 only has the reason phrase
	texts := []string{a.Reason, message}
	byParam, _ := body["errors"].(map[string]any)
	for _, about := range byParam {
		text, _ := about.(string)
		texts = append(texts, text)
	}
	hint := x.hint(strings.Join(texts, "\n"))
	if hint == "" {
		return
	}

	if message != "" {
		body["message"] = strings.TrimSpace(message) + hint + "\n"
	}
	data, err := json.Marshal(body, lenient)
	if err != nil {
		return
	}

	if a.Status != http.StatusOK {
		x.answer.reason += hint
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(data), resp.Body}
	resp.ContentLength = int64(len(data))
	resp.Header.Set("Content-Length", strconv.Itoa(len(data)))
	resp.Header.Del("Content-Encoding")
}
