//go:build slow || long

package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// people are those of a policy, of the lines that the page has made for each.
func people(enrolled ...string) string {
	all := "version: 1\npeople:\n"
	return all + strings.Join(enrolled, "")
}

// enrols makes a passkey on the page, and returns the line for the policy.
func (p *person) enrols() string {
	p.t.Helper()
	p.open("/#/enrol")
	p.clicks("Make a passkey")
	p.sees("Read this number")
	return "  " + get[string](p, `document.querySelector('#line').textContent`) + "\n"
}

// What people do on the page, on one site: each has a browser and a passkey of their own, and bob and
// carol sign together.
func TestPeopleOnThePage(t *testing.T) {
	s := startSite(t, emptyPolicy, "alice", "bob", "carol", "dave")
	w := &four{site: s, alice: s.signsIn("alice"), bob: s.signsIn("bob"), carol: s.signsIn("carol"), dave: s.signsIn("dave")}
	for vmid := 105; vmid < 110; vmid++ {
		s.addVM(vmid, fmt.Sprintf("web-%d", vmid))
	}
	s.addGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 160, Name: "old-shop", Disks: []string{"local-lvm:4"}, MACs: []string{""}, Running: true,
	})
	keys := []string{w.alice.enrols(), w.bob.enrols(), w.carol.enrols()}
	s.enforce(people(keys...) + twoSign)
	s.part("the frame is what is signed", w.theFrameIsWhatIsSigned)
	s.part("the decision comes first", w.theDecisionComesFirst)
	lost := w.oneIsLost()
	s.part("two approve", w.twoApprove)
	s.part("an agent asks", w.anAgentAsks)
	s.part("several are approved together", w.severalAtOnce)
	s.part("one of several is withdrawn", w.oneOfSeveralIsWithdrawn)
	s.part("a running guest is shut down first", w.shutDownFirst)
	s.part("an answer is lost", w.anAnswerIsLost)
	s.part("it is withdrawn", w.itIsWithdrawn)
	s.part("another order is shown", w.anotherOrderIsShown)
	s.part("two settle", func(*testing.T) { w.twoSettle(lost) })
	keys[2] = strings.ReplaceAll(keys[2], s.url, "http://localhost:1")
	s.enforce(people(append(keys, "  dave:\n    keys: [{key: "+offWebKey+", format: ssh}]\n")...) + someMayNot)
	s.part("no signature is offered that would not count", w.noneIsOffered)
}

// four people at one site.
type four struct {
	*site

	alice, bob, carol, dave *person
}

// twoSign is the policy by which two people together destroy guests, and settle ops.
const twoSign = `roles:
  operator:
    holders: [bob, carol]
    quorum: 2
    max_lifetime: 24h
    fido: {touch: true, pin: true}
    allow: [{classes: [guest-destroy, guest-shutdown], on: {vmids: [100-199]}}]
  resolver:
    holders: [bob, carol]
    quorum: 2
    requester_counts: true
    max_lifetime: 1h
    resolve: true
`

// A guest is destroyed the way people do it: one asks, two approve on their own devices.
func (w *four) twoApprove(t *testing.T) {
	alice, bob, carol := w.alice, w.bob, w.carol
	alice.open("/#/ask")
	alice.fills("Guest", "long-ago")
	alice.fills("Reason", "OPS-123: retire <b>web-3</b>")
	alice.sees("What this would do", "4 GiB", "None")
	alice.looks("asks")
	alice.fills("Guest", "nonsense")
	alice.clicks("Send the request")
	alice.sees("No guest is called nonsense")
	alice.fills("Guest", "long-ago")
	alice.clicks("Send the request")
	alice.sees("Destroy long-ago?", "You requested this, so others must approve it", "retire <b>web-3</b>")
	address := get[string](alice, `location.hash`)

	bob.open("/" + address)
	bob.sees("Destroy long-ago?", "alice requested it", "There is no backup",
		"Lost for good", "1 disk with 4 GiB", "Switched off")
	bob.clicks("Show details")
	bob.sees("local-lvm:vm-199-disk-0", "writ requests show")
	bob.looks("request")
	bob.clicks("Approve: destroy")
	bob.sees("Your approval is on record", "You have approved. It needs carol")

	carol.open("/" + address)
	carol.sees("bob, today at", "with a passkey", "1 approval missing: you")
	carol.clicks("Approve: destroy")
	carol.sees("long-ago was destroyed", "Approved by bob and carol", "Still the same machine")
	carol.looks("followed")
	if w.hasGuest(199) {
		t.Error("the guest is still there")
	}
	w.checksWithOpenSSH(op.Nonce(strings.TrimPrefix(address, "#/request/")), 2)
}

// One touch approves requests that are alike, and exactly these.
func (w *four) severalAtOnce(t *testing.T) {
	var asked []op.Nonce
	for i := range 3 {
		w.addVM(150+i, fmt.Sprintf("ci-runner-%d", i))
		asked = append(asked, op.Nonce(strings.TrimPrefix(w.alice.asksWhy(150+i, "Their branches are merged"), "#/request/")))
	}
	for i, p := range []*person{w.bob, w.carol} {
		p.open("/#/")
		if i == 1 {
			p.meets(`const answer = await real(path, options)
				if (path !== '/v1/requests/` + string(asked[2]) + `' || !answer.ok) return answer
				const request = await answer.json()
				request.plan.unknown.push({kind: 'backups', what: 'backups of guest 152', why: 'the storage is disabled'})
				request.plan.unknown.push({kind: 'refused-guests', what: 'whether its disks are used by lxc/471', why: 'the host refuses to show the configuration'})
				request.last_backup = {title: 'shop may be left without a backup', text: 'None remains.'}
				return new Response(JSON.stringify(request))`)
		}
		p.clicks("Destroy 3 guests")
		if i == 1 {
			p.sees("Of ci-runner-0 and ci-runner-1.", "There may be no backup", "Of ci-runner-2.")
			p.sees("Not seen: whether its disks are used by lxc/471", "shop may be left without a backup. None remains.")
		}
		p.sees("Approve three requests together?", "ci-runner-0", "ci-runner-1", "ci-runner-2",
			"Show details", "Their branches are merged", "There is no backup")
		if i == 0 {
			p.looks("together")
		}
		p.clicks("Approve all 3")
		p.sees("Nothing is left to approve here", "Your approval is on record")
	}
	w.carol.goes("#/")
	w.carol.sees("ci-runner-0 was destroyed", "ci-runner-1 was destroyed", "ci-runner-2 was destroyed") // requests look at all guests
	for _, n := range asked {
		h, err := request.Load(t.Context(), w.Service.Store, n)
		w.must(err)
		if len(h.Approvals) != 2 || string(h.Approvals[0].Batch) == "" || h.Approvals[0].Person != "bob" {
			t.Errorf("request %s: got approvals %+v", n.Short(), h.Approvals)
			continue
		}
		batch, err := signedop.ParseBatch(h.Approvals[0].Batch)
		w.must(err)
		if len(batch.Documents) != 3 || !batch.Lists(h.Made.DocumentSHA256) {
			t.Errorf("request %s: got the list %v", n.Short(), batch.Documents)
		}
		pae, err := batch.PAE()
		w.must(err)
		opensshAccepts(t, "bob", w.keyOf(h.Approvals[0].Key), signedop.BatchSSHNamespace, pae, h.Approvals[0].Signature)
	}
}

// The others can still be signed, whether or not the page knows it by then.
func (w *four) oneOfSeveralIsWithdrawn(t *testing.T) {
	var asked []string
	for i := range 4 {
		w.addVM(170+i, fmt.Sprintf("batch-%d", i))
		asked = append(asked, strings.TrimPrefix(w.alice.asksWhy(170+i, "They are old"), "#/request/"))
	}
	withdraw := func(nonce string) {
		get[int](w.alice, `await fetch('/v1/requests/`+nonce+
			`/withdraw', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"reason": "still needed"}'}).then(a => a.status)`)
	}
	w.bob.open("/#/together/" + strings.Join(asked, ","))
	w.bob.sees("Approve four requests together?")
	withdraw(asked[0])
	w.bob.sees("Approve three requests together?")
	w.bob.sees("Destroy batch-0: the request was declined")
	w.bob.meets(`return path.startsWith('/v1/requests?') ? new Promise(() => {}) : real(path, options)`)
	withdraw(asked[1])
	w.bob.clicks("Approve all 3")
	w.bob.sees("Approve two requests together?", "has ended: still needed")
	w.bob.sees("Destroy batch-1: the request was declined")
	w.bob.clicks("Approve all 2")
	w.bob.sees("Nothing is left to approve here", "Your approval is on record")
	for i, n := range asked {
		h, err := request.Load(t.Context(), w.Service.Store, op.Nonce(n))
		w.must(err)
		if len(h.Approvals) != i/2 {
			t.Errorf("request %d: got approvals %+v", i, h.Approvals)
		}
	}
}

// A running guest takes one decision, although it takes two operations.
func (w *four) shutDownFirst(t *testing.T) {
	w.alice.open("/#/ask/qemu/160")
	w.alice.fills("Reason", "OPS-130")
	w.alice.sees("In the way")
	w.alice.clicks("Shut it down first")
	w.alice.clicks("Force the guest to stop if it does not shut down in time")
	w.alice.until("sees no obstacle", `() => !read().includes('in the way')`)
	w.alice.looks("running")
	w.alice.clicks("Send the request")
	w.alice.sees("Destroy old-shop?", "This comes first", "(force_stop)")
	address := get[string](w.alice, `location.hash`)

	w.bob.open("/#/together/" + get[string](w.alice, `fetch('/v1/requests/' + location.hash.split('/')[2]).then(a => a.json()).then(r => r.after)`))
	w.bob.sees("This shutdown prepares another request: Destroy old-shop")

	// As before the second request is recorded.
	w.bob.open("/")
	w.bob.meets(`
		const answer = await real(path, options)
		if (!path.startsWith('/v1/requests')) return answer
		const body = await answer.json()
		if (body.class === 'guest-shutdown') return new Response('{"status": 404}', {status: 404})
		return new Response(JSON.stringify(body), {headers: {'Content-Type': 'application/json'}})`)
	for _, page := range []string{address, strings.Replace(address, "request", "together", 1)} {
		w.bob.goes(page)
		w.bob.sees("Destroy virtual machine 160", "The guest’s shutdown isn’t requested yet.")
		w.bob.seesNo("Approve it", "Approve all")
	}
	w.bob.meetsNothing()

	for _, p := range []*person{w.bob, w.carol} {
		p.open("/" + address)
		p.clicks("Approve it with the shutdown")
		p.sees("Approve two requests together?", "Destroy virtual machine 160", "Shut down virtual machine 160")
		p.clicks("Approve all 2")
		p.sees("Nothing is left to approve here")
	}
	w.carol.open("/" + address)
	w.carol.sees("old-shop was destroyed")
}

// checksWithOpenSSH has stock OpenSSH check every signature on a request.
func (s *site) checksWithOpenSSH(n op.Nonce, want int) {
	s.T.Helper()
	h, err := request.Load(s.T.Context(), s.Service.Store, n)
	s.must(err)
	writ, err := h.Envelope()
	s.must(err)
	pae, err := signedop.PAEOf(writ)
	s.must(err)
	if len(h.Approvals) != want {
		s.T.Errorf("%d signatures are on record, want %d", len(h.Approvals), want)
	}
	for _, a := range h.Approvals {
		opensshAccepts(s.T, a.Person, s.keyOf(a.Key), signedop.SSHNamespace, pae, a.Signature)
	}
}

// asks requests an operation on a virtual machine through the page, and returns the request's address.
func (p *person) asks(class string, vmid int, validFor time.Duration) string {
	p.t.Helper()
	return p.asksFor(class, "qemu", vmid, validFor)
}

func (p *person) asksFor(class, kind string, vmid int, validFor time.Duration) string {
	p.t.Helper()
	made := get[struct{ Nonce, Detail string }](p,
		fmt.Sprintf(`await fetch('/v1/requests', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({
		intent: {class: %q, target: {guest: {type: %q, vmid: %d}}}, reason: 'a test', valid_for: %q,
	})}).then(a => a.json())`, class, kind, vmid, validFor))
	if made.Nonce == "" {
		p.t.Fatalf("%s of %d can't be asked for: %s", class, vmid, made.Detail)
	}
	return "#/request/" + made.Nonce
}

// forces signs and submits a request that the page doesn't let this person sign. It returns the
// service's refusal.
func (p *person) forces(address string) string {
	p.t.Helper()
	return get[struct{ Reason string }](p, `await (async () => {
		const [documents, signing, bytes] = await Promise.all(['document', 'signing', 'bytes'].map(m => import('/assets/order/' + m + '.js')))
		const path = '/v1/requests/' + `+quoted(strings.TrimPrefix(address, "#/request/"))+`
		const [request, policy, session] = await Promise.all([path, '/v1/policy', '/v1/session'].map(p => fetch(p).then(a => a.json())))
		const mine = policy.keys.filter(k => k.person === session.person && k.format === 'webauthn')
		const signature = await signing.sign(documents.orders, bytes.fromBase64(request.document), mine)
		return fetch(path + '/signatures', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify(signature)}).then(a => a.json())
	})()`).Reason
}

// approves signs a request to destroy a guest, and waits until the signature is on record.
func (p *person) approves(address string) {
	p.t.Helper()
	p.open("/" + address)
	p.clicks("Approve: destroy")
	p.until("has signed", `() => /you (and \w+ )?have approved|approved by \w/.test(read())`)
}

// After an answer that was lost the page looks how the request stands, and hands in the same
// signature again if it has to. A second tap does nothing.
func (w *four) anAnswerIsLost(t *testing.T) {
	bob, carol := w.bob, w.carol
	address := w.alice.asks("guest-destroy", 106, time.Hour)

	bob.open("/" + address)
	bob.sees("Approve: destroy")
	bob.meets(`
		const answer = await real(path, options)
		if (options.method === 'POST') throw new TypeError('the answer is lost')
		return answer`)
	bob.clicks("Approve: destroy")
	bob.sees("Your approval is on record")

	carol.open("/" + address)
	carol.sees("Approve: destroy")
	carol.meets(`
		if (options.method === 'POST') throw new TypeError('the request is lost')
		return real(path, options)`)
	carol.clicks("Approve: destroy")
	carol.sees("It is not on record yet")
	carol.meets(`
		if (options.method === 'POST') window.posts = (window.posts ?? 0) + 1
		return real(path, options)`)
	get[bool](carol, `(() => {
		const button = [...document.querySelectorAll('button')].find(b => b.innerText === 'Send the approval again')
		button.click(), button.click()
		return true
	})()`)
	carol.sees("was destroyed")
	if n := get[int](carol, `window.posts`); n != 1 {
		t.Errorf("two taps submitted %d signatures", n)
	}
	w.checksWithOpenSSH(op.Nonce(strings.TrimPrefix(address, "#/request/")), 2)
}

// Approvers see that an agent wrote the reason.
func (w *four) anAgentAsks(t *testing.T) {
	nonce := w.agentAsks(107, "it is unused")
	w.dave.open("/")
	w.dave.sees("AI agent claude, for alice", "it is unused")
	w.dave.open("/#/request/" + nonce)
	w.dave.sees("AI agent claude, for alice, requested it", "it is unused")
	w.agentSends("/v1/requests/"+nonce+"/withdraw", `{"reason":"it is still in use"}`)
}

// A request can wait for its day after people have signed. Once the requester withdraws it, nothing happens.
func (w *four) itIsWithdrawn(t *testing.T) {
	alice, bob := w.alice, w.bob
	alice.open("/#/ask/qemu/107")
	alice.fills("Reason", "OPS-132: the project has ended")
	alice.fills("In how many days?", "3")
	day := time.Now().AddDate(0, 0, 3).Format("2 January")
	alice.sees("Kept until " + day)
	alice.clicks("Send the request")
	alice.sees("Destroy web-107?", "Lost for good on "+day)
	address := get[string](alice, `location.hash`)
	for _, p := range []*person{w.carol, bob} {
		p.approves(address)
	}
	bob.sees("web-107 will be destroyed", "You and carol have approved. It runs on "+day)
	bob.looks("waits")
	alice.sees("web-107 will be destroyed")
	alice.clicks("Decline")
	alice.fills("Reason", "still needed")
	alice.clicks("Decline for good")
	alice.sees("web-107 was kept", "still needed")
	bob.sees("web-107 was kept", "alice kept it", "“still needed”. ")
	bob.seesNo("Approve: destroy")
	if !w.hasGuest(107) {
		t.Error("the guest is gone")
	}
}
