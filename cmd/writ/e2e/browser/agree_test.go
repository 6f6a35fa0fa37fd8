//go:build slow || long

package browser

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A reading is what the page makes of a payload.
type reading struct {
	Error string // why it can't be signed; empty if it can
	Act   string // how the headline begins
	Text  string // as the terminal lays it out
	PAE   string // SHA-256 of what is signed
}

// readings has the page read payloads, as orders or as resolutions.
func (p *person) readings(kind string, payloads [][]byte) []reading {
	p.t.Helper()
	all, err := json.Marshal(payloads) // as base64
	p.must(err)
	return get[[]reading](p, `await (async () => {
		const [documents, words, bytes] = await Promise.all(['document', 'words', 'bytes'].map(m => import('/assets/order/' + m + '.js')))
		const list = items => items.map(i => '    - ' + i + '\n').join('')
		const orderText = o => {
			const w = words.orderWords(o)
			return '  ' + w.headline + (w.changes ? '\n\n  Could be lost:\n' : '\n\n  Lost for good:\n') + list(w.losses) +
				(w.changes ? '\n  The call, which ' + o.params.caller + ' sends once it is approved:\n    ' + o.params.call + '\n' + list(w.changes) : '') + (w.instead.length ? '\n  In its place:\n' + list(w.instead) : '') +
				(w.changes && !words.expectationWords(o).length ? '' : '\n  It only runs if the host still shows exactly this:\n') +
				words.expectationWords(o).map(([name, value]) => '    ' + name.padEnd(15) + ' ' + value + '\n').join('') + '\n'
		}
		const claimText = r => { const w = words.claimWords(r); return '  The claim:    ' + w.says + '\n  What follows: ' + w.follows + '\n' }
		return Promise.all(`+string(all)+`.map(async text => {
			const payload = bytes.fromBase64(text)
			try {
				const order = '`+kind+`' === 'order'
				const said = (order ? documents.readOrder : documents.readResolution)(payload)
				const pae = documents.toSign(order ? documents.orders : documents.resolutions, payload)
				return { Text: order ? orderText(said) : claimText(said), Act: order ? words.orderWords(said).act : '', PAE: bytes.hex(await bytes.sha256(pae)) }
			} catch (err) {
				if (!err.field) throw err
				return { Error: err.message }
			}
		}))
	})()`)
}

// The page and the program are two readers of one document: whatever they make of it must agree.
func TestThePageReadsAsTheProgramDoes(t *testing.T) {
	p := newPerson(t, startFiles(t))
	p.open("/")
	defer func() { p.t = t }()
	for name, agree := range map[string]func(*person){
		"orders": tellTheSameOrder, "resolutions": tellTheSameClaim, "what is taken": takeTheSameDocuments, "digests": makeTheSameDigest,
		"characters": refuseTheSameCharacters, "batches": signTheSameList, "folded calls": showTheCallInABatch,
	} {
		t.Run(name, func(t *testing.T) {
			p.t = t
			agree(p)
		})
	}
}

func paeSum(t *testing.T, envelope []byte) string {
	t.Helper()
	pae, err := signedop.PAEOf(envelope)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(pae)
	return hex.EncodeToString(sum[:])
}

// readable returns orders of every class, and those for guests in the recycle bin.
func readable() []signedop.Document {
	all := writtest.Orders()
	for _, d := range all {
		if d.Class == op.GuestDestroy {
			d.SetAside, d.After = "1f2e3d4c5b6a79880716253443526170", "c1d2e3f40516273849a5b6c7d8e9f001"
			d.SignedAt = d.NotBefore.Add(-time.Hour)
			all = append(all, d)
			if d.AtOnce = true; d.Target.Guest.Type == op.LXC {
				d.Expect.Digest, d.Expect.WritID = "", ""
			}
			all = append(all, d)
		}
	}
	return all
}

// What a signer reads on the page of an order of any class is what the terminal shows, and the
// bytes that are signed are the same.
func tellTheSameOrder(p *person) {
	t := p.t
	var payloads [][]byte
	orders := readable()
	for _, d := range orders {
		payload, err := d.Encode()
		if err != nil {
			t.Fatal(err)
		}
		payloads = append(payloads, payload)
	}
	for i, got := range p.readings("order", payloads) {
		d, name := orders[i], fmt.Sprintf("%s on %s", orders[i].Class, orders[i].Target)
		var text bytes.Buffer
		writfile.Describe(&text, d, d.NotBefore)
		want, _, _ := strings.Cut(text.String(), "  Reason  ")
		if got.Error != "" || got.Text != want {
			t.Errorf("%s: got %s\n%s\nwant\n%s", name, got.Error, got.Text, want)
		}
		if got.Act == "" || !strings.HasPrefix(strings.TrimSpace(want), got.Act) {
			t.Errorf("%s: the headline begins with %q", name, got.Act)
		}
		envelope, err := signedop.Assemble(payloads[i])
		if err != nil {
			t.Fatal(err)
		}
		if want := paeSum(t, envelope); got.PAE != want {
			t.Errorf("%s: the page would sign %s, the terminal %s", name, got.PAE, want)
		}
	}
}

// The headline and losses of a host-call don't say what it sets, so a batch must not fold that away.
func showTheCallInABatch(p *person) {
	orders := readable()
	payload, err := orders[slices.IndexFunc(orders, func(d signedop.Document) bool {
		return d.Params.Call == "PUT /cluster/backup/nightly"
	})].Encode()
	p.must(err)
	shown := get[string](p, `await (async () => {
		const [documents, frame, bytes] = await Promise.all(['document', 'frame', 'bytes'].map(m => import('/assets/order/' + m + '.js')))
		const signed = documents.readOrder(bytes.fromBase64('`+base64.StdEncoding.EncodeToString(payload)+`'))
		const order = frame.orderFrame({ signed, sha256: '0'.repeat(64) }, { withDetails: true })
		order.querySelector(':scope > details').remove()
		return order.textContent
	})()`)
	if want := `"keep-last=7" becomes "keep-last=1"`; !strings.Contains(shown, want) {
		p.t.Errorf("got %q outside the fold, want %s", shown, want)
	}
}

// The claims of resolutions, too.
func tellTheSameClaim(p *person) {
	t := p.t
	at := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	var payloads [][]byte
	var wants []string
	for _, claim := range []struct {
		verdict signedop.Verdict
		effect  op.Effect
	}{
		{signedop.VerdictSucceeded, op.EffectDone},
		{signedop.VerdictFailed, op.EffectNone},
		{signedop.VerdictFailed, op.EffectPartial},
		{signedop.VerdictFailed, op.EffectUnknown},
	} {
		r := signedop.Resolution{
			Version: 1, Nonce: "00112233445566778899aabbccddeeff", Audience: "lab/3f9c2ab41d6e4a70",
			Attempt: 1, Revision: 2, Verdict: claim.verdict, Effect: claim.effect,
			Role: "resolver", RequestedBy: "alice", NotBefore: at, ExpiresAt: at.Add(time.Hour), Reason: "the node burned down",
		}
		payload, err := r.Encode()
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		writfile.DescribeResolution(&text, r, at)
		payloads, wants = append(payloads, payload), append(wants, text.String())
	}
	for i, got := range p.readings("resolution", payloads) {
		if got.Error != "" || !strings.Contains(wants[i], got.Text) {
			t.Errorf("got %s\n%s\nwant\n%s", got.Error, got.Text, wants[i])
		}
		if want := paeSum(t, envelopeOf(signedop.ResolutionPayloadType, payloads[i])); got.PAE != want {
			t.Errorf("the page would sign %s, the terminal %s", got.PAE, want)
		}
	}
}

// envelopeOf puts any bytes into an envelope.
func envelopeOf(kind string, payload []byte) []byte {
	return fmt.Appendf(nil, `{"payload":%q,"payloadType":%q,"signatures":[]}`, base64.StdEncoding.EncodeToString(payload), kind)
}

// The page offers a signature on exactly those bytes that the service would take: of whatever
// could be read in two ways, or show as something else, neither takes any.
func takeTheSameDocuments(p *person) {
	t := p.t
	for kind, parse := range map[string]func([]byte) error{
		"order": func(b []byte) error { _, err := signedop.Parse(envelopeOf(signedop.PayloadType, b)); return err },
		"resolution": func(b []byte) error {
			_, err := signedop.ParseResolution(envelopeOf(signedop.ResolutionPayloadType, b))
			return err
		},
	} {
		payloads := oddPayloads(t, kind)
		taken := 0
		for some := range slices.Chunk(payloads, 1000) {
			for i, got := range p.readings(kind, some) {
				err := parse(some[i])
				if err == nil {
					taken++
				}
				if (err == nil) != (got.Error == "") {
					t.Errorf("%s: the service says %v, the page %q of\n%.900q", kind, err, got.Error, some[i])
				}
			}
		}
		if t.Logf("%d of %d odd documents can be signed", taken, len(payloads)); taken < 5 || taken > len(payloads)*9/10 {
			t.Errorf("%s: this proves little", kind)
		}
	}
}

// oddPayloads are the documents of the test vectors, and what comes of orders of every class when
// one value in them is another one, a member more or less is there, or one byte differs.
func oddPayloads(t *testing.T, kind string) [][]byte {
	t.Helper()
	file := map[string]string{"order": "vectors.json", "resolution": "resolution-vectors.json"}[kind]
	text, err := os.ReadFile("../../../../domain/signedop/testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	var vectors []struct{ Envelope []byte }
	if err := json.Unmarshal(text, &vectors); err != nil {
		t.Fatal(err)
	}
	var all, whole [][]byte
	for _, v := range vectors {
		var envelope struct{ Payload []byte }
		if json.Unmarshal(v.Envelope, &envelope) == nil && len(envelope.Payload) > 0 {
			all = append(all, envelope.Payload)
		}
	}
	if kind == "order" {
		for _, d := range readable() {
			payload, err := d.Encode()
			if err != nil {
				t.Fatal(err)
			}
			whole = append(whole, payload)
		}
	} else {
		whole = all[:1]
	}
	for i, payload := range whole {
		all = append(all, changedValues(t, payload)...)
		if i == 0 {
			all = append(all, changedBytes(payload)...)
		}
	}
	slices.SortFunc(all, bytes.Compare)
	all = slices.CompactFunc(all, bytes.Equal)
	if !slowtest.LongWanted() {
		r := rand.New(rand.NewPCG(1, 2)) // always the same share
		all = slices.DeleteFunc(all, func([]byte) bool { return r.IntN(len(all)) >= 3000 })
	}
	return all
}

// changedValues puts odd values in the place of each value of a document, in canonical form.
func changedValues(t *testing.T, payload []byte) [][]byte {
	t.Helper()
	odd := []string{
		`null`, `true`, `false`, `""`, `"x"`, `"a b"`, `" a"`, `"ä"`, `"\u202ea"`, `"a\u0007"`,
		`"\ud800"`, `"\ud83d\ude00"`, `"\ufb01"`, `"a\u00a0"`, `"<b>x</b>"`, `"current"`,
		`0`, `-1`, `1`, `105`, `1.5`, `9007199254740991`, `9007199254740992`, `9007199254740993`,
		`1e21`, `[]`, `[1]`, `["a"]`, `["b","a"]`, `["a","a"]`, `{}`, `{"a":1}`,
		`"stopped"`, `"none"`, `"done"`, `"failed"`, `"lxc"`, `"qemu"`, `"zfs"`, `"2026-11-23T24:00:00Z"`,
		`"2026-02-30T09:00:00Z"`, `"0001-01-01T00:00:00Z"`, `"2026-11-23T09:00:00.5Z"`, `"2026-11-23T09:30:00Z"`,
		`"guest-start"`, `"storage-wipe"`, `"volume-delete"`, `"lab/3f9c2ab41d6e4a70"`,
		`"local:a/../b"`, `"local:a"`, `"/dev/sda"`, `"BC:24:11:00:00:01"`, `["BC:24:11:00:00:01"]`,
		`"00112233445566778899aabbccddeeff"`, `"5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42"`, `"5C6F2D3E-6b1a-4f5e-9d57-1f0c8d9a7b42"`,
	}
	var whole any
	if err := json.Unmarshal(payload, &whole); err != nil {
		t.Fatal(err)
	}
	var all [][]byte
	keep := func() {
		text, err := json.Marshal(whole)
		if err != nil {
			t.Fatal(err)
		}
		v := jsontext.Value(text)
		if v.Canonicalize() == nil {
			all = append(all, v)
		} else {
			all = append(all, text)
		}
	}
	var walk func(at any)
	walk = func(at any) {
		members, ok := at.(map[string]any)
		if !ok {
			return
		}
		for name, value := range members {
			delete(members, name)
			keep()
			for _, o := range odd {
				members[name] = json.RawMessage(o)
				keep()
			}
			members[name] = value
			walk(value)
		}
		for _, more := range []string{
			"more", "name", "disk", "ctime", "plan", "status", "digest", "purge", "force", "timeout",
			"macs", "volume", "set_aside", "at_once", "after", "signed_at", "__proto__",
		} {
			if _, there := members[more]; !there {
				for _, o := range []string{
					`true`, `false`, `"x"`, `60`, `[]`, `"running"`, `"/dev/sda"`,
					`"0123456789012345678901234567890123456789"`, `"ffeeddccbbaa99887766554433221100"`,
				} {
					members[more] = json.RawMessage(o)
					keep()
				}
				delete(members, more)
			}
		}
	}
	walk(whole)
	return all
}

// changedBytes changes, adds and leaves out single bytes.
func changedBytes(payload []byte) [][]byte {
	var all [][]byte
	for i := range payload {
		for _, b := range []byte{payload[i] ^ 1, payload[i] ^ 32, '\\', '0', 0xff} {
			changed := bytes.Clone(payload)
			changed[i] = b
			all = append(all, changed)
		}
		all = append(all, slices.Delete(bytes.Clone(payload), i, i+1),
			slices.Insert(bytes.Clone(payload), i, ' '), slices.Insert(bytes.Clone(payload), i, '0'))
	}
	return append(all, append([]byte("\ufeff"), payload...), append(bytes.Clone(payload), '\n'), []byte(strings.Repeat("[", 30_000)))
}

// The digest that the page makes of a list of losses is that of the service, whatever the
// things are called.
func makeTheSameDigest(p *person) {
	t := p.t
	size := func(n int64) *int64 { return &n }
	names := []string{
		"local-lvm:vm-105-disk-0", "a \"quoted\" \\ name", "<b>&amp;</b>", "tab\tand\nline",
		"\x01\x1f\x7f", "ä ﬁ 😀", "\u2028\u2029", "\u202ereversed", "", "z\x00",
	}
	var orders []map[string]any
	var wants []string
	for i, d := range writtest.Orders() {
		p := op.Plan{Class: d.Class, Target: d.Target}
		for j, name := range names {
			p.TakesAway = append(p.TakesAway, op.PlanItem{
				Kind: op.PlanKinds()[(i+j)%len(op.PlanKinds())], Name: name,
				Size: size(int64(j) << 40), Time: int64(j) * 1_000_000_000, Note: "scsi0",
			})
		}
		p.TakesAway = append(p.TakesAway, p.TakesAway[1], op.PlanItem{Kind: op.PlanVolume, Name: names[5]},
			op.PlanItem{Kind: op.PlanVolume, Name: names[6]})
		digest, err := p.Digest()
		if err != nil {
			t.Fatal(err)
		}
		wants = append(wants, digest.String())
		orders = append(orders, map[string]any{"order": d, "items": ops.PlanOf(p).TakesAway})
	}
	all, err := json.Marshal(orders)
	p.must(err)
	got := get[[]string](p,
		`await import('/assets/order/plan.js').then(plan => Promise.all(`+string(all)+
			`.map(({order, items}) => plan.planDigest(order, plan.lostItems(items)))))`)
	if !slices.Equal(got, wants) {
		t.Errorf("got  %q\nwant %q", got, wants)
	}
}

// The page writes the list that one signature approves like the program, in any order of the documents.
func signTheSameList(p *person) {
	t := p.t
	var payloads, writs [][]byte
	for i, d := range writtest.Orders() {
		payload, err := d.Encode()
		p.must(err)
		writ, err := signedop.Assemble(payload)
		p.must(err)
		payloads, writs = append(payloads, payload), append(writs, writ)
		if i%3 != 0 {
			continue
		}
		batch, err := signedop.BatchOf(writs...)
		p.must(err)
		pae, err := batch.PAE()
		p.must(err)
		all, err := json.Marshal(payloads)
		p.must(err)
		got := get[string](p, `await (async () => {
			const [documents, bytes] = await Promise.all(['document', 'bytes'].map(m => import('/assets/order/' + m + '.js')))
			return bytes.base64(documents.toSign(documents.batches, await documents.batchOf(`+string(all)+`.map(bytes.fromBase64))))
		})()`)
		if got != base64.StdEncoding.EncodeToString(pae) {
			t.Errorf("of %d documents: the page would sign %.300s, the terminal %.300q", len(payloads), got, pae)
		}
	}
}
