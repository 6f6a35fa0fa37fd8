package op_test

import (
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
)

const (
	uuid1, uuid2             = "11111111-0000-4000-8000-000000000001", "11111111-0000-4000-8000-000000000002"
	generation1, generation2 = "22222222-0000-4000-8000-000000000001", "22222222-0000-4000-8000-000000000002"
	mac1, mac2, mac3         = "BC:24:11:00:00:01", "BC:24:11:00:00:02", "BC:24:11:00:00:03"
	uid1, uid2               = "aaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbb"
	rtime1, rtime2           = 1700000000000, 1800000000000
)

func pick(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
}

func compareSeen(before, now op.Observed) op.GuestComparison {
	return op.CompareGuests(before.Identity(), now.Identity())
}

var guestVerdicts = map[op.GuestVerdict]string{op.SameGuest: "same", op.OtherGuest: "OTHER", op.Undecided: "?"}

// guestRules applies each rule as its callers do, because they record different values of a guest.
var guestRules = []struct {
	name   string
	answer func(before, now op.Observed) string
}{
	{"SinceSigning", func(before, now op.Observed) string {
		in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: before.Type, VMID: before.VMID}}}
		return pick(len(host.Unmet(in, signedop.Document{Expect: signedop.ExpectSeen(in, before, false)}, now)) == 0, "same", "OTHER")
	}},
	{"Replaced", func(before, now op.Observed) string {
		return pick(host.OtherGuest(signedop.ExpectSeen(op.Intent{Class: op.GuestDestroy}, before, false), now) == "", "same", "OTHER")
	}},
	{"Identical", func(before, now op.Observed) string {
		a, errBefore := signedop.IdentityOf(before)
		b, errNow := signedop.IdentityOf(now)
		return pick(errBefore != nil || errNow != nil, "no identity", pick(a.Same(b), "same", "OTHER"))
	}},
	{"SameGeneration", func(before, now op.Observed) string {
		return pick(compareSeen(before, now).SameGeneration(), "same", "OTHER")
	}},
	{"Renewed", func(before, now op.Observed) string {
		return pick(compareSeen(before, now).Renewed(), "yes", "no")
	}},
	{"ForClient", func(before, now op.Observed) string {
		return [...]string{
			op.MatchUnknown: "?", op.MatchOther: "OTHER", op.MatchPerhapsOther: "OTHER?",
			op.MatchPerhapsSame: "same?", op.MatchSame: "same",
		}[client.GuestOf(before).Compare(client.GuestOf(now))]
	}},
	{"OnlyByMACs", func(before, now op.Observed) string {
		before, now = asClientRecords(before), asClientRecords(now)
		return pick(compareSeen(before, now).OnlyByMACs(), "yes", "no")
	}},
	{"ProvenOther", func(before, now op.Observed) string {
		return pick(bin.IdentityOf(before).Other(bin.IdentityOf(now)), "OTHER", "same")
	}},
	{"CoveredByKeep", func(before, now op.Observed) string {
		return pick(bin.Keep{Identity: bin.IdentityOf(before), Gone: true}.Covers(bin.IdentityOf(now)), "same", "OTHER")
	}},
	{"(not destroyed)", func(before, now op.Observed) string {
		return pick(bin.Keep{Identity: bin.IdentityOf(before)}.Covers(bin.IdentityOf(now)), "same", "OTHER")
	}},
	{"Evidence", func(before, now op.Observed) string {
		return guestVerdicts[compareSeen(before, now).Evidence().Verdict(false)]
	}},
	{"(task done)", func(before, now op.Observed) string {
		return guestVerdicts[compareSeen(before, now).Evidence().Verdict(true)]
	}},
	{"BackupInPlan", func(before, now op.Observed) string {
		verdict, _ := compareSeen(before, now).BackupInPlan()
		return guestVerdicts[verdict]
	}},
	{"BackupBeforeDestroy", func(before, now op.Observed) string { // the backup has the changed values
		return pick(compareSeen(before, now).BackupBeforeDestroy(), "same", "OTHER")
	}},
}

// asClientRecords drops the values that a client's record lacks.
func asClientRecords(seen op.Observed) op.Observed {
	g := client.GuestOf(seen)
	return op.Observed{Type: g.Type, SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, MACs: g.MACs, UID: g.UID, RTime: g.RTime}
}

// guestChanges edit a guest. The table omits those that leave a guest as it is.
var guestChanges = []struct {
	name  string
	apply func(*op.Observed)
}{
	{"renamed", func(o *op.Observed) { o.Name = "shop" }},
	{"no name", func(o *op.Observed) { o.Name = "" }},
	{"one more NIC", func(o *op.Observed) { o.MACs = append([]string{mac3}, o.MACs...) }},
	{"NICs swapped", func(o *op.Observed) { o.MACs = []string{mac2, mac1} }},
	{"new MACs", func(o *op.Observed) { o.MACs = []string{mac3} }},
	{"no NIC", func(o *op.Observed) { o.MACs = nil }},
	{"renamed, new MACs", func(o *op.Observed) { o.Name, o.MACs = "shop", []string{mac3} }},
	{"renamed, no NIC", func(o *op.Observed) { o.Name, o.MACs = "shop", nil }},
	{"new UUID", func(o *op.Observed) { o.SMBIOSUUID = pick(o.Type == op.QEMU, uuid2, "") }},
	{"no UUID", func(o *op.Observed) { o.SMBIOSUUID = "" }},
	{"new generation", func(o *op.Observed) { o.VMGenID = pick(o.Type == op.QEMU, generation2, "") }},
	{"no generation", func(o *op.Observed) { o.VMGenID = "" }},
	{"other creation time", func(o *op.Observed) { o.CTime *= 2 }},
	{"new marker", func(o *op.Observed) { o.WritID = strings.Repeat("b", 32) }},
	{"no marker", func(o *op.Observed) { o.WritID = "" }},
	{"first uid", func(o *op.Observed) { o.UID, o.RTime = uid1, rtime1 }},
	{"no uid", func(o *op.Observed) { o.UID, o.RTime = "", 0 }},
	{"destroyed, restored", func(o *op.Observed) { restoreAs(o, uid1) }},
	{"restored with a new uid", func(o *op.Observed) { restoreAs(o, uid2) }},
	{"recreated", recreate},
	{"recreated with its MACs", func(o *op.Observed) { macs := o.MACs; recreate(o); o.MACs = macs }},
	{"made later with its MACs", func(o *op.Observed) { macs := o.MACs; recreate(o); o.MACs, o.CTime = macs, o.CTime*2 }},
	{"recreated, renamed", func(o *op.Observed) { recreate(o); o.Name = "shop" }},
	{"emptied by a restore", func(o *op.Observed) {
		o.Name, o.SMBIOSUUID, o.VMGenID, o.WritID, o.CTime, o.MACs = "", "", "", "", 0, nil
	}},
	{"other VMID", func(o *op.Observed) { o.VMID++ }},
	{"other kind", func(o *op.Observed) {
		o.SMBIOSUUID, o.VMGenID, o.CTime = pick(o.Type == op.QEMU, "", uuid2), "", 0
		o.Type = op.GuestType(pick(o.Type == op.QEMU, "lxc", "qemu"))
	}},
}

// recreate renews the random values, as cloning the same template again does.
func recreate(o *op.Observed) {
	o.SMBIOSUUID, o.VMGenID = pick(o.SMBIOSUUID != "", uuid2, ""), pick(o.VMGenID != "", generation2, "")
	o.MACs, o.WritID = []string{mac3}, ""
	if o.UID != "" {
		o.UID, o.RTime = uid2, rtime2
	}
}

// restoreAs restores a guest with a uid to its free VMID.
func restoreAs(o *op.Observed, uid string) {
	if o.UID != "" {
		o.UID, o.RTime, o.VMGenID = uid, rtime2, pick(o.VMGenID != "", generation2, "")
	}
}

const guestLegend = `How each rule in sameguest.go treats a guest after a change: as the same one, as an OTHER one, or undecided (?).
CoveredByKeep is for a kept guest that was destroyed since, and "(not destroyed)" for one whose destroy isn't on record.
"(task done)" is Evidence if the task reports success.
The guests have no digest. A real writ for an unmarked container, or a machine with only MACs, is also bound to that.

`

// A changed answer can destroy the wrong guest. Review every difference before you accept it with -update.
func TestGuestRulesSideBySide(t *testing.T) {
	var out strings.Builder
	out.WriteString(guestLegend)
	table := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	for _, g := range []struct {
		name string
		seen op.Observed
	}{
		{"virtual machine", op.Observed{Type: op.QEMU, SMBIOSUUID: uuid1, VMGenID: generation1, CTime: 1700000000}},
		{"machine without UUID", op.Observed{Type: op.QEMU, VMGenID: generation1, CTime: 1700000000}},
		{"machine with only MACs", op.Observed{Type: op.QEMU}},
		{"container", op.Observed{Type: op.LXC}},
		{"marked container", op.Observed{Type: op.LXC, WritID: strings.Repeat("a", 32)}},
		{
			"machine with uid", op.Observed{
				Type: op.QEMU, SMBIOSUUID: uuid1, VMGenID: generation1, CTime: 1700000000, UID: uid1, RTime: rtime1,
			},
		},
		{"machine with uid and MACs", op.Observed{Type: op.QEMU, UID: uid1, RTime: rtime1}},
		{"container with uid", op.Observed{Type: op.LXC, CTime: 1700000000, UID: uid1, RTime: rtime1}},
	} {
		before := g.seen
		before.Found, before.NodeOnline, before.Quorate, before.Node, before.Status = true, true, true, "pve1", "stopped"
		before.VMID, before.Name, before.MACs = 105, "web", []string{mac1, mac2}
		row := func(name string, now op.Observed) {
			fmt.Fprint(table, "\n", name)
			for _, rule := range guestRules {
				fmt.Fprint(table, "\t", rule.answer(before, now))
			}
		}
		fmt.Fprint(table, strings.ToUpper(g.name))
		for _, rule := range guestRules {
			fmt.Fprint(table, "\t", rule.name)
		}
		row("unchanged", before)
		for _, change := range guestChanges {
			now := before
			if change.apply(&now); fmt.Sprint(now) != fmt.Sprint(before) {
				row(change.name, now)
			}
		}
		fmt.Fprint(table, "\n\n")
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/sameguest.txt", strings.TrimSuffix(out.String(), "\n"))
}
