package gate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
)

func orderOf(id string, change func(*signedop.StandingOrder)) gate.RecordedOrder {
	s := signedop.StandingOrder{
		Nonce: op.Nonce(strings.Repeat(id, 32)), Audience: site.Audience(), Client: "terraform", Classes: []op.Class{op.GuestDestroy},
		Only: signedop.Only{Own: true}, Undo: "14d", Limits: []signedop.Limit{{Ops: 20, Per: "1d"}}, Role: "operator",
		NotBefore: now.Add(-time.Hour), ExpiresAt: now.Add(time.Hour),
	}
	change(&s)
	return gate.RecordedOrder{Terms: s, AddedAt: s.NotBefore}
}

func TestPowersInSentences(t *testing.T) {
	doc := variant("standing_undo shells callers=ci unfreeze")
	role, destroy := doc.Roles["operator"], []op.Class{op.GuestDestroy}
	role.Allow = append(role.Allow,
		gate.Rule{Classes: destroy, On: gate.On{Pools: []string{"prod"}}, Undo: "14d", StandingUndo: true, Backup: gate.BackupVerified},
		gate.Rule{Classes: destroy, On: gate.On{Pools: []string{"test"}}, Only: gate.Only{Tags: []string{"old"}}, Standing: true},
		gate.Rule{Classes: []op.Class{op.VolumeDelete, op.BackupDelete}, On: gate.On{Storages: []string{"tank"}}})
	doc.Roles["operator"] = role
	powers := gate.PowersOf(gate.Situation{Policy: must(gate.Compile(doc, 1)), Site: site, Now: now, Orders: []gate.RecordedOrder{
		orderOf("a", func(s *signedop.StandingOrder) { s.Undo, s.Only.Own, s.On.VMIDs = "", false, []string{"100-149"} }),
		orderOf("b", func(*signedop.StandingOrder) {}),
	}})
	var all strings.Builder
	list := func(title string, some gate.Powers) {
		fmt.Fprintln(&all, title)
		for _, s := range some.Statements(now) {
			fmt.Fprintln(&all, " ", s.Sentence)
		}
	}
	list("all", powers)
	list("an unread guest", powers.OnGuest(site, 105, op.Facts{}))
	list("a guest in pool prod", powers.OnGuest(site, 105, op.Facts{Found: true, Pool: "prod", Storages: []string{"local"}}))
	list("writ's own guest", powers.OnGuest(site, 150, op.Facts{Found: true}))
	golden.Compare(t, "testdata/powers.txt", all.String())
}

func TestOnlyRotationHasPowerOverWritsOwnGuest(t *testing.T) {
	doc := variant("standing_undo")
	role, deletes := doc.Roles["operator"], []op.Class{op.SnapshotDelete}
	role.Allow = append(role.Allow, gate.Rule{Classes: deletes, On: gate.On{VMIDs: []string{"100-199"}}, Standing: true})
	doc.Roles["operator"] = role
	for _, only := range []signedop.Only{{}, {Snapshots: []string{"auto*"}}} {
		order := orderOf("a", func(s *signedop.StandingOrder) {
			s.Classes, s.Undo, s.Only, s.On.VMIDs = deletes, "", only, []string{"100-199"}
		})
		powers := gate.PowersOf(gate.Situation{Policy: must(gate.Compile(doc, 1)), Site: site, Now: now, Orders: []gate.RecordedOrder{order}})
		if got := powers.OfOrders().OnGuest(site, 150, op.Facts{Found: true}); len(got) != len(only.Snapshots) {
			t.Errorf("only %+v: got %v", only, got.Statements(now))
		}
	}
}

func TestSecondOrderGainsUnlessItRenewsWithinTheFirst(t *testing.T) {
	guests := []signedop.GuestIdentity{{Type: op.QEMU, VMID: 105, SMBIOSUUID: "a"}}
	for name, c := range map[string]struct {
		change func(*signedop.StandingOrder)
		gains  bool
	}{
		"a longer undo":            {func(s *signedop.StandingOrder) { s.Undo = "20d" }, false},
		"a lower limit":            {func(s *signedop.StandingOrder) { s.Limits[0].Ops = 19 }, false},
		"no undo, so is overruled": {func(s *signedop.StandingOrder) { s.Undo = "" }, false},
		"a higher limit":           {func(s *signedop.StandingOrder) { s.Limits[0].Ops = 21 }, true},
		"a shorter period":         {func(s *signedop.StandingOrder) { s.Limits[0].Per = "1h" }, true},
		"fewer guests, own limits": {func(s *signedop.StandingOrder) { s.On.VMIDs = []string{"105"} }, true},
		"a later end":              {func(s *signedop.StandingOrder) { s.ExpiresAt = s.ExpiresAt.Add(time.Second) }, true},
		"a listed guest":           {func(s *signedop.StandingOrder) { s.Guests = guests }, true},
		"a kept guest":             {func(s *signedop.StandingOrder) { s.Kept = guests }, true},
	} {
		s := gate.Situation{Policy: must(gate.Compile(variant("standing standing_undo"), 1)), Site: site, Now: now}
		s.Orders = append(s.Orders, orderOf("a", func(*signedop.StandingOrder) {}))
		before := gate.PowersOf(s)
		s.Orders = append(s.Orders, orderOf("b", c.change))
		if gained, _ := gate.Compare(before, gate.PowersOf(s)); (len(gained) > 0) != c.gains {
			t.Errorf("an order with %s gains %v", name, gained)
		}
	}
}

// BenchmarkPowers compares and describes a policy of 10 roles with 10 overlapping rules each.
func BenchmarkPowers(b *testing.B) {
	large := func(quorum int) gate.PolicyDocument {
		doc := variant("usual")
		for i := range 100 {
			name := fmt.Sprint("team", i/10)
			rule := gate.Rule{
				Classes: []op.Class{op.GuestDestroy, op.GuestStop, op.SnapshotDelete}, Undo: fmt.Sprint(1+i%4, "d"), StandingUndo: i%3 == 0,
				On: gate.On{VMIDs: []string{fmt.Sprintf("%d00-%[1]d99", i+1)}, Pools: []string{name}}, Only: gate.Only{Tags: []string{fmt.Sprint(i)}},
			}
			doc.Roles[name] = gate.Role{Holders: []string{"alice", "bob"}, Quorum: quorum, MaxLifetime: "7d", Allow: append(doc.Roles[name].Allow, rule)}
		}
		return doc
	}
	lax, strict := large(1), large(2)
	strict.Roles["team3"].Allow[2].Undo = "9d"
	for name, run := range map[string]func(){
		"diff":    func() { gate.Diff(strict, lax) },
		"changes": func() { gate.Changes(strict, lax) },
		"load":    func() { _ = gate.History{{Policy: strict}, {Policy: lax}}.CheckFile(strict, now) },
		"show":    func() { gate.PowersOf(gate.Situation{Policy: must(gate.Compile(lax, 1)), Now: now}).Statements(now) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				run()
			}
		})
	}
}
