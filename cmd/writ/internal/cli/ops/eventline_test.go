//go:build slow || long

package ops

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

func TestEventLineShortensSignInStreams(t *testing.T) {
	link := signin.Stream(op.DigestOf([]byte("link")))
	for typ, want := range map[string]string{signin.TypeSignedIn: "alice has signed in", signin.TypeSignedOut: "alice has signed out"} {
		line := eventLine(record.LedgerEvent{Stream: link, Type: typ, Data: []byte(`{"caller":"alice"}`)})
		if !strings.Contains(line, want) || strings.Contains(line, link) {
			t.Errorf("got %s, want %q and a short name", line, want)
		}
	}
}

func TestEventLineDescribesEveryTypeWithoutWholeNonces(t *testing.T) {
	const nonce = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"
	for _, typ := range catalog.Types() {
		// Fill those of these members that the type has.
		var members []string
		for _, m := range []string{`"nonce":"N"`, `"request":"N"`, `"order":"N"`, `"set_aside":"N"`, `"reason":"no quorum"`} {
			m = strings.Replace(m, "N", nonce, 1)
			if _, err := catalog.Decode(typ, []byte("{"+m+"}")); err == nil {
				members = append(members, m)
			}
		}
		line := eventLine(record.LedgerEvent{Stream: op.BinStream(nonce), Type: typ, Data: []byte("{" + strings.Join(members, ",") + "}")})
		_, text, _ := strings.Cut(line, typ)
		if strings.TrimSpace(text) == "" || strings.Contains(text, "unknown to this program") || strings.Contains(line, nonce) {
			t.Errorf("got %q, want a description without the whole nonce", line)
		}
	}
}
