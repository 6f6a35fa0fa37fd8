//go:build slow || long

package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
)

// A billingDesk is the terminal of a person who follows docs/guides/billing.md.
type billingDesk struct {
	*servicetest.World

	functions string // the guide's, once they are defined
}

// paste runs a snippet, agrees to its questions, and checks that the screen matches some patterns.
func (d *billingDesk) paste(snippet string, wanted ...string) (screen string) {
	d.T.Helper()
	const shell = `sudo() { "$@"; }` + "\n"
	cmd := exec.CommandContext(d.T.Context(), "bash", "-ec", shell+d.functions+snippet)
	questions := []question{reply("Go on?", "y"), reply("Renew it?", "y"), reply("Add your signature?", "y")}
	screen, code := runAtTerminal(d.T, cmd, questions)
	if code != 0 {
		d.T.Fatalf("%s\nexit code %d:\n%s", snippet, code, screen)
	}

	for _, pattern := range wanted {
		if !regexp.MustCompile(pattern).MatchString(screen) {
			d.T.Fatalf("%s\nwant %q in:\n%s", snippet, pattern, screen)
		}
	}
	return screen
}

// backUp backs guest 201 up at some earlier times. A negative duration is a later time.
func (d *billingDesk) backUp(agos ...time.Duration) (volids []string) {
	d.T.Helper()
	defer d.Behind.Store(0)
	for _, ago := range agos {
		d.Behind.Store(int64(ago))
		backup, err := d.Sim.AddBackup(201, "local")
		must(d.T, err)
		volids = append(volids, backup.VolID)
	}
	return volids
}

func (d *billingDesk) awaitSuccess(orders ...string) {
	d.T.Helper()
	for _, id := range orders {
		d.paste("api 'orders/"+id[:8]+"?wait=50s'", `"outcome":"succeeded"`)
	}
}

// newBillingDesk returns an installation with what the guide assumes: a token for billing, and a key that commands find.
func newBillingDesk(t *testing.T) *billingDesk {
	t.Helper()
	s := newLonelySite(t)
	s.Sim.AddUser("billing@pve", "")
	s.Sim.Grant("/", "billing@pve", "PVEAdmin", true)
	secret, err := s.Sim.AddToken("billing@pve!prod", pvesim.Token{})
	must(t, err)
	s.Sim.AddUser("kim@pve", "")

	must(t, os.WriteFile("prod.secret", []byte(secret), 0o600))
	must(t, os.MkdirAll(".ssh", 0o700))
	must(t, os.WriteFile(".ssh/writ_alice", []byte(read(t, "key")), 0o600))
	return &billingDesk{World: s}
}

func TestBillingGuide(t *testing.T) {
	needTools(t, "bash", "curl", "jq")
	guide := read(t, filepath.Join(repository, "docs/guides/billing.md"))
	d := newBillingDesk(t)

	// Only the addresses and the ids differ from the guide's.
	here := strings.NewReplacer("https://writ.example.org:8006", d.Gateway, "https://writ.example.org:7420", d.Service.URL)
	snippets := snippetForm.FindAllStringSubmatch(here.Replace(guide), -1)
	next := func() string {
		snippet := snippets[0][2]
		snippets = snippets[1:]
		return snippet
	}

	d.paste(next(), "for billing is in force")
	d.functions = next()
	d.paste(`pve '' -d vmid=201 -d name=shop -d scsi0=local-lvm:1 -d onboot=1
		until pve 201/config | jq -e '.data | .scsi0 and (.lock | not)'; do sleep 1; done
		pve 201/status/start -X POST`)
	awaitRunning := `until pve 201/status/current | jq -e '.data.status == "running"'; do sleep 1; done`
	d.paste(awaitRunning)

	suspend, end := next(), next()
	d.Sim.Grant("/vms/201", "kim@pve", "PVEVMUser", true)
	d.paste(end, "is running") // the refusal ends the snippet
	d.Sim.Grant("/vms/201", "kim@pve", "PVEVMUser", true)
	d.paste(suspend)
	d.paste(end, `"OK"`, `"waiting"`, "INV-17 is unpaid")
	hasRights := `gateway access/acl | jq 'any(.data[]; .ugid == "kim@pve")'`
	d.paste(hasRights, "false")

	kept := d.paste(next(), `billing needs approval .* stop or reboot`)
	id := regexp.MustCompile(`writ standing renew (\w{8}) --kept 201`).FindStringSubmatch(kept)
	if id == nil {
		t.Fatalf("the keep names no renewal:\n%s", kept)
	}
	d.paste(hasRights, "true")
	d.paste("writ policy show", `tool still needs approval to stop`)
	renewed := d.paste(strings.Replace(next(), "6f1c9a0e", id[1], 1), "is in force")
	if strings.Contains(renewed, "no longer covers") {
		t.Errorf("the renewal claims to drop a guest:\n%s", renewed)
	}

	// A plain renewal would drop the guest. It isn't confirmed, because it has no terminal.
	newer := regexp.MustCompile(`Standing order (\w{8})\S* for billing is in force`).FindStringSubmatch(renewed)[1]
	d.paste("! writ standing renew "+newer+" </dev/null", `no longer covers 1 kept guest \(201\)`, "--kept 201")

	// The server is ended again, and people don't wait for its day.
	d.paste(awaitRunning + "\n" + suspend)
	backups := d.backUp(2*time.Hour, time.Hour)
	d.paste(end, `"waiting"`)
	hurry := regexp.MustCompile(`[0-9a-f]{32,}`).FindString(d.paste(`writ bin destroy 201 --reason 'INV-17: now' --json`))
	d.paste("writ approve --yes " + hurry)
	d.awaitSuccess(hurry)

	// The next customer gets the number.
	_, err := d.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 201, Name: "next-customer", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
	must(t, err)
	nextCustomers := d.backUp(-time.Hour, -2*time.Hour)

	d.functions += "order=" + hurry + "\n"
	d.paste(next(), backups...)
	ids := regexp.MustCompile(`writ approve (\w{8}\S* \w{8}\S*) `).FindStringSubmatch(d.paste(next(), `writ approve \w{8}\S* \w{8}`))
	d.paste(strings.Replace(next(), "3d94c60d 5c0e71d4", ids[1], 1))
	d.awaitSuccess(strings.Fields(ids[1])...)
	d.paste(next(), `\[\]`)
	d.paste(`api 'backups?vmid=201'`, nextCustomers...)

	d.paste(next(), "SOUND")
	page := read(t, "proof/report.html")
	for _, backup := range backups {
		if !regexp.MustCompile(backup + `</code><br>Deleted on .* by operation`).MatchString(page) {
			t.Errorf("the record doesn't show the deletion of %s", backup)
		}
	}
	if strings.Contains(page, nextCustomers[0]) {
		t.Error("the record shows the next customer's backup")
	}
	if !strings.Contains(page, "INV-17 is unpaid") || len(snippets) > 0 {
		t.Errorf("the record lacks the invoice, or %d snippets weren't run", len(snippets))
	}
}
