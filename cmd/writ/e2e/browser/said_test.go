//go:build slow || long

package browser

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// The browser's dialog never shows the order, so the page says all of it. The frame holds everything that
// is signed, and nothing else.
func (w *four) theFrameIsWhatIsSigned(t *testing.T) {
	_, err := w.Sim.AddBackup(107, "local")
	w.must(err)
	w.Sim.AddSnapshot(107, "before", "")
	address := w.alice.asks("guest-destroy", 107, time.Hour)
	w.bob.open("/" + address)
	w.bob.sees("Approve: destroy web-107", "Not part of what you sign")
	w.frameIsSigned(w.bob, address)
}

// frameIsSigned checks that the frame on a request's page shows all that is signed, and nothing else.
func (s *site) frameIsSigned(p *person, address string) {
	t := s.T
	t.Helper()
	h, err := request.Load(t.Context(), s.Service.Store, op.Nonce(strings.TrimPrefix(address, "#/request/")))
	s.must(err)
	var signed map[string]any
	s.must(json.Unmarshal(h.Made.Document, &signed))
	// It must be the version that the page knows, and is not shown. The page calls the class and the kind of guest by their plain names.
	for _, unseen := range []string{"version", "class"} {
		delete(signed, unseen)
	}
	delete(signed["target"].(map[string]any)["guest"].(map[string]any), "type")
	values := valuesOf(signed)
	sum := sha256.Sum256(h.Made.Document)
	values = append(values, hex.EncodeToString(sum[:]))
	for _, i := range h.Made.Plan.TakesAway { // what expect.plan is the digest of
		if h.Order.Expect.Plan == "" {
			break
		}
		values = append(values, i.Name)
		if i.Size != nil {
			values = append(values, fmt.Sprintf("%d GiB", *i.Size>>30))
		}
		if i.Time != 0 {
			values = append(values, utcText(time.Unix(i.Time, 0)))
		}
	}

	text := p.readsFrames()
	for _, v := range values {
		if !strings.Contains(text, v) {
			t.Errorf("%q is signed, and not in the frame:\n%s", v, text)
		}
	}
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	for _, shown := range get[[]string](p, `[...document.querySelectorAll('.order dd, .order q')].map(d => d.innerText)`) {
		rest := strings.Join(strings.Fields(shown), " ")
		for _, v := range values {
			rest = strings.ReplaceAll(rest, v, "")
		}
		if strings.ContainsFunc(rest, unicode.IsLetter) || strings.ContainsFunc(rest, unicode.IsDigit) {
			t.Errorf("%q is in the frame, and %q of it isn't signed", shown, rest)
		}
	}
}

// readsFrames opens all folds, and returns the text of the frames.
func (p *person) readsFrames() string {
	p.t.Helper()
	return strings.Join(strings.Fields(get[string](p, `(() => {
		for (const fold of document.querySelectorAll('main details')) fold.open = true
		return [...document.querySelectorAll('.order')].map(o => o.innerText).join(' ')
	})()`)), " ")
}

// valuesOf returns all values of a document as the page shows them.
func valuesOf(of any) []string {
	switch v := of.(type) {
	case map[string]any:
		var all []string
		for name, member := range v {
			if at, ok := member.(float64); ok && name == "ctime" {
				member = time.Unix(int64(at), 0).UTC().Format(time.RFC3339)
			}
			if at, ok := member.(float64); ok && name == "rtime" {
				member = fmt.Sprintf("%s (rtime %d)", utcText(time.UnixMilli(int64(at))), int64(at))
			}
			all = append(all, valuesOf(member)...)
		}
		return all
	case []any:
		var all []string
		for _, item := range v {
			all = append(all, valuesOf(item)...)
		}
		return all
	case string:
		if at, err := time.Parse(time.RFC3339, v); err == nil {
			return []string{utcText(at)}
		}
		return []string{v}
	}
	return []string{fmt.Sprint(of)}
}

func utcText(at time.Time) string { return at.UTC().Format("2 January 2006, 15:04:05 UTC") }

// On a phone people see at once what would happen, what speaks against it, what is lost and the button.
func (w *four) theDecisionComesFirst(t *testing.T) {
	w.addGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 110, Name: "old-shop", Disks: []string{"local-lvm:4", "local-lvm:200"}, MACs: []string{""}, Running: true,
	})
	w.addGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 111, Name: "new-shop", Disks: []string{"local-lvm:4"},
		MACs: []string{""}, Config: map[string]string{"scsi7": "local-lvm:vm-110-disk-1,size=200G"},
	})
	address := w.alice.asks("guest-destroy", 110, time.Hour)
	w.bob.isOnAPhone()
	w.bob.open("/" + address)
	w.bob.sees("Destroy old-shop?", "old-shop is still running",
		"old-shop has disks that other guests use", "There is no backup", "Approve: destroy old-shop")
	w.bob.seesAtOnce("h1, .note h2, .order .lost, .things li")
	w.bob.looks("warned")

	// The page checks again automatically.
	w.Sim.PowerGuest(110, false)
	w.Sim.EditGuest(111, map[string]string{"scsi7": ""})
	w.alice.asksWhy(111, "OPS-131: the old shop is gone") // each change of the record has the page look again
	w.bob.until("sees no obstacle", `() => !read().includes('still running') && !read().includes('other guests use')`)
}

// seesAtOnce tells that these elements and the button are on the first screen of a phone.
func (p *person) seesAtOnce(selector string) {
	p.t.Helper()
	p.settles()
	if below := get[[]string](p, `(() => {
		const end = document.querySelector('.decide').getBoundingClientRect().top
		const parts = [...document.querySelectorAll(`+quoted(selector)+`), document.querySelector('.decide button')]
		return parts.filter(e => e.getBoundingClientRect().bottom > (e.closest('.decide') ? innerHeight : end)).map(e => e.innerText)
	})()`); len(below) > 0 {
		p.t.Errorf("not on the first screen of a phone: %q", below)
	}
}

// The device shows the account with each signature. Its name is the only warning there.
func TestTheAccountOfAPasskeyWarns(t *testing.T) {
	p := newPerson(t, startFiles(t))
	p.open("/")
	got := get[string](p, `await (async () => {
		const real = navigator.credentials.create.bind(navigator.credentials)
		let shown
		navigator.credentials.create = asked => { shown = asked.publicKey; return real(asked) }
		await import('/assets/passkey.js').then(m => m.makePasskey('bob'))
		return [shown.rp.id, shown.user.name, shown.user.displayName, shown.authenticatorSelection.userVerification].join()
	})()`)
	if want := "localhost,bob: approves what destroys,bob: approves what destroys,required"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A character that may not stand in an order is one to the page and to the program.
func refuseTheSameCharacters(p *person) {
	refused := get[[]rune](p, `await import('/assets/order/text.js').then(({isText}) =>
		Array.from({length: 0x20000}, (_, c) => c).concat([0x2fffe, 0xdffff, 0xe0000, 0xe0041, 0xf0000, 0x10ffff]).filter(c => !isText('a' + String.fromCodePoint(c) + 'b')))`)
	byPage := make(map[rune]bool, len(refused))
	for _, r := range refused {
		byPage[r] = true
	}
	order := writtest.Order()
	check := func(r rune) {
		order.Reason = "a" + string(r) + "b"
		if _, err := order.Encode(); (err != nil) != byPage[r] {
			p.t.Errorf("%U: the program says %v, the page refuses it: %t", r, err, byPage[r])
		}
	}
	for r := range rune(0x20000) {
		check(r)
	}
	for _, r := range []rune{0x2fffe, 0xdffff, 0xe0000, 0xe0041, 0xf0000, 0x10ffff} {
		check(r)
	}
}
