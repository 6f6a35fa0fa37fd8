package host_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestProtectedNamesBothGuests(t *testing.T) {
	for name, c := range map[string]struct {
		expect signedop.Expect
		seen   op.Observed
		want   string
	}{
		"another guest": {
			signedop.Expect{Name: "worker-1", SMBIOSUUID: "a"},
			op.Observed{Found: true, Name: "payments-db", SMBIOSUUID: "b"},
			"payments-db was spared. The request was for worker-1, which had this number before",
		},
		"another container": {
			signedop.Expect{Name: "ct-1", WritID: "a"},
			op.Observed{Found: true, Name: "ct-2"},
			"ct-2 was spared. The request was for ct-1, which had this number before",
		},
		"the same name": {
			signedop.Expect{Name: "web-3", SMBIOSUUID: "a"},
			op.Observed{Found: true, Name: "web-3", SMBIOSUUID: "b"},
			"web-3 was spared. The request was for an earlier web-3, which had this number before",
		},
		"an order without a name": {
			signedop.Expect{SMBIOSUUID: "a"},
			op.Observed{Found: true, Name: "x\ny", SMBIOSUUID: "b"},
			`x\ny was spared. The request was for another guest, which had this number before`,
		},
		"the same guest, renamed": {
			signedop.Expect{Name: "old", SMBIOSUUID: "a"}, op.Observed{Found: true, Name: "new", SMBIOSUUID: "a"}, "",
		},
		"no guest": {signedop.Expect{Name: "old", SMBIOSUUID: "a"}, op.Observed{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := host.OtherGuest(c.expect, c.seen); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The guest was kept and requested again. Signatures from before must not shorten its second wait.
func TestGuestInRecycleBinForAnotherRequest(t *testing.T) {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
	doc := signedop.Document{SetAside: "1f2e3d4c5b6a79880716253443526170"}
	for inBin, want := range map[string]int{"1f2e3d4c": 0, "": 0, "ff2e3d4c": 1} {
		seen := op.Observed{
			Found: true, Node: "pve1", Type: op.QEMU, VMID: 105, Status: "stopped",
			NodeOnline: true, Quorate: true, Protection: true, InBin: inBin,
		}
		if got := host.Unmet(in, doc, seen); len(got) != want {
			t.Errorf("marked %q: got %q, want %d", inBin, got, want)
		}
	}
}

// Removing the protection would keep the guest, so that is the wrong advice for a file that destroys it.
func TestObstacleNamesWaysOutOfRecycleBin(t *testing.T) {
	for class, want := range map[op.Class]string{
		op.GuestDestroy:     "keep it (writ keep --qemu 105), or have it destroyed now (writ bin destroy --qemu 105)",
		op.RestoreOverwrite: "keep it first (writ keep --qemu 105)",
	} {
		in := op.Intent{Class: class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
		seen := op.Observed{
			Found: true, Node: "pve1", Type: op.QEMU, VMID: 105, Status: "stopped",
			NodeOnline: true, Quorate: true, Protection: true, InBin: "1f2e3d4c",
		}
		got := host.Unmet(in, signedop.Document{}, seen)
		if i := got.Index(op.FieldProtection); i < 0 || !strings.HasSuffix(got[i].Text, want) {
			t.Errorf("%s: got %q, want %q", class, got, want)
		}

		// A guest from a backup that was made in the recycle bin looks the same.
		if said := got.String(); strings.Contains(said, "is in the recycle bin") || !strings.Contains(said, "remove the protection") {
			t.Errorf("%s: %q is wrong for a restored guest", class, said)
		}
	}
}

func TestUnnamedGuestIsNamedInRecycleBin(t *testing.T) {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
	seen := op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: 105, Status: "stopped",
		NodeOnline: true, Quorate: true, Protection: true, Name: "shop",
	}
	doc := signedop.Document{SetAside: "1f2e3d4c5b6a79880716253443526170"}
	if got := host.Unmet(in, doc, seen); len(got) != 1 || got[0].Field != "expect.name" {
		t.Errorf("got %q, want it to be spared", got)
	}
}

// The service decides by the fields of these obstacles.
func TestObstaclesNameFieldsForDecisions(t *testing.T) {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}}}
	for name, c := range map[string]struct {
		change func(*op.Observed)
		field  string
		stored string // as in requests and ops on record
	}{
		"running": {
			func(g *op.Observed) { g.Status = "running" }, op.FieldStatus, "status: the guest is running; stop it first",
		},
		"protected": {func(g *op.Observed) { g.Protection = true }, op.FieldProtection, "protection: the guest is protected"},
		"renamed": {
			func(g *op.Observed) { g.Name = "shop" }, op.FieldExpect, `expect.name: signed for "ci", the host has "shop"`,
		},
		"marked by a writ":   {func(g *op.Observed) { g.WritID = "b" }, op.FieldExpect + ".writ_id", `expect.writ_id: signed for "a"`},
		"disks of its own":   {func(g *op.Observed) { g.Volumes = []string{"local:1"} }, op.FieldExpect, "expect.volumes: signed for"},
		"another snapshot":   {func(g *op.Observed) { g.Plan = "new" }, op.FieldExpect, "expect.plan: signed for plan old"},
		"created once again": {func(g *op.Observed) { g.CTime = 2 }, op.FieldExpect, "expect.ctime: signed for"},
	} {
		t.Run(name, func(t *testing.T) {
			seen := op.Observed{
				Found: true, Node: "pve1", Type: op.LXC, VMID: 105, Name: "ci", WritID: "a",
				Plan: "old", CTime: 1, Status: "stopped", NodeOnline: true, Quorate: true,
			}
			x := signedop.Expect{Name: "ci", WritID: "a", Plan: "old", CTime: new(int64(1))}
			c.change(&seen)
			got := host.Unmet(in, signedop.Document{Expect: x}, seen)
			if len(got) != 1 || !got.Has(c.field) || !op.DecodeObstacles([]string{c.stored}).Has(c.field) ||
				!strings.HasPrefix(got.String(), c.stored) {
				t.Errorf("got %q, want an obstacle on %s as on record: %s", got, c.field, c.stored)
			}
		})
	}
}

func TestOnlyPeopleAcceptUnreadableGuests(t *testing.T) {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 107}}}
	seen := op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: 107, Status: "stopped", NodeOnline: true, Quorate: true,
		NotSeen: []string{"lxc/471 on node pve1"},
	}
	signed, standing := signedop.Document{}, signedop.Document{StandingOrder: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"}
	if why := host.Unmet(in, standing, seen); len(why) != 1 || !strings.Contains(why[0].Text, "start the node") {
		t.Errorf("standing order, node off: got %q, want the ways out", why)
	}
	seen.Unread = seen.NotSeen
	if why := host.Unmet(in, signed, seen); len(why) > 0 {
		t.Errorf("signed by people: got %q, want nothing", why)
	}
	if why := host.Unmet(in, standing, seen); len(why) != 1 || !strings.Contains(why[0].Text, "lxc/471") {
		t.Errorf("standing order: got %q, want it to name the container", why)
	}
}

func TestApprovalOnlyCoversUnreadGuestsInItsPlan(t *testing.T) {
	on := func(node string, more int, guests ...string) op.UnreadGuests {
		return op.UnreadGuests{Node: node, Guests: guests, More: more}
	}
	shown := op.UnreadList{on("b", 0, "lxc/301", "qemu/302"), on("c", 3, "qemu/401")}

	for _, c := range []struct {
		unread op.UnreadGuests
		held   bool
	}{
		{on("b", 0, "lxc/301", "qemu/302"), false},
		{on("a", 0, "qemu/302"), false},
		{on("c", 0, "qemu/401"), false},
		{on("b", 0, "lxc/301", "qemu/303"), true},
		{on("b", 0, "lxc/3010"), true},
		{on("b", 0, "qemu/301"), true},
		{on("c", 3, "qemu/401"), true},
	} {
		unread, held := op.UnreadList{c.unread}, c.held
		seen := op.Observed{Skipped: op.SkippedGuests{Refused: unread}}
		if why := host.UnshownUnread(signedop.Document{}, seen, shown); (len(why) > 0) != held {
			t.Errorf("%s: got %q, want held %t", unread, why, held)
		}
		if why := host.UnshownUnread(signedop.Document{AtOnce: true}, seen, nil); len(why) > 0 {
			t.Errorf("%s, at once: got %q, want nothing", unread, why)
		}
	}
}
