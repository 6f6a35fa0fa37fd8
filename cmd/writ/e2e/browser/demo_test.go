//go:build browser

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
	Type, URL, Page, Gateway, Config string
	TokenFile                        string `json:"token_file"`
	Links                            map[string]string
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
}
