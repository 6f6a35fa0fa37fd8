//go:build slow || long

package browser

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A keptDemo is what writ demo --keep says at its end.
type keptDemo struct {
	Type, URL, Page, Gateway, Config, Folder string
	TokenFile                                string `json:"token_file"`
	Links                                    map[string]string

	program string
}

// run runs a command in the demo's folder, as its last lines suggest.
func (d keptDemo) run(t *testing.T, line string) string {
	t.Helper()
	command := exec.Command(d.program, strings.Fields(line)...)
	command.Dir = d.Folder
	command.Env = append(os.Environ(), "WRIT_URL="+d.URL, "WRIT_TOKEN_FILE="+d.TokenFile)

	said, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("writ %s: %v\n%s", line, err, said)
	}
	return string(said)
}

// startDemo builds the program, because one scene kills a process of it.
func startDemo(t *testing.T) (kept keptDemo) {
	program := filepath.Join(t.TempDir(), "writ")
	if said, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "../..").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, said)
	}
	demo := exec.Command(program, "demo", "--keep", "--json")
	demo.Stderr = t.Output()
	said, err := demo.StdoutPipe()
	sitetest.NoError(t, errors.Join(err, demo.Start()))
	t.Cleanup(func() { sitetest.NoError(t, errors.Join(demo.Process.Signal(os.Interrupt), demo.Wait())) })
	for objects := json.NewDecoder(said); kept.Type != "keeping"; {
		sitetest.NoError(t, objects.Decode(&kept))
	}
	kept.program = program
	return kept
}

func TestDemoVisitorRemovesApprovesAndKeeps(t *testing.T) {
	chromium(t)
	t.Parallel()
	kept := startDemo(t)
	alice, bob := newPerson(t, kept.Gateway), newPerson(t, kept.Page)
	const button = `document.querySelector('[aria-label="Remove wiki"]')`
	const inBin = button + `.closest('tr').innerText.includes('recycle-bin')`
	alice.open("/")
	alice.sees("imitates Proxmox VE", "old-shop")
	get[bool](alice, `(`+button+`.click(), true)`)
	alice.until("wiki is in the recycle bin", `() => `+inBin)
	alice.sees("writ passkey confirm", kept.Page+"/#/request/")

	bob.open(strings.TrimPrefix(kept.Links["bob"], kept.Page))
	bob.clicks("Sign in")
	bob.sees("wiki")
	bob.enrols()
	number := strings.Fields(get[string](bob, `document.querySelector('.number').innerText`)) // typed as the page shows it
	confirm := append([]string{"passkey", "confirm", "--config", kept.Config, "bob"}, number...)
	if code, said := writtest.Run(t, admin.Commands, confirm...); code != console.ExitOK {
		t.Fatal(said)
	}
	bob.open("/")
	bob.clicks("wiki")
	bob.sees("clicked Remove")
	bob.clicks("Approve")
	bob.sees("you have approved")

	click := func(label string) {
		get[bool](alice, `(document.querySelector('[aria-label="`+label+`"]').click(), true)`)
	}
	get[bool](alice, `(performance.clearResourceTimings(), true)`) // the browser only keeps 250
	click("Protection of wiki")
	alice.sees("wiki is back")
	// The page only watches the tag. While the keep is still running, a removal may be told to try again.
	alice.until("the keep is answered", `() => performance.getEntriesByType('resource').some(call => call.name.endsWith('protection=0'))`)
	click("Remove wiki")
	alice.until("wiki is in the recycle bin again", `() => `+inBin)
	if code, said := writtest.Run(t, approvals.Commands, "keep", "wiki", "--url", kept.URL, "--token-file", kept.TokenFile); code != console.ExitOK {
		t.Fatal(said)
	}
	alice.until("wiki has left the recycle bin", `() => !`+inBin)
	click("Remove wiki")
	alice.until("the shell's keep was alice's own", `() => `+inBin)
	click("Start old-shop")
	alice.until("old-shop is kept", `() => !document.querySelector('[aria-label="Protection of old-shop"]')`)

	click("Remove sandbox")
	alice.sees("waiting for approval")
	const reason = "ask <legal@example.org> first"
	bob.open("/")
	bob.clicks("sandbox")
	bob.clicks("Decline")
	bob.fills("Reason", reason)
	bob.clicks("Decline for good")
	bob.sees("declined")
	click("Remove sandbox")
	alice.until("the refusal has the whole reason", `() => document.querySelector('[role=alert]').innerText.includes("`+reason+`")`)

	bob.clicks("Recycle bin")
	bob.sees("can still be kept")
	get[bool](bob, `(document.querySelector('[aria-label^="Keep it"][aria-label*="wiki"]').click(), true)`)
	bob.sees("wiki was kept")
	alice.until("wiki has left the recycle bin", `() => !`+inBin)

	kept.isSafeToExplore(t, alice, bob)
}

// isSafeToExplore goes on from where the demo's steps end. alice is at the stand-in, and bob has a passkey.
func (d keptDemo) isSafeToExplore(t *testing.T, alice, bob *person) {
	bob.goes("#/guest/202")
	bob.until("has a link to the gateway", `() => document.querySelector('a[target=_blank]')?.href.startsWith(`+quoted(d.Gateway+"/")+`)`)

	d.run(t, "freeze --reason INC-9")
	d.run(t, "freeze --reason INC-10")
	alice.holdsSmallPhone()
	alice.meets(`if (!window.hasFailed) throw window.hasFailed = new TypeError('no network'); return real(path, options)`)
	alice.until("has lost a poll", `() => Boolean(window.hasFailed)`)
	alice.scrollsTo(`[aria-label="Stop old-shop"]`)
	alice.taps("Stop old-shop")
	alice.sees("TASK OK")
	alice.scrollsTo(`[aria-label="Remove old-shop"]`)
	alice.taps("Remove old-shop")
	alice.until("sees a link in the task's log", `() => document.querySelector('[role=log] a')?.getBoundingClientRect().bottom < innerHeight`)
	alice.keepsPhonePicture("stand-in")
	alice.seesNo("keeps trying")
	if width := get[int](alice, `document.documentElement.scrollWidth`); width > 390 {
		t.Errorf("the stand-in is %d px wide", width)
	}

	bob.goes(bob.asksWhy(202, "it has moved"))
	bob.sees("has frozen writ")
	alice.sees("a freeze is in force")

	if said := d.run(t, "standing ls"); !strings.Contains(said, "Freeze 1 is also in force") || strings.Contains(said, "Past freezes") {
		t.Errorf("the first freeze isn't listed as in force:\n%s", said)
	}
	audience := get[string](bob, `fetch('/v1/session').then(a => a.json()).then(session => session.audience)`)
	said := d.run(t, "sign --unfreeze 2 --role resolver --audience "+audience+" --requested-by bob --reason over --key bob.key --yes")
	if !strings.Contains(said, "INC-9") || !strings.Contains(said, "INC-10") {
		t.Errorf("the signer doesn't read both reasons:\n%s", said)
	}
	d.run(t, "unfreeze freeze-2.unfreeze")

	bob.goes("#/bin")
	bob.scrollsTo(`[aria-label="Destroy now: wiki"]`)
	bob.taps("Destroy now: wiki")
	action{field: "Reason", sends: "Make the request"}.do(bob)
	bob.sees("Destroy wiki?")
	id := strings.TrimPrefix(get[string](bob, `location.hash`), "#/request/")
	d.run(t, "approve "+id+" --key alice.key --yes")
	d.run(t, "approve "+id+" --key carol.key --yes")
	alice.sees("wiki is gone")
	alice.seesNo("is back")

	if said := d.run(t, "invite dave --config writ.yaml --destroy-now no"); !strings.Contains(said, "/#/sign-in/") {
		t.Errorf("dave gets no link:\n%s", said)
	}
}
