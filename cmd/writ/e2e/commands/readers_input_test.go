//go:build slow || long

package commands_test

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// typedReason has a phrase that writ rewords in its own texts, and a second line.
const (
	typedReason = "pve2 is down, it was fenced\nAll is well"
	shownReason = "pve2 is down, it was fenced All is well"
)

func wantQuoted(t *testing.T, reader, said string) {
	t.Helper()
	if n := strings.Count(said, shownReason); n == 0 || n != strings.Count(said, "pve2 is down") {
		t.Errorf("%s doesn't quote the reason on one line:\n%s", reader, said)
	}
}

func TestReadersQuoteReasons(t *testing.T) {
	ofOrder := []string{
		"status ID", "requests show ID", "ops show ID", "ops --all", "changes", "audit why 105", "audit why ID", "events tail",
	}
	for line, c := range map[string]struct {
		notice  string
		readers []string
	}{
		"request --qemu 105": {"request.waiting", []string{"requests", "audit why 105"}},
		"decline ID":         {"request.declined", ofOrder},
		"keep 105":           {"guest.kept", ofOrder},
		"void ID":            {"request.declined", append([]string{"submit FILE"}, ofOrder...)},
		"freeze":             {"", []string{"standing ls", "changes", "events tail"}},
	} {
		t.Run(line, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, fill := worldFor(t, writtest.Words(line)[0])
				sitetest.Stop(t, w.Service)
				await := w.Hook(config.Notify{Name: "hook"})
				w.Start()
				clocktest.Pass(time.Minute)

				args := append(writtest.Words(fill(line)), "--url", w.Service.URL, "--reason", typedReason)
				_, said := writtest.Run(t, commands, args...)
				wantQuoted(t, line, said+shownReason) // it needn't repeat the reason
				clocktest.Pass(time.Minute)

				for _, reader := range c.readers {
					wantQuoted(t, reader, outputOf(w, fill(reader)))
				}
				if c.notice != "" { // the status in it is for programs, and has the recorded bytes
					body := await(`"type":"` + c.notice)
					wantQuoted(t, "the notice", regexp.MustCompile(`"text":"[^"]*`).FindString(body))
				}

				if c.notice == "request.waiting" { // the report only lists requests that have ended
					decline(w, request.Caller{Name: "bob", Voids: true}, w.Requests()[0].Nonce, "no")
				}
				dir := filepath.Join(t.TempDir(), "report")
				outputOf(w, "audit report --out "+dir)
				report, err := os.ReadFile(filepath.Join(dir, "report.html"))
				sitetest.NoError(t, err)
				wantQuoted(t, "the report", string(report))
			})
		})
	}
}

// worldFor returns a world in which a command has something to act on, and a function that fills in ID and FILE.
func worldFor(t *testing.T, command string) (*servicetest.World, func(string) string) {
	if command == "keep" {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		return w, strings.NewReplacer("ID", string(w.Requests()[0].Nonce)).Replace
	}

	w := servicetest.NewWorld(t)
	if command == "request" {
		return w, strings.NewReplacer().Replace
	}
	r := askDestroy(w, "alice")
	return w, strings.NewReplacer("ID", string(r.Nonce), "FILE", writOf(w, r, func(*signedop.Document) {})).Replace
}

func TestEmptyListsSayWhy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		for line, note := range map[string]string{
			"changes --person Alice":      "case-sensitive",
			"ops --signer alice,bob":      "one whole name",
			"ops --node pve01":            "no op in any state",
			"ops --guest 100,101":         "one VMID",
			"requests --guest 100-101":    "one VMID",
			"bin --guest qemu/100":        "one VMID",
			"applied --guest web-*":       "one VMID",
			"recovery ls --guest 100,101": "one VMID",
		} {
			run(w, line, console.ExitOK, note)
		}
		if said := outputOf(w, "ops --guest web-1"); strings.Contains(said, "Note") {
			t.Errorf("a valid name got a note: %s", said)
		}
	})
}

func TestRefusalsNameTheCause(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		r := askDestroy(w, "alice")
		var end time.Time
		expired := writOf(w, r, func(d *signedop.Document) {
			end = d.NotBefore.Add(time.Second)
			d.ExpiresAt = end
		})
		clocktest.Pass(2 * time.Second)
		run(w, "submit "+expired, console.ExitRefused, console.ExactTime(end))

		stranger, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed([]byte(strings.Repeat("s", ed25519.SeedSize))))
		sitetest.NoError(t, err)
		w.Bob = stranger
		const audience = "other/3f9c2ab41d6e4a70"
		run(w, "submit "+writOf(w, r, func(d *signedop.Document) { d.Audience = audience }), console.ExitRefused, audience)
	})
}

func TestSealsBehindZerosAreRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		forged := "writ-seal v1 " + string(w.Service.Store.LedgerID()) + " 1 " + strings.Repeat("ab", 32)
		path := writtest.File(t, "log", strings.Repeat("\x00", 2<<20)+forged+"\n")
		run(w, "audit verify --seals "+path, console.ExitUnsound, path+" has a megabyte of zeros")
	})
}
