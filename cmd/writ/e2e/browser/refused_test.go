//go:build slow || long

package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// offWebKey is one that signs in a terminal.
const offWebKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPwPGQyvUNTsyANkQHqNmElGMjeSAGHTehhiMJ57nQaD"

// someMayNot is the policy by which a part of them can't sign everything on the page.
const someMayNot = `roles:
  operator:
    holders: [alice, bob, carol, dave]
    quorum: 2
    max_lifetime: 24h
    fido: {pin: true}
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]
  careful:
    holders: [bob, dave]
    quorum: 1
    off_web: 1
    max_lifetime: 24h
    allow: [{classes: [guest-stop], on: {vmids: [100-199]}}]
  rebooter:
    holders: [dave]
    quorum: 1
    max_lifetime: 24h
    allow: [{classes: [guest-reboot], on: {vmids: [100-199]}}]
`

// If a person must not sign, the page says why and what to do instead. The service rejects their
// signature too.
func (w *four) noneIsOffered(t *testing.T) {
	alice, bob, carol, dave := w.alice, w.bob, w.carol, w.dave
	address := alice.asks("guest-destroy", 109, time.Hour)

	alice.open("/" + address)
	alice.sees("You requested this, so others must approve it")
	if got := alice.forces(address); got != "self-approval" {
		t.Errorf("who asked signs: got %q", got)
	}

	carol.open("/" + address)
	carol.sees("Your passkey signs on http://localhost:1, but not on this page", "writ approve ")
	if got := carol.forces(address); got != "bad-signature" {
		t.Errorf("a signature of another page: got %q", got)
	}

	dave.open("/" + address)
	dave.sees("None of your keys counts for this role")
	dave.open("/" + alice.asks("guest-reboot", 109, time.Hour))
	dave.sees("You have no passkey yet", "writ approve ", "Make a passkey")

	// The device does not know the person.
	bob.open("/" + address)
	bob.sees("Approve: destroy")
	bob.provesNothing()
	bob.clicks("Approve: destroy")
	bob.sees("Nothing was signed")
	get[bool](bob, `(() => {
		const real = navigator.credentials.get.bind(navigator.credentials)
		navigator.credentials.get = asked => real({publicKey: {...asked.publicKey, userVerification: 'discouraged'}})
		return true
	})()`)
	bob.clicks("Approve: destroy")
	bob.sees("bob signed without a FIDO PIN")
	bob.seesNo("Your approval is on record")

	bob.open("/" + alice.asks("guest-stop", 109, time.Hour))
	bob.sees("must be made in a terminal", "writ approve ")
	bob.seesNo("Approve: stop")

	late := alice.asks("guest-destroy", 109, 3*time.Second)
	bob.open("/" + late)
	bob.sees("the request expired")
	w.checksWithOpenSSH(op.Nonce(strings.TrimPrefix(address, "#/request/")), 0)
}

// What is signed is what is seen: if a service shows another list than the order is bound to, or
// an order that can be read in two ways, no signature is to be had on the page.
func (w *four) anotherOrderIsShown(t *testing.T) {
	bob := w.bob
	address := w.alice.asks("guest-destroy", 107, time.Hour)
	// Of the request alone, as the service answers it.
	change := func(how string) {
		bob.meets(`
			const answer = await real(path, options)
			if (!path.startsWith('/v1/requests/')) return answer
			const request = await answer.json(), text = atob(request.document)
			` + how + `
			return new Response(JSON.stringify(request), {headers: {'Content-Type': 'application/json'}})`)
	}
	bob.open("/")
	for name, c := range map[string]struct{ how, says string }{
		"a disk is left out": {`request.plan.takes_away.pop()`, "is not the one that the request was made for"},
		"a disk is smaller":  {`request.plan.takes_away.at(-1).size = 1`, "is not the one that the request was made for"},
		"a member stands twice": {
			`request.document = btoa(text.replace('"class":', '"class":"guest-stop","class":'))`, "not in the canonical form",
		},
		"an unknown member": {
			`request.document = btoa(text.replace('"class":', '"also":1,"class":'))`, "this page does not know what that means",
		},
		"an unknown class": {
			`request.document = btoa(text.replace('guest-destroy', 'guest-bless'))`, "this page does not know what guest-bless is",
		},
		"another version": {`request.document = btoa(text.replace('"version":1', '"version":2'))`, "this page knows only 1"},
		"the order of another one": {
			`request.document = btoa(text.replace(/"nonce":"../, '"nonce":"' + (text.includes('"nonce":"00') ? '11' : '00')))`,
			"another request than this one",
		},
	} {
		change(c.how)
		bob.goes(address)
		bob.sees("Don’t approve this", c.says)
		got := get[int](bob, `[...document.querySelectorAll('button')].filter(b => flat(b.innerText).startsWith('approve')).length`)
		if got != 0 {
			t.Errorf("%s: there is a button to sign", name)
		}
		bob.meetsNothing()
		bob.goes("#/")
		bob.sees("Needs your approval")
	}
	// No thing in the list stands for a volume but the volume itself.
	change(`const plan = await import('/assets/order/plan.js')
		for (const item of request.plan.takes_away) if (item.kind === 'volume') item.kind = 'replication'
		const order = JSON.parse(text)
		request.document = btoa(text.replace(order.expect.plan, await plan.planDigest(order, plan.lostItems(request.plan.takes_away))))`)
	bob.goes(address)
	bob.sees("Replication jobs: local-lvm:vm-107-disk-0") // outside the fold
	bob.readsFrames()
	bob.sees("Disks local-lvm:vm-107-disk-0", "Replication jobs local-lvm:vm-107-disk-0")
	bob.meetsNothing()
	bob.goes("#/")
	bob.sees("Needs your approval")
	// What comes later is compared with what stands on the page.
	bob.goes(address)
	bob.sees("Lost for good")
	change(`request.document = btoa(text.replace('guest-destroy', 'guest-stop'))`)
	w.alice.asks("guest-destroy", 107, time.Hour) // whatever happens on record has the page look again
	bob.sees("another request than a moment ago")
	w.checksWithOpenSSH(op.Nonce(strings.TrimPrefix(address, "#/request/")), 0)
}
