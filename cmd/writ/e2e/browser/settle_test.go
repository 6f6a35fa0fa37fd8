//go:build slow || long

package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/signedop"
)

// oneIsLost has the host lose the request to destroy 108, so that nothing can tell whether it will act. writ tries to find
// out for half a minute.
func (w *four) oneIsLost() (address string) {
	w.T.Helper()
	address = w.alice.asks("guest-destroy", 108, time.Hour)
	w.losesRequests("108")
	for _, p := range []*person{w.bob, w.carol} {
		p.approves(address)
	}
	return address
}

// Two people look what became of a lost request, and settle the op by what they sign on the page.
func (w *four) twoSettle(address string) {
	t, s, alice, bob, carol := w.T, w.site, w.alice, w.bob, w.carol
	// Urgent first: unknown outcomes, then what expires soon.
	alice.asksWhy(109, "it has a day")
	bob.goes("#/")
	bob.sees("Was web-108 destroyed?", "Destroy web-109")
	titles := get[[]string](bob, `[...document.querySelectorAll('main .list .what')].map(e => e.innerText)`)
	if titles[0] != "Was web-108 destroyed?" || !slices.Contains(titles[1:], "Destroy web-109") {
		t.Errorf("the most urgent does not come first: %q", titles)
	}
	bob.open("/" + strings.Replace(address, "request", "settle", 1))
	bob.sees("destroyed?", "The call got no answer", "systemctl restart pvedaemon", "Not possible: the guest is still there")
	if offered := get[string](bob, `[...document.querySelectorAll('[name=effect]:enabled')].map(e => e.value).join(' ')`); offered != "partial unknown" {
		t.Errorf("the page offers %q", offered)
	}
	bob.isOnAPhone()
	bob.looks("claims")
	bob.clicks("No one can tell any more")
	bob.fills("How do you know?", "INC-7: the node burned down")
	bob.clicks("Read what you would sign")
	bob.sees("What you sign", "No one can tell any more", "This writ never runs again", "INC-7: the node burned down")
	if top := get[float64](bob, `document.querySelector('.order').getBoundingClientRect().top`); top < -1 || top > 400 {
		t.Errorf("on a phone, the box to sign begins at %.0f px", top)
	}
	bob.looks("settle")
	bob.clicks("Sign: no one can tell")
	bob.sees("Your signature is on record. carol can sign next.")
	envelope, err := base64.StdEncoding.DecodeString(get[string](bob,
		`fetch('/v1/recovery').then(a => a.json()).then(r => r.ops[0].resolutions[0].envelope)`))
	s.must(err)

	// Links from released versions hold the same.
	carol.open("/" + strings.Replace(address, "request", "settle", 1) + "/" + base64.RawURLEncoding.EncodeToString(envelope))
	carol.sees("What bob saw", "INC-7: the node burned down", "The last signature it needs")

	// Without sign-in, the key identifies the signer.
	carol.meets(`if (path === '/v1/session') return new Response(JSON.stringify({name: 'local', scopes: ['read', 'resolve'], by: 'local'}))
		return real(path, options)`)
	carol.goes("#/sign-in/once-more")
	carol.clicks("Sign in")
	carol.sees("Unknown outcomes", "Outcome unknown", "bob looked and signed", "1 of 2 signed")
	carol.clicks("Was web-108 destroyed?")
	carol.sees("What bob saw", "INC-7: the node burned down", "The last signature it needs")
	carol.isOnAPhone()
	carol.seesAtOnce("h1, .order header, .order blockquote")
	carol.looks("second")

	// An answer that the evidence has ruled out since can't be signed.
	carol.meets(`const answer = await real(path, options)
		if (path !== '/v1/recovery') return answer
		const recovery = await answer.json()
		recovery.ops[0].advice.answers.forEach(a => a.refusal = 'it is still running')
		return new Response(JSON.stringify(recovery))`)
	alice.asksWhy(105, "each change of the record has the page look again")
	carol.sees("This answer isn’t possible")
	carol.seesNo("Sign: no one can tell")

	// Another resolution that is signed meanwhile does not replace what she is reading.
	carol.meets(`const answer = await real(path, options)
		if (path !== '/v1/recovery') return answer
		const recovery = await answer.json(), [signed] = recovery.ops[0].resolutions, envelope = JSON.parse(atob(signed.envelope))
		envelope.payload = btoa(atob(envelope.payload).replace('INC-7', 'INC-8'))
		recovery.ops[0].resolutions.unshift({...signed, envelope: btoa(JSON.stringify(envelope))})
		window.looked = (window.looked ?? 0) + 1
		return new Response(JSON.stringify(recovery))`)
	for looked := range 2 { // the second look begins after the first was drawn
		alice.asksWhy(105, "each change of the record has the page look again")
		carol.until("looks again", fmt.Sprintf(`() => window.looked > %d`, looked))
	}
	carol.sees("INC-7: the node burned down")
	carol.meetsNothing()
	carol.clicks("Sign: no one can tell")
	carol.sees("It is settled", "INC-7: the node burned down")
	bob.goes(strings.Replace(address, "request", "op", 1))
	bob.sees("Settled by", "bob and carol, because writ couldn’t prove the outcome")
	bob.goes("#/ops")
	bob.sees("settled by bob and carol")

	var signed struct {
		Payload    []byte `json:"payload"`
		Signatures []struct {
			KeyID string `json:"keyid"`
			Sig   []byte `json:"sig"`
		} `json:"signatures"`
	}
	s.must(json.Unmarshal(envelope, &signed))
	pae, err := signedop.PAEOf(envelope)
	s.must(err)
	opensshAccepts(t, "bob", s.keyOf(signed.Signatures[0].KeyID), signedop.ResolutionSSHNamespace, pae, signed.Signatures[0].Sig)
}
