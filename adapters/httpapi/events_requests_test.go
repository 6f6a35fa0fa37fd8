package httpapi_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/viewtest"
)

// With the signatures on an open request, a reader could submit its writ.
func TestUsableSignatureIsWithheld(t *testing.T) {
	bob, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	n := viewtest.Nonce(7)
	for name, x := range map[string]struct {
		then  func(s *site)
		after time.Duration // since the request was made
		shown bool
	}{
		"open":               {nil, time.Minute, false},
		"right after expiry": {nil, time.Hour, false},
		"long expired":       {nil, time.Hour + gate.MaxClockSkew, true},
		"its nonce is void":  {func(s *site) { viewtest.NewStory(t, s.store, n).Voided() }, time.Minute, true},
		"its op runs":        {func(s *site) { viewtest.NewStory(t, s.store, n).Started() }, time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, func(cfg *httpapi.Config) { cfg.Now = clocktest.From(requesttest.Start.Add(x.after)) })
			story := requesttest.NewStory(t, s.store, n)
			story.Made("bot", "alice")
			approved := story.Approved("bob", bob)
			if x.then != nil {
				x.then(s)
			}
			events, body := s.seen(t)
			signature := []byte(base64.StdEncoding.EncodeToString(story.History.Approvals[0].Signature))
			if bytes.Contains(body, signature) != x.shown {
				t.Errorf("the signature is shown: %t, want %t", !x.shown, x.shown)
			}
			got := events[1]
			if (got.Withheld == "signature") == x.shown || (x.shown && !bytes.Equal(got.Data, approved.Data)) ||
				!bytes.Contains(got.Data, []byte(`"person":"bob"`)) {
				t.Errorf("got %+v", got)
			}
		})
	}
}
