//go:build slow || long

package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
)

// patience is how long a person waits for what should be on the page. Nothing takes that
// long but on a very busy machine.
const patience = time.Minute

// A person sits before a browser of their own, with one page open and one security key.
type person struct {
	t    *testing.T
	site string
	ctx  context.Context
	key  webauthn.AuthenticatorID

	beforeOpen func() // runs before each page is loaded; may be nil
	isHeld     bool   // the test holds the calls of the page, see site.holdCalls

	mu     sync.Mutex // guards faults
	faults []string
}

// newPerson opens an empty page. What goes wrong on it fails the test at its end.
func newPerson(t *testing.T, site string) *person {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(chromium(t), chromedp.WithNewBrowserContext())
	p := &person{t: t, site: site, ctx: ctx}
	p.must(chromedp.Do(ctx))
	p.must(chromedp.Listen(ctx, p.note))
	t.Cleanup(func() {
		if t.Failed() {
			p.pictures("failed")
		}
		closeTab()
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, f := range p.faults {
			t.Errorf("on the page: %s", f)
		}
	})
	_, err := chromedp.Call(ctx, webauthn.Enable, webauthn.EnableParams{})
	p.must(err)
	p.takesNewKey()
	p.countsCalls()
	return p
}

// note gathers what the page does wrong.
func (p *person) note(ev any) {
	var fault string
	switch e := ev.(type) {
	case *runtime.EventExceptionThrown:
		fault = "an uncaught error: " + e.ExceptionDetails.Text
		if x := e.ExceptionDetails.Exception; x != nil {
			fault += " " + x.Description
		}
	case *runtime.EventConsoleAPICalled:
		if e.Type != runtime.ConsoleAPICalledTypeError && e.Type != runtime.ConsoleAPICalledTypeWarning {
			return
		}
		fault = "written to the console:"
		for _, a := range e.Args {
			fault += " " + string(a.Value) + a.Description
		}
	case *log.EventEntryAdded:
		if e.Entry.Level != log.EntryLevelError || isOrdinaryAnswer(e.Entry) {
			return
		}
		fault = e.Entry.Text + " " + e.Entry.URL
	default:
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, fault)
}

// isOrdinaryAnswer reports whether the browser has logged an answer that a working service gives, and that the page must explain.
func isOrdinaryAnswer(e *log.Entry) bool {
	if e.Source != log.EntrySourceNetwork {
		return false
	}

	isRefusal := strings.Contains(e.URL, "/v1/") && strings.Contains(e.Text, "responded with a status of 4")

	// People can approve before the page has read the host. Such a read fails if the op removes the guest in the middle of it.
	// The service also refuses one while too many are waiting for a slow host.
	readsHost := strings.Contains(e.URL, "/v1/plan?") || strings.Contains(e.URL, "/v1/guests/") || strings.Contains(e.URL, "/v1/backups?")
	isFailedRead := readsHost && strings.Contains(e.Text, "responded with a status of 503")

	return isRefusal || isFailedRead || strings.HasSuffix(e.URL, "/readyz")
}

// takesNewKey replaces the person's security key by an empty one. It has the person's PIN and
// is touched whenever it asks.
func (p *person) takesNewKey() {
	p.t.Helper()
	if p.key != "" {
		_, err := chromedp.Call(p.ctx, webauthn.RemoveVirtualAuthenticator,
			webauthn.RemoveVirtualAuthenticatorParams{AuthenticatorID: p.key})
		p.must(err)
	}
	made, err := chromedp.Call(p.ctx, webauthn.AddVirtualAuthenticator,
		webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
			Protocol: webauthn.AuthenticatorProtocolCtap2, Transport: webauthn.AuthenticatorTransportInternal,
			HasResidentKey: true, HasUserVerification: true, IsUserVerified: true, AutomaticPresenceSimulation: true,
		}})
	p.must(err)
	p.key = made.AuthenticatorID
}

// provesNothing has the security key not know the person any more, by PIN or otherwise.
func (p *person) provesNothing() {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, webauthn.SetUserVerified, webauthn.SetUserVerifiedParams{AuthenticatorID: p.key})
	p.must(err)
}

// meets puts something between the page as it is now and the service: the body of a function of
// path, options and real, which is the browser's own fetch.
func (p *person) meets(between string) {
	p.t.Helper()
	get[bool](p, `(() => {
		window.realFetch ??= window.fetch
		window.fetch = async (path, options) => { const real = window.realFetch; `+between+` }
		return true
	})()`)
}

// meetsNothing takes that away.
func (p *person) meetsNothing() { p.meets(`return real(path, options)`) }

// goes follows a link within the page, without a reload.
func (p *person) goes(address string) {
	p.t.Helper()
	get[string](p, `(location.hash = `+quoted(address)+`)`)
}

// open loads a path of the site.
func (p *person) open(path string) {
	p.t.Helper()
	if p.beforeOpen != nil {
		p.beforeOpen()
	}
	p.do("open "+path, chromedp.Navigate("about:blank"), chromedp.Navigate(p.site+path))
}

// sees waits until all texts are to be read on the page, whatever their case and spaces.
func (p *person) sees(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.until(fmt.Sprintf("sees %q", text), `() => read().includes(flat(`+quoted(text)+`))`)
	}
}

// seesNo tells that a text is not on the page as it is now.
func (p *person) seesNo(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if there := get[bool](p, `read().includes(flat(`+quoted(text)+`))`); there {
			p.t.Errorf("%q is on the page:\n%s", text, p.reads())
		}
	}
}

// reads returns all text on the page.
func (p *person) reads() string { return get[string](p, `document.body.innerText`) }

// clicks on the button or link with this text, once it is there and can be hit.
// A late answer of the service can move the button between aim and click. Such a click has no effect, and is repeated.
func (p *person) clicks(text string) {
	p.t.Helper()
	for range 10 {
		p.settles()
		p.clicksOnce(text)
		var missed bool
		p.until("knows whether the click has hit", `() => ({missed: self.missed === true})`, func(got json.RawMessage) error {
			return json.Unmarshal(got, &struct{ Missed *bool }{&missed})
		})
		if !missed {
			return
		}
		p.t.Logf("a click has missed %q", text)
	}
	p.t.Fatalf("every click has missed %q. On the page:\n%s", text, p.reads())
}

func (p *person) clicksOnce(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf("clicks on %q", text), `() => {
		const it = [...document.querySelectorAll('button, a, summary, label, [role=button]')]
			.find(e => flat(e.innerText || e.getAttribute('aria-label') || '').includes(flat(`+quoted(text)+
		`)) && !e.disabled && e.getClientRects().length)
		if (!it) return false
		it.scrollIntoView({block: 'center', behavior: 'instant'})
		const r = it.getClientRects()[0], x = r.x + r.width / 2, y = r.y + r.height / 2
		const top = document.elementFromPoint(x, y)
		if (!top || !(it.contains(top) || top.contains(it))) return false
		dispatchEvent(new PointerEvent('pointermove')) // the mouse comes from elsewhere, so this is no second tap
		self.missed = true
		removeEventListener('click', self.checkAim, true)
		self.checkAim = event => {
			self.missed = event.target !== top && !it.contains(event.target)
			if (self.missed) { event.preventDefault(); event.stopImmediatePropagation() }
		}
		addEventListener('click', self.checkAim, {capture: true, once: true})
		return {x, y}
	}`, func(at json.RawMessage) error {
		var point struct{ X, Y float64 }
		if err := json.Unmarshal(at, &point); err != nil {
			return err
		}
		return chromedp.Do(p.ctx, chromedp.MouseClickXY(point.X, point.Y))
	})
}

func TestClickFollowsButtonThatMoves(t *testing.T) {
	chromium(t)
	t.Parallel()
	// The page swaps its buttons as soon as the person has aimed.
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!doctype html><p id="log">hit:</p>
			<button onclick="log.append(' right')">right</button><button id="other" onclick="log.append(' wrong')">wrong</button>
			<script>document.elementFromPoint = (x, y) => {
				delete document.elementFromPoint
				const top = document.elementFromPoint(x, y)
				log.after(other)
				return top
			}</script>`)
	}))
	t.Cleanup(site.Close)
	p := newPerson(t, site.URL)
	p.open("/")
	p.clicks("right")
	if got := get[string](p, `log.innerText`); got != "hit: right" {
		t.Errorf("got %q, want one click, on the right button", got)
	}
}

// fills in the field whose label begins with this text. In a list it chooses what begins with the value.
func (p *person) fills(label, value string) {
	p.t.Helper()
	p.until(fmt.Sprintf("fills in %q", label), `() => {
		const of = [...document.querySelectorAll('label')].find(l => flat(l.innerText).startsWith(flat(`+quoted(label)+`)))
		const it = of?.control ?? document.querySelector('[aria-label=' + JSON.stringify(`+quoted(label)+`) + ']')
		if (!it || it.disabled || !it.getClientRects().length) return false
		it.focus()
		if (it.tagName === 'SELECT') {
			const option = [...it.options].find(o => flat(o.text).startsWith(flat(`+quoted(value)+`)))
			if (!option) return false
			it.value = option.value
			it.dispatchEvent(new Event('input', {bubbles: true}))
			it.dispatchEvent(new Event('change', {bubbles: true}))
			return 'chosen'
		}
		it.select()
		return 'write'
	}`, func(how json.RawMessage) error {
		if string(how) == `"chosen"` {
			return nil
		}
		_, err := chromedp.Call(p.ctx, input.InsertText, input.InsertTextParams{Text: value})
		return err
	})
}

// helpers are what the scripts of the harness use.
const helpers = `const flat = s => s.replace(/\s+/g, ' ').trim().toLowerCase();
	const read = () => flat(document.body?.innerText ?? '');`

// until waits until a function on the page returns something truthy, and passes that on. It calls
// the function again whenever the page has changed.
func (p *person) until(what, function string, then ...func(json.RawMessage) error) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	script := `new Promise(done => { ` + helpers + `
		const ask = ` + function + `
		const look = () => { const got = ask(); if (got) { watch.disconnect(); clearInterval(beat); done(got) } return got }
		const watch = new MutationObserver(look)
		const beat = setInterval(look, 200) // what a field holds and where things lie are no changes of the document
		if (!look()) watch.observe(document, {subtree: true, childList: true, characterData: true, attributes: true})
	})`
	for {
		got, err := chromedp.Run(ctx, chromedp.Evaluate[[]byte](script, chromedp.EvalAwaitPromise))
		switch {
		case err == nil:
			for _, next := range then {
				p.must(next(got))
			}
			return
		case ctx.Err() != nil:
			p.t.Fatalf("%s: not within %s. On the page:\n%s", what, patience, p.reads())
		case !strings.Contains(err.Error(), "context") && !strings.Contains(err.Error(), "navigat") &&
			!strings.Contains(err.Error(), "collected"):
			p.t.Fatalf("%s: %v", what, err)
		}
		// Another page came while it was asked.
	}
}

// get evaluates an expression on the page, and waits for it if it is a promise.
func get[T any](p *person, expression string) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	got, err := chromedp.Run(ctx, chromedp.Evaluate[T](`(async () => { `+helpers+` return `+expression+` })()`, chromedp.EvalAwaitPromise))
	if err != nil {
		p.t.Fatalf("%.300s: %v", expression, err)
	}
	return got
}

func (p *person) do(what string, steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		p.t.Fatalf("%s: %v", what, err)
	}
}

func (p *person) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// quoted is a text as a script has it.
func quoted(s string) string {
	b, _ := json.Marshal(s)
	return string(b)
}
