package describe

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

func TestLineShortensSignInStreams(t *testing.T) {
	link := signin.Stream(op.DigestOf([]byte("link")))
	for typ, want := range map[string]string{signin.TypeSignedIn: "alice has signed in", signin.TypeSignedOut: "alice has signed out"} {
		line := Line(record.LedgerEvent{Stream: link, Type: typ, Data: []byte(`{"caller":"alice"}`)})
		if !strings.Contains(line, want) || strings.Contains(line, link) {
			t.Errorf("got %s, want %q and a short name", line, want)
		}
	}
}

func TestLineDescribesEveryEventOfAWait(t *testing.T) {
	const nonce = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"
	events := map[string]string{op.TypeSetAside: `{"set_aside":"` + nonce + `"}`, bin.TypeStayedOff: `{}`}
	for _, typ := range bin.WaitEventTypes() {
		events[typ] = `{"request":"` + nonce + `"}`
	}
	events[bin.TypeDayMoved], events[bin.TypeInterrupted] = `{"reason":"writ was down"}`, `{"reason":"no quorum"}`
	for typ, data := range events {
		line := Line(record.LedgerEvent{Stream: op.BinStream(nonce), Type: typ, Data: []byte(data)})
		if strings.HasSuffix(strings.TrimSpace(line), typ) || strings.Contains(line, nonce) {
			t.Errorf("got %q, want a description without the whole nonce", line)
		}
	}
}
