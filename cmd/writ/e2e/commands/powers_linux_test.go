//go:build slow || long

package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestSignersReadTheChangeInPowers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		putKeyAtHome(s)
		sign := func(terms string, want ...string) (id string) {
			t.Helper()
			file := filepath.Join(t.TempDir(), "order")
			terms = writtest.File(t, "terms.yaml", "client: tool\nlimits: [{ops: 5, per: 1d}]\n"+terms)
			wantRun(s, "sign --config "+s.Conf.Source+" --standing "+terms+" --requested-by alice --reason x --unsigned --out "+file, 0, want...)
			wantRun(s, "cosign "+file+" --yes --key key", 0, want...)
			return regexp.MustCompile(`(\w{8})…: active`).FindStringSubmatch(wantRun(s, "standing add "+file, 0, want...))[1]
		}
		const add, removes = "gateway client add tool --credential root@pam --yes ", "tool can remove its own guests without approval, with 14 days"
		own := regexp.MustCompile(`(\w{8})… for tool is in force`).FindStringSubmatch(wantRun(s, add+"--undo 14d", 0, "This adds", removes))[1]
		wantRun(s, "policy show", 0, removes, "doctor --bypass")
		wantRun(s, "policy show --guest web-1", 0, "tool can remove guest 100 without approval, with 14 days to undo, if it is tool's own")
		wantRun(s, "policy show --guest 7", 2, "not a VMID")

		wide := sign("classes: [guest-destroy]\non: {vmids: [100-999999999]}\nundo: 20d", "tool can remove all guests", own+" covers no removal")
		wantRun(s, "standing void --dry-run "+wide, 0, "This ends or narrows", "writ standing renew "+own)
		wantRun(s, "policy show", 0, "tool can remove all guests")
		wantRun(s, "standing void --reason done "+wide, 0, own+" covers no removal")
		wantRun(s, "standing ls", 0, "active, overruled", "even though that order has ended")
		wantRun(s, "status", 1, "covers no removal", "writ standing renew "+own)
		wantRun(s, "standing renew --yes "+own, 0, "This adds", removes)

		wantRun(s, add+"--own-snapshots", 0, "tool can delete its own snapshots")
		all := sign("classes: [snapshot-delete]\non: {vmids: [100-199]}")
		wantRun(s, add+"--own-snapshots", 0, all+" still lets tool", "delete snapshots of guests numbered 100-199", "writ standing void "+all)
		wantRun(s, "freeze --reason strange", 0)
		wantRun(s, "policy show", 0, "Once the freeze has ended, "+removes)
	})
}

func TestSignerReadsWhatAnOverruledOrderAllowsIfItIsAddedLater(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		putKeyAtHome(s)
		wantRun(s, "gateway client add tool --credential root@pam --yes --undo 14d", 0)
		replaceIn(s, "site/policy.yaml", `(?m)^( +)standing_undo: true`, "$0\n${1}standing: true")
		_, err := s.Service.ReloadPolicy(t.Context())
		must(t, err)
		const terms = "{client: tool, classes: [guest-destroy], on: {vmids: [100-199]}, only: {own: true}, limits: [{ops: 5, per: 1d}]}"
		sign := "sign --config " + s.Conf.Source + " --standing " + writtest.File(t, "terms.yaml", terms)
		for _, command := range []string{sign + " --requested-by alice --reason x --unsigned --out order", "cosign order --yes --key key"} {
			said := wantRun(s, command, 0, "covers no removal", "your signature allows:\n  - tool can destroy its own guests")
			if strings.Contains(said, "changes no powers") {
				t.Errorf("got\n%s", said)
			}
		}
	})
}

func TestSetupShowsTheChangeInPowers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		wantRun(s, "setup --yes --empty-bin no", 0, "This ends or narrows", "root@pam can remove")
		wantRun(s, "setup --empty-bin yes", 2, "This adds", "root@pam can remove")
	})
}

// The command reads the policy file's time, so this test uses the real clock.
func TestTokenLsShowsThatARemovalHasEndedAToken(t *testing.T) {
	m := newTeam(t)
	addPerson(m, "ben")
	wantRun(m, "token create ci --scope read --owner ben", 0)
	backup := read(t, m.Conf.TokensFile)
	wantRun(m, "people remove ben --yes", 0)
	if err := os.WriteFile(m.Conf.TokensFile, []byte(backup), 0o600); err != nil {
		t.Fatal(err)
	}
	const ended = "no more: ben was removed"
	if said := wantRun(m, "token ls", 0, ended); strings.Contains(said, "alice was removed") {
		t.Errorf("got\n%s", said)
	}
	if err := os.Remove(m.Conf.SocketPath()); err != nil { // as if the service were stopped
		t.Fatal(err)
	}
	wantRun(m, "token ls", 0, ended)
}
