package main

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestPolicyChangeNamesTheStandingOrderThatItRevives(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		s.do("setup --yes --recycle-bin 20d", 0, "standing orders will end")
		s.do("status", 1, "The standing order for root@pam has ended")
		s.do("setup --yes --recycle-bin 14d", 0, "of root@pam allows more: it had ended", "writ standing void")
	})
}

func TestSignersOfAnUnfreezeSeeItsGuests(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		s.clicksRemove("100")
		s.do("freeze --reason strange", 0)
		const guest = "(web-1) on pve1, removed by root@pam"
		s.do("sign --config "+s.Conf.Source+" --unfreeze 1 --role owner --requested-by alice --reason over --unsigned --out end", 0, guest)
		s.do("cosign end --yes --key key", 0, guest)
	})
}

func TestPolicyChangeNamesTheGuestsThatItReleases(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key := m.addPerson("ben")
		m.edit("quorum: 1", "quorum: 2")
		m.do("setup --recycle-bin 14d --load-draft yes --yes", 0)
		m.do("request 105 --reason retired", 0)
		m.do("approve 105 --yes --key "+key, 0)
		m.edit("quorum: 2", "quorum: 1")
		m.do("setup --recycle-bin 14d --load-draft yes", 2, "qemu 105", "will run")
	})
}

func TestClientAddOffersAnOrderForOwnSnapshots(t *testing.T) {
	slowtest.OnlyInCI(t)
	s := newLonelySite(t)
	s.keepsKeyAtHome()
	const add = "gateway client add autosnap --credential root@pam"
	s.do(add+" --own-snapshots --undo 14d", 2, "once for each")
	s.asks(add, reply("Destroy the guests", "n"), reply("Let autosnap delete the snapshots", "y"), reply("Go on?", "y"))
	s.do("standing ls", 0, "snapshot-delete", "1000 of 1000 per day")
	s.do(add+" --own-snapshots --per-day 5 --yes", 0, "only the snapshots that it made", "at most 5 per day")
	s.wantOrders(" active", " expired")
	if policy := read(t, s.Conf.Policy.Path); strings.Count(policy, "standing: true") != 1 || s.policy().Roles["operator"].Allow[0].Standing {
		t.Errorf("want one rule of its own:\n%s", policy)
	}
	s.do("audit verify", 0, "SOUND")
}

func TestClientRemoveAsksBeforeItRevivesAnOrder(t *testing.T) {
	slowtest.OnlyInCI(t)
	s := newLonelySite(t, "--empty-bin", "yes")
	const add, remove = "gateway client add clicks --credential root@pam", "gateway client remove clicks"
	s.do(add, 0)
	screen, code := runAtTerminal(t, writCommand(t, strings.Fields(remove)...), []question{reply("Remove the name anyway?", "n")})
	if code != 1 || !strings.Contains(screen, "apply again") {
		t.Fatalf("got exit code %d and\n%s", code, screen)
	}
	s.asks(remove, reply("Remove the name anyway?", "y"))
	s.do(add, 0)
	s.do(remove, 0, "apply again", "name removed")
}
