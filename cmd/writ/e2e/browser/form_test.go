//go:build slow || long

package browser

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

const formRoles = `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [100-109]}, undo: 14d}
      - {classes: [guest-destroy, restore-overwrite], on: {vmids: [110-119]}}
      - {classes: [guest-shutdown], on: {vmids: [100-119]}}
      - {classes: [storage-wipe], on: {storages: ["*"]}}
`

// enters fills in a field, and leaves it.
func (p *person) enters(label, value string) {
	p.t.Helper()
	p.fills(label, value)
	get[bool](p, `(document.activeElement.blur(), true)`)
}

// optionsOf waits for the list with a label, and returns its texts.
func (p *person) optionsOf(label string) []string {
	p.t.Helper()
	list := `[...document.querySelectorAll('label:has(select)')].find(l => l.innerText.startsWith(` + quoted(label) + `))?.control`
	p.until("sees the list "+label, `() => Boolean(`+list+`)`)
	return get[[]string](p, `[...`+list+`.options].map(o => flat(o.text))`)
}

func TestFormLeadsSomewhere(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob", "dave")
	s.Behind.Store(int64(time.Minute)) // so that the cluster's list knows the guests
	s.addVM(101, "binned")
	s.addVM(111, "plain")
	s.addGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 102, Name: "proxy", Disks: []string{"local-lvm:4"}, MACs: []string{""}, Running: true})
	s.addGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 112, Name: "photos", Disks: []string{"local-lvm:4"}, MACs: []string{""}})
	s.Behind.Store(0)
	s.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}})
	s.Sim.AddStorage(pvesim.Storage{ID: "narrow", Type: "lvmthin", Content: []string{"ct-vol"}})
	s.Sim.AddStorage(pvesim.Storage{ID: "states", Type: "lvmthin", Content: []string{"vm-vol", "vm-state"}})
	backup, err := s.Sim.AddBackup(112, "local")
	s.must(err)

	alice, bob, dave := s.signsIn("alice"), s.signsIn("bob"), s.signsIn("dave")
	s.enforce(people(bob.enrols()) + formRoles)
	bob.rests()
	dave.rests()
	send := action{field: "Reason", sends: "Send the request"}

	s.part("a restore offers backups and storages", func(t *testing.T) {
		alice.holdsSmallPhone()
		alice.open("/#/ask/lxc/112")
		alice.fills("Operation", "Replace a guest")

		backups, storages := alice.optionsOf("Backup"), alice.optionsOf("Storage")
		if len(backups) != 3 || !strings.Contains(backups[1], fmt.Sprint(time.Now().Year(), ", ")) {
			t.Fatalf("got the backups %q, want one with its date", backups)
		}
		if got := strings.Join(storages, ", "); got != "choose, local, local-lvm, narrow, another storage…" {
			t.Errorf("got the storages %s, want those for containers", got)
		}
		alice.sees("Required. The storage for the volumes")

		alice.fills("Backup", "Another backup")
		alice.enters("Another backup", "local:backup/vzdump-lxc-112-2020_01_01-00_00_00.tar.zst")
		alice.fills("Storage", "local-lvm")
		send.do(alice)
		alice.sees("Backup: local:backup/vzdump-lxc-112-2020_01_01-00_00_00.tar.zst: node pve1 has no such backup")

		alice.fills("Backup", backups[1])
		alice.sees("What this would do")
		alice.until("sees no old error", `() => !read().includes('no such backup')`)
		alice.looks("restore")
		alice.clicks("Send the request")
		alice.sees("Replace photos with a backup?", backup.VolID)
	})

	s.part("a running container is shut down for the recycle bin", func(*testing.T) {
		alice.open("/#/ask/lxc/102")
		alice.sees("Recycle bin Yes")
		alice.seesNo("Stop it first")
		alice.clicks("Shut it down first")
		send.do(alice)
		alice.sees("Destroy proxy?", "This comes first")
	})

	s.part("errors name the form's fields", func(*testing.T) {
		alice.open("/#/ask")
		alice.fills("Operation", "Wipe")
		alice.enters("Name", "no pool")
		alice.enters("Node", "pve1")
		send.do(alice)
		alice.sees(`Name: "no pool"`)
		alice.seesNo("target.pool")

		alice.enters("Name", "tank")
		send.do(alice)
		alice.sees("Name: The host has no zfs pool tank", "Also wipe its disks")

		alice.fills("Type", "A whole disk")
		alice.until("has no option of a pool", `() => !document.querySelector('[name=cleanup_disks]')`)
	})

	s.part("a slow preview doesn't replace a newer one", func(*testing.T) {
		alice.open("/#/ask")
		alice.meets(`if (!path.includes('vmid=101')) return real(path, options)
			const answer = await real(path, {})
			await new Promise(done => { window.deliver = done })
			return answer`)
		alice.enters("Guest", "binned")
		alice.until("waits for the first plan", `() => Boolean(window.deliver)`)
		alice.enters("Guest", "plain")
		alice.sees("there is no undo")

		get[bool](alice, `(deliver(), await new Promise(done => setTimeout(done)), true)`)
		alice.settles()
		alice.seesNo("Recycle bin Yes")
	})

	s.part("Back and a reload keep what was typed", func(*testing.T) {
		alice.meetsNothing()
		alice.enters("Reason", "OPS-7")
		alice.enters("In how many days?", "3")
		alice.clicks("Also remove the guest from backup jobs")
		get[bool](alice, `(document.querySelector('.if-narrow a').click(), true)`)
		alice.sees("History")

		get[bool](alice, `(history.back(), true)`)
		alice.sees("Kept until")
		alice.do("reload", chromedp.Reload())
		alice.sees("Kept until")
		alice.hasTyped("guest", "plain")
		alice.hasTyped("reason", "OPS-7")
		alice.hasTyped("purge]:checked[type", "true")
	})

	s.part("a request with a day asks before it replaces another", func(*testing.T) {
		alice.clicks("Send the request")
		alice.sees("Destroy plain?")
		first := get[string](alice, `location.hash`)
		bob.approves(first)
		bob.rests()

		dave.open("/#/ask/qemu/111")
		dave.sees("Already requested Destroy plain, by alice")
		dave.enters("In how many days?", "5")
		send.do(dave)
		dave.sees("Replace the request for plain?", "ends the one by alice", "Its approvals then no longer count")
		dave.clicks("Replace it")

		alice.sees("the request was replaced", "dave replaced it")
		alice.looks("replaced")
		alice.open("/#/op/" + path.Base(first))
		alice.sees("dave replaced it")
	})
}
