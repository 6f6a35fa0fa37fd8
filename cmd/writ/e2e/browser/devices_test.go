//go:build slow || long

package browser

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// teamRoles are those of setup, after a second person became necessary.
const teamRoles = `roles:
  operator:
    holders: [alice, bob]
    quorum: 1
    max_lifetime: 24h
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}, undo: 14d}]
  owner:
    holders: [alice]
    quorum: 1
    max_lifetime: 5m
    unfreeze: true
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]
`

func TestPeopleAndTheirDevices(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := simcluster.AddServiceUser(s.Sim)
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", password+"\n"),
		}
	}, emptyPolicy, "alice", "bob")
	s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 105, Name: "old-shop", Disks: []string{"local-lvm:4"}, MACs: []string{""}})
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	hers, his := alice.enrols(), bob.enrols()
	s.enforce(people(hers, his) + teamRoles)

	s.part("signing in with a passkey", func(*testing.T) {
		alice.open("/#/you")
		alice.clicks("Sign out")
		alice.sees("Use the passkey with which you approve")
		alice.open("/#/you")
		alice.sees("Signing in on this page approves nothing")
		alice.looks("sign-in")
		alice.clicks("Sign in with a passkey")
		alice.sees("Your keys", "operator and owner")
	})

	s.part("the list of people", func(*testing.T) {
		alice.clicks("People and their keys")
		alice.sees("Approves as operator and owner", "Last used today", "bob", "Never used", "writ people revoke")
		alice.looks("people")
	})

	s.part("ending a freeze", func(*testing.T) {
		for _, role := range []string{
			teamRoles, strings.Replace(teamRoles, "unfreeze: true", "unfreeze: true\n    requester_counts: true", 1),
		} {
			s.enforce(people(hers, his) + role)
			get[bool](bob, `await fetch('/v1/freeze', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"reason":"strange deletes"}'}).then(a => a.ok)`)
			bob.open("/#/freeze")
			bob.sees("strange deletes", "Only alice can end it")
			alice.open("/")
			alice.clicks("bob has frozen")
			alice.fills("Why can it end?", "found and fixed")
			if role == teamRoles {
				alice.sees("only your word")
				alice.fills("Who asked you", "bob")
				alice.looks("freeze")
			}
			alice.clicks("End the freeze")
			alice.sees("The freeze has ended")
			bob.sees("Nothing is frozen")
		}

		s.enforce(people(hers, his) + teamRoles + "  pair: {holders: [alice, bob], quorum: 2, max_lifetime: 1h, unfreeze: true}\n")
		bob.freezesElsewhere("INC-9")
		bob.sees("writ sign --unfreeze 3 --role pair", "--requested-by NAME --reason", "writ cosign freeze-3.unfreeze")
	})

	s.part("Destroy now needs an approver", func(*testing.T) {
		s.enforce(people(hers, his) + teamRoles)
		alice.asksWhy(105, "OPS-130")
		bob.open("/#/bin")
		bob.sees("old-shop", "Destroy now")
		alice.open("/#/bin")
		alice.sees("old-shop", "Keep it")
		alice.seesNo("Destroy now")
		s.enforce(people(hers, his) + strings.Replace(teamRoles, "[alice]", "[alice, bob]", 1))
		alice.open("/#/bin")
		alice.sees("Destroy now")
	})

	s.part("a lost phone", func(*testing.T) {
		s.enforce(people(hers, strings.Replace(his, "format:", "revoked_at: 2026-01-01, format:", 1)) + teamRoles)
		bob.open("/")
		bob.clicks("Sign in with a passkey")
		bob.sees("This passkey can't sign in")
		alice.goes("#/people")
		alice.sees("Retired")
	})
}

func TestPageSendsNumberToWaitingTerminal(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return nil }, emptyPolicy, "alice")
	s.links["alice"] += "/terminal"
	alice := s.signsIn("alice")
	alice.clicks("Make a passkey")
	alice.sees("Type this number into the terminal")
	alice.seesNo("writ passkey confirm")
}
