//go:build slow || long

package commands

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestPolicyChangeNamesTheStandingOrderThatItRevives(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		wantRun(s, "setup --yes --recycle-bin 20d", 0, "standing orders will end")
		wantRun(s, "status", 1, "The standing order for root@pam has ended")
		wantRun(s, "setup --yes --recycle-bin 14d", 0, "of root@pam allows more: it had ended", "writ standing void")
	})
}

func TestSignersOfAnUnfreezeSeeItsGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		clickRemove(s, "100")
		wantRun(s, "freeze --reason strange", 0)
		const guest = "(web-1) on pve1, removed by root@pam"
		wantRun(s, "sign --config "+s.Conf.Source+" --unfreeze 1 --role owner --requested-by alice --reason over --unsigned --out end", 0, guest)
		wantRun(s, "cosign end --yes --key key", 0, guest)
	})
}

func TestPolicyChangeNamesTheGuestsThatItReleases(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key := addPerson(m, "ben")
		editPolicyFile(m, "quorum: 1", "quorum: 2")
		wantRun(m, "setup --recycle-bin 14d --load-draft yes --yes", 0)
		wantRun(m, "request 105 --reason retired", 0)
		wantRun(m, "approve 105 --yes --key "+key, 0)
		editPolicyFile(m, "quorum: 2", "quorum: 1")
		wantRun(m, "setup --recycle-bin 14d --load-draft yes", 2, "qemu 105", "will run")
	})
}

func TestClientAddOffersAnOrderForOwnSnapshots(t *testing.T) {
	s := newLonelySite(t)
	putKeyAtHome(s)
	const add = "gateway client add autosnap --credential root@pam"
	wantRun(s, add+" --own-snapshots --undo 14d", 2, "once for each")
	runDialogue(s, add, reply("Destroy the guests", "n"), reply("Let autosnap delete the snapshots", "y"), reply("Go on?", "y"))
	wantRun(s, "standing ls", 0, "snapshot-delete", "1000 of 1000 per day")
	wantRun(s, add+" --own-snapshots --per-day 5 --yes", 0, "only the snapshots that it made", "at most 5 per day")
	wantOrders(s, " active", " expired")
	if policy := read(t, s.Conf.Policy.Path); strings.Count(policy, "standing: true") != 1 || policyInFile(s).Roles["operator"].Allow[0].Standing {
		t.Errorf("want one rule of its own:\n%s", policy)
	}
	wantRun(s, "audit verify", 0, "SOUND")
}

func TestClientRemoveAsksBeforeItRevivesAnOrder(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	const add, remove = "gateway client add clicks --credential root@pam", "gateway client remove clicks"
	wantRun(s, add, 0)
	screen, code := runAtTerminal(t, writCommand(t, writtest.Words(remove)...), []question{reply("Remove the name anyway?", "n")})
	if code != 1 || !strings.Contains(screen, "apply again") {
		t.Fatalf("got exit code %d and\n%s", code, screen)
	}
	runDialogue(s, remove, reply("Remove the name anyway?", "y"))
	wantRun(s, add, 0)
	wantRun(s, remove, 0, "apply again", "name removed")
}
