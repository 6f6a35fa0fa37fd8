//go:build slow || long

package browser

import (
	"fmt"
	"testing"
)

// Without sign-in the page doesn't know the reader's name, so it asks for it.
func TestPasskeyWithoutSignIn(t *testing.T) {
	p := newPerson(t, startSite(t, emptyPolicy).url)
	p.open("/#/enrol")
	p.sees("Your passkeys")
	p.fills("Your name, as the policy has it", "bob")
	p.clicks("Make a passkey")
	p.sees("writ invite bob --number")
	p.clicks("Or they add a line")
	p.sees("bob: {keys: [{key:", " bob credential:")
}

// What others wrote shows as what it is, wherever it stands on the page, and leads nowhere else.
func TestWhatOthersWroteStaysText(t *testing.T) {
	p := newPerson(t, startFiles(t))
	p.open("/")
	for text, want := range map[string]string{
		"<b>web-3</b>":                "<b>web-3</b>",
		"failed \u202egnihton tsol":   "failed ⟨U+202E⟩gnihton tsol",
		"web\u200b-3\x1b[2J":          "web⟨U+200B⟩-3⟨U+001B⟩[2J",
		"first line\nsecond line ä 😀": "first line\nsecond line ä 😀",
	} {
		got := get[string](p, `await import('/assets/element.js').then(m => m.element('p', {}, 'a', [`+quoted(text)+`]).textContent)`)
		if got != "a"+want {
			t.Errorf("%q shows as %q, want %q", text, got, want)
		}
	}
	for address, here := range map[string]bool{
		"#/ops": true, "/v1/audit/report": true, p.site + "/x": true,
		"https://evil.example/": false, "//evil.example": false, `/\evil.example`: false, "/\t/evil.example": false,
		"javascript:alert(1)": false, "data:text/html,x": false, "http://localhost:1/": false,
	} {
		got := get[string](p, fmt.Sprintf(`await import('/assets/element.js').then(m => m.element('a', {href: %s}).href).catch(() => '')`,
			quoted(address)))
		if (got != "") != here {
			t.Errorf("a link to %q: got %q, want it made: %t", address, got, here)
		}
	}
}
