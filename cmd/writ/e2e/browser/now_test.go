//go:build slow || long

package browser

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// aTerminal is where dave signs, who has no passkey. His word alone destroys and stops guests.
type aTerminal struct {
	*site
	key signedop.Signer
}

// startSiteWithTerminal starts a site with the guests 105 to 107.
func startSiteWithTerminal(t *testing.T, people ...string) aTerminal {
	t.Helper()
	key, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	s := startSite(t, fmt.Sprintf(`version: 1
people: {dave: {keys: [{key: %q, format: raw}]}}
roles:
  operator: {holders: [dave], quorum: 1, max_lifetime: 24h, allow: [{classes: [guest-destroy, guest-stop], on: {vmids: [100-199]}}]}
  resolver: {holders: [dave], quorum: 1, requester_counts: true, max_lifetime: 1h, resolve: true}
`, bytes.TrimSpace(ssh.MarshalAuthorizedKey(key.Key().Public))), people...)
	for vmid, name := range map[int]string{105: "web-3", 106: "cache-2", 107: "db-2"} {
		s.addVM(vmid, name)
	}
	return aTerminal{s, key}
}

// signs has dave sign a request, and another person submit the signature.
func (d aTerminal) signs(address string, by *person) op.Nonce {
	d.T.Helper()
	n := op.Nonce(strings.TrimPrefix(address, "#/request/"))
	h, err := request.Load(d.T.Context(), d.Service.Store, n)
	d.must(err)
	writ, err := signedop.Assemble(h.Made.Document)
	d.must(err)
	pae, err := signedop.PAEOf(writ)
	d.must(err)
	signature, err := d.key.Sign(pae)
	d.must(err)
	body, err := json.Marshal(map[string]string{"key": d.key.Key().Fingerprint, "signature": base64.StdEncoding.EncodeToString(signature)})
	d.must(err)
	refused := get[string](by,
		fmt.Sprintf(`await fetch('/v1/requests/%s/signatures', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: %s}).then(a => a.ok ? '' : a.text())`,
			string(n), quoted(string(body))))
	if refused != "" {
		d.T.Fatalf("dave's signature is refused: %s", refused)
	}
	return n
}

// The page shows changes as they happen, without a reload and without moving what the reader is
// using.
func TestThePageChangesByItself(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice, dave := s.signsIn("alice"), s.signsIn("dave")
	dave.sees("Nothing needs you", "What happens to a request", "writ request --qemu 100")
	dave.looks("new")
	get[bool](dave, `(window.loadedOnce = true)`)

	first := alice.asksWhy(105, `OPS-123: <script>alert(1)</script><img src=x onerror="alert(2)">`)
	dave.sees("One thing needs you", "Destroy web-3", "0 of 1 approved", `<script>alert(1)</script><img src=x onerror="alert(2)">`)
	if n := get[int](dave, `document.querySelectorAll('main script, main img').length`); n != 0 {
		t.Errorf("text from a person became %d elements", n)
	}
	alice.sees("Nothing needs you", "One request waits for others", "It needs dave")

	get[bool](dave, `(document.querySelector('main li a').focus(), window.scrollTo(0, 20), true)`)
	alice.asksWhy(106, "OPS-124: not needed")
	dave.sees("Two things need you", "Destroy cache-2")
	dave.looks("now")
	if got := get[string](dave, `document.activeElement.innerText`); got != "Destroy web-3" {
		t.Errorf("the focus went to %q", got)
	}
	if got := get[string](dave, `document.querySelector('#said').textContent`); got != "Two things need you" {
		t.Errorf("screen readers announce %q", got)
	}

	s.signs(first, alice)
	dave.sees("One thing needs you", "Earlier today", "web-3 was destroyed", "Approved by dave")
	if !get[bool](dave, `window.loadedOnce === true`) {
		t.Error("the page was reloaded")
	}
}

// asksWhy asks for the end of a guest.
func (p *person) asksWhy(vmid int, reason string) (address string) {
	p.t.Helper()
	made := get[struct{ Nonce, Detail string }](p,
		fmt.Sprintf(`await fetch('/v1/requests', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({
		intent: {class: 'guest-destroy', target: {guest: {type: 'qemu', vmid: %d}}}, reason: %s,
	})}).then(a => a.json())`, vmid, quoted(reason)))
	if made.Nonce == "" {
		p.t.Fatalf("%d can't be asked for: %s", vmid, made.Detail)
	}
	return "#/request/" + made.Nonce
}

// Operators look at this page first.
func TestThePageShowsWhatOthersDestroyed(t *testing.T) {
	s := startSiteWithTerminal(t, "dave")
	dave := s.signsIn("dave")
	dave.sees("Nothing needs you")
	type nothing struct{}
	_, err := journal.New(s.Service.Store, clock.System{}, journal.Stream[nothing]{
		Name: outside.Stream, Correlation: "lab", Fold: func(nothing, op.Record) (nothing, error) { return nothing{}, nil },
	}).Update(t.Context(), func(nothing) (journal.Event, error) {
		now := time.Now().UTC()
		return &outside.Destroyed{
			Header: outside.Header{Agent: "lab", At: now}, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 106}},
			Name: "cache-2", User: "root@pam", UPID: "UPID:pve1:1", Time: now,
		}, nil
	})
	s.must(err)
	dave.sees("Destroyed outside writ", "cache-2", "root@pam destroyed it in Proxmox VE.")
	dave.sees("needs you")
	dave.seesNo("See writ changes")
	dave.looks("outside")
	dave.goes("#/ops")
	dave.sees("cache-2 was destroyed outside writ", "root@pam destroyed it in Proxmox VE.")
	dave.looks("activity")
	dave.clicks("Done")
	dave.sees("Nothing matches")
	dave.clicks("Trouble")
	dave.sees("cache-2 was destroyed outside writ")
	dave.goes("#/record")
	dave.sees("Alarms", "cache-2 (qemu 106, node pve1) was destroyed outside writ, by root@pam")
	dave.seesNo("None.")
	dave.looks("record-with-alarm")
}

func TestNowPageSaysWhyNothingRuns(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return []string{"WRIT_LIMITS_DISK_RESERVE=8388608GiB"} }, emptyPolicy, "alice")
	alice := s.signsIn("alice")
	alice.sees("Nothing can run now", "no room for new operations")
	alice.seesNo("Nothing needs you")
	alice.looks("disk")
}

// While the service does not answer, the page says from when it is. Then it goes on.
func TestALostConnectionIsSaidAndComesBack(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice, dave := s.signsIn("alice"), s.signsIn("dave")
	dave.sees("Nothing needs you")
	dave.meets(`throw new TypeError('no network')`)
	alice.asksWhy(105, "OPS-123")
	dave.sees("The service doesn’t answer. What you see is from")
	dave.seesNo("web-3")
	dave.meetsNothing()
	get[bool](dave, `window.dispatchEvent(new Event('online'))`)
	dave.sees("One thing needs you")
	dave.until("sees no notice", `() => document.querySelector('#notice').hidden`)
}

// A hidden page sends no requests, and is up to date once it is visible again.
func TestAHiddenPageCostsNothing(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice, dave := s.signsIn("alice"), s.signsIn("dave")
	dave.sees("Nothing needs you")
	see := func(hidden bool) {
		get[bool](dave, fmt.Sprintf(`(() => {
			Object.defineProperty(document, 'hidden', {value: %t, configurable: true})
			return document.dispatchEvent(new Event('visibilitychange'))
		})()`, hidden))
	}
	see(true)
	dave.meets(`window.asked = (window.asked ?? 0) + 1; return real(path, options)`)
	alice.asksWhy(105, "OPS-123")
	alice.sees("One request waits for others") // by then any page that waits has heard of it
	if n := get[int](dave, `(window.asked ?? 0)`); n != 0 {
		t.Errorf("a hidden page has sent %d requests", n)
	}
	see(false)
	dave.sees("One thing needs you")
}

var pressEnter = chromedp.KeyEvent(kb.Enter)

// Everything can be reached with the keyboard alone, and each page begins at its beginning.
func TestTheKeyboardIsEnough(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	alice.asksWhy(105, "OPS-123")
	alice.do("reload the page", chromedp.Reload())
	alice.sees("Destroy web-3")
	press := func(keys string) { alice.do("press a key", chromedp.KeyEvent(keys)) }
	has := func(what, want string) {
		t.Helper()
		alice.until("the focus is on "+want, `() => flat(document.activeElement.innerText ?? '') === flat(`+quoted(want)+`)`)
		if what == "link" && !get[bool](alice,
			`[undefined, '::after'].some(part => getComputedStyle(document.activeElement, part).outlineStyle !== 'none')`) {
			t.Errorf("no outline shows that the focus is on %q", want)
		}
	}
	press(kb.Tab)
	has("link", "Skip to the content")
	press(kb.Enter)
	alice.until("is at the content", `() => document.activeElement.id === 'main'`)
	press(kb.Tab)
	has("link", "Request an operation")
	press(kb.Tab)
	has("link", "Freeze")
	press(kb.Tab)
	has("link", "Destroy web-3")
	press(kb.Enter)
	alice.until("is at another page's heading", `() => location.hash.startsWith('#/request/') && document.activeElement.tagName === 'H1'`)
	get[bool](alice, `(history.back(), true)`)
	has("heading", "Nothing needs you")
	alice.goes("#/ops")
	has("heading", "No operations in 30 days")
	press(kb.Tab)
	alice.until("is in the field", `() => document.activeElement.name === 'wanted'`)
	press("107" + kb.Enter)
	has("heading", "No matches for “107”")
}

// After an action, the focus is on its result, although the button is gone.
func TestFocusMovesToResult(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim)+"\n")
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob")
	s.addVM(105, "web-3")
	s.addVM(106, "cache-2")
	s.addVM(107, "db-2")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo)

	alice.open("/#/ask/qemu/105")
	alice.fills("Reason", "OPS-123")
	alice.presses("Send the request")
	alice.focusIsOnResult("Destroy web-3?")

	bob.open("/" + get[string](alice, `location.hash`))
	bob.presses("Decline")
	bob.until("is on the button that declines", `() => document.activeElement.innerText.includes('for good')`)
	bob.do("press a key", pressEnter)
	bob.focusIsOnResult("web-3 was kept")
	alice.focusIsOnResult("web-3 was kept")

	alice.asksWhy(106, "OPS-124")
	alice.asksWhy(107, "OPS-125")
	alice.goes("#/bin")
	alice.sees("Two guests can still be kept")
	alice.presses("Keep it")
	alice.sees("cache-2 was kept", "One guest can still be kept")
	alice.focusIsOnResult("kept")
}

// presses uses a button with the keyboard.
func (p *person) presses(text string) {
	p.t.Helper()
	p.settles()
	p.until("is on the button "+text, `() => {
		const button = [...document.querySelectorAll(':is(main, dialog) button:enabled')].find(b => flat(b.innerText).includes(flat(`+quoted(text)+`)))
		button?.focus()
		return button === document.activeElement
	}`)
	p.do("press a key", pressEnter)
}

// focusIsOnResult waits until a headline or message with some text has the focus.
func (p *person) focusIsOnResult(text string) {
	p.t.Helper()
	p.until("has the focus on "+text, `() => document.activeElement.matches('h1, [role=status]') &&
		flat(document.activeElement.innerText).includes(flat(`+quoted(text)+`))`)
}

// With only the request scope, people see their own requests, and the page says so.
func TestRequestScopeAlone(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	alice.asksWhy(105, "OPS-123")
	alice.meets(`
		if (path === '/v1/session') return new Response(JSON.stringify({name: 'alice', scopes: ['request'], by: 'sign-in'}))
		if (/ops|recovery|metrics/.test(path)) window.forbidden = path
		return real(path, options)`)
	alice.goes("#/sign-in/once-more")
	alice.clicks("Sign in")
	alice.sees("You see your own requests", "Destroy web-3")
	alice.seesNo("Activity")
	get[string](alice, `(window.forbidden = '')`)
	alice.asksWhy(106, "OPS-124")
	alice.sees("Destroy cache-2")
	if path := get[string](alice, `(window.forbidden ?? '')`); path != "" {
		t.Errorf("the page asks for %s, which is refused", path)
	}
}
