//go:build slow || long

package commands_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
)

func indented(t *testing.T, text []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	sitetest.NoError(t, json.Indent(&out, text, "", "  "))
	return out.Bytes()
}

// An envelopeFields encodes an envelope with its fields in another order than the canonical one.
type envelopeFields struct {
	Signatures  json.RawMessage `json:"signatures"`
	PayloadType string          `json:"payloadType"`
	Payload     []byte          `json:"payload"`
}

func reordered(t *testing.T, file []byte, edit func(document []byte) []byte) []byte {
	t.Helper()
	var e envelopeFields
	sitetest.NoError(t, json.Unmarshal(file, &e))
	e.Payload = edit(e.Payload)
	text, err := json.Marshal(e)
	sitetest.NoError(t, err)
	return text
}

func TestHTTPAcceptsAnEnvelopeInAnyLayout(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		file, _ := o.signFile(105)
		pretty := string(indented(t, file)) + "\n"
		if status, answer := o.postFile([]byte(pretty)); status != http.StatusOK || !strings.Contains(answer, `"outcome":"succeeded"`) {
			t.Fatalf("got %d: %s", status, answer)
		}

		layouts := writtest.SavedAs(pretty)
		layouts["in another order"] = string(reordered(t, file, bytes.Clone))
		layouts["quoted in a mail"] = "> " + strings.ReplaceAll(pretty, "\n", "\n> ")
		for name, text := range layouts {
			_, asFile := o.postFile([]byte(text))
			_, inJSON := o.postInJSON(105, []byte(text))
			if !strings.Contains(asFile, "already-applied") || !strings.Contains(inJSON, "already-applied") {
				t.Errorf("%s: got %s as a file, and %s in JSON", name, asFile, inJSON)
			}
		}

		var started op.Started
		sitetest.NoError(t, op.Unmarshal(decodeLines[record.LedgerEvent](t, o.subscribe("types=OpStarted"), "data: ")[0].Data, &started))
		if !bytes.Equal(started.Envelope, file) {
			t.Errorf("the record has %s, want the canonical envelope", started.Envelope)
		}
	})
}

func TestUnreadableFileIsRecordedAsMalformed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		file, _ := o.signFile(105)
		unreadable := map[string][]byte{
			"half a file":            file[:300],
			"duplicate field":        fmt.Appendf(nil, `{"signatures":[],%s`, file[1:]),
			"unknown field":          fmt.Appendf(nil, `{"note":"",%s`, file[1:]),
			"two envelopes":          bytes.Repeat(file, 2),
			"a reformatted document": reordered(t, file, func(document []byte) []byte { return indented(t, document) }),
		}

		for name, text := range unreadable {
			for range 2 { // identical refusals are only counted
				if status, answer := o.postFile(text); status != http.StatusUnprocessableEntity || !strings.Contains(answer, `"location":"body"`) {
					t.Errorf("%s: got %d: %s", name, status, answer)
				}
			}
		}
		if got := o.subscribe("types=OpRefused").String(); strings.Count(got, `"reason":"malformed"`) != len(unreadable) {
			t.Errorf("want one refusal of each file:\n%s", got)
		}

		for name, text := range unreadable {
			if status, answer := o.postInJSON(105, text); status != http.StatusUnprocessableEntity {
				t.Errorf("%s in JSON: got %d: %s", name, status, answer)
			}
		}
		run(o.World, "refusals", 0, "malformed")
		run(o.World, "audit verify", 0, "")
	})
}
