package gate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// variant returns the usual policy with some changes, such as "undo=6s quorum=3".
func variant(changes string) gate.PolicyDocument {
	keys := map[string]gate.Key{"alice": key(alice), "bob": key(bob), "carol": key(carol)}
	doc := gate.PolicyDocument{Version: 1, People: map[string]gate.Person{}, Roles: map[string]gate.Role{}}
	role := gate.Role{Holders: []string{"alice", "bob", "carol"}, Quorum: 2, MaxLifetime: "7d"}
	on, name := gate.On{VMIDs: []string{"100-199"}}, "operator"
	rule := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: on, Undo: "14d"}
	for change := range strings.FieldsSeq(changes) {
		member, value, _ := strings.Cut(change, "=")
		list, bobs := strings.Split(value, ","), keys["bob"]
		if member == "template" {
			return doc
		}
		map[string]func(){
			"usual":         func() {},
			"undo":          func() { rule.Undo = value },
			"backup":        func() { rule.Backup = gate.Backup(value) },
			"vmids":         func() { rule.On.VMIDs = list },
			"names":         func() { rule.Only.Names = list },
			"standing":      func() { rule.Standing = true },
			"standing_undo": func() { rule.StandingUndo = true },
			"at-once-rule":  func() { role.Allow = append(role.Allow, gate.Rule{Classes: rule.Classes, On: on}) },
			"role":          func() { name = value },
			"quorum":        func() { role.Quorum = int(value[0] - '0') },
			"holders":       func() { role.Holders = list },
			"off_web":       func() { role.OffWeb = 1 },
			"requester":     func() { role.RequesterCounts = true },
			"resolve":       func() { role.Resolve = true },
			"unfreeze":      func() { role.Unfreeze = true },
			"lifetime":      func() { role.MaxLifetime = value },
			"skew":          func() { doc.ClockSkew = value },
			"frank":         func() { keys["frank"] = key(frank) },
			"revoked":       func() { bobs.RevokedAt = value + "-01-01T00:00:00Z" },
			"format":        func() { bobs.Format = value },
			"comment":       func() { bobs.Comment = value },
			"callers":       func() { doc.Benign = []gate.BenignRule{{Callers: list, Classes: []op.Class{op.GuestStart}, On: on}} },
			"shells": func() {
				doc.WithoutApproval = []gate.PowerRule{{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: []class.Topic{class.Shell}}}}
			},
		}[member]()
		keys["bob"] = bobs
	}
	for person, k := range keys {
		doc.People[person] = gate.Person{Keys: []gate.Key{k}}
	}
	role.Allow = append(role.Allow, rule)
	doc.Roles[name] = role
	return must(gate.Compile(doc, 1)).Document()
}

func TestWhichPolicyFilesLoad(t *testing.T) {
	var stories []string
	for _, other := range []string{
		"undo=6s", "undo=", "undo=2w", "backup=exists", "vmids=100-999", "vmids=100-149,150-199", "names=web-*", "standing",
		"standing_undo", "at-once-rule", "role=admin", "quorum=1", "holders=alice,bob", "off_web", "requester", "resolve", "unfreeze",
		"lifetime=30d", "skew=5m", "frank", "revoked=2020", "revoked=2030", "format=raw", "comment=laptop", "callers=ci", "shells", "template",
	} {
		stories = append(stories, "usual > "+other+" > usual", other+" > usual > "+other)
	}
	stories = append(stories,
		"usual > quorum=3 > quorum=3", "usual > quorum=3 > quorum=1", "usual > quorum=3 > frank", "undo=6s > usual > undo=7d",
		"undo=6s > usual > undo=6s vmids=100-999", "usual > undo=30d > undo=6s > usual", "usual > undo=6s > frank",
		"usual > undo=6s quorum=3 > usual", "usual > holders=alice,bob > undo=30d", "callers=a,b > callers=a > callers=a,b,c",
		"names=web-1* > names=web-* > names=web-1*", "at-once-rule vmids=500 > at-once-rule vmids=100-500 > at-once-rule vmids=500",
		"frank > usual > template > frank", "usual > undo=6s > undo=6s > usual", "standing_undo > standing > standing_undo",
		"undo=6s > usual > undo=6s vmids=100-149", "undo=6s > usual > undo=6s vmids=150-999", "undo=6s > usual > undo=6s vmids=200-999",
		"holders=alice,bob > holders=alice,bob > usual", "lifetime=30d > usual > lifetime=14d",
		"standing > usual > standing vmids=100-149 lifetime=1h")
	var table strings.Builder
	table.WriteString("Each heading has the recorded policies, and then the file. The last recorded policy comes from the same instance\n" +
		"at a start, and from another instance at a takeover. A restore has lost it.\n")
	for _, story := range stories {
		var h gate.History
		for i, changes := range strings.Split(story, " > ") {
			h = append(h, gate.Loaded{Instance: "me", At: now.AddDate(0, 0, i-9), Policy: variant(changes)})
		}
		last := len(h) - 2
		file, h := h[last+1].Policy, h[:last+1]
		h[last].Instance = "other"
		verdict := func(h gate.History, on gate.Occasion) string {
			on.Now = now
			if err := h.CheckLoad(file, on); err != nil {
				return strings.TrimPrefix(err.Error(), "the policy file ")
			}
			return "loads"
		}
		fmt.Fprintf(&table, "\n%s\n  start     %s\n  takeover  %s\n  restore   %s\n", story,
			verdict(h, gate.Occasion{}), verdict(h, gate.Occasion{Instance: "me"}), verdict(h[:last], gate.Occasion{Lost: &h[last]}))
		if got := verdict(h, gate.Occasion{Agreed: true}); got != "loads" {
			t.Errorf("%s: a file that a command wrote %s", story, got)
		}
	}
	golden.Compare(t, "testdata/load.txt", table.String())
}

// A file doesn't name the version that it was edited from, so a takeover assumes the nearest one. A plain rule that rejected every
// reversal of another instance's change would ignore the first file, and frank's key would stay valid.
func TestTakeoverDistinguishesNewRemovalFromOldFile(t *testing.T) {
	var h gate.History
	for _, changes := range []string{"usual", "frank", "frank undo=30d"} {
		h = append(h, gate.Loaded{Instance: "other", Policy: variant(changes)})
	}
	for file, loads := range map[string]bool{"undo=30d": true, "quorum=3": false} {
		if err := h.CheckLoad(variant(file), gate.Occasion{Now: now, Instance: "me"}); (err == nil) != loads {
			t.Errorf("%s: got %v, want it to load: %t", file, err, loads)
		}
	}
}

func TestChangeOfPeopleDoesNotHideAWithdrawnRole(t *testing.T) {
	withEmergency := func(changes string) gate.PolicyDocument {
		doc := variant(changes)
		doc.Roles["emergency"] = variant(changes + " quorum=1").Roles["operator"]
		return doc
	}
	for _, people := range []string{"frank holders=alice,bob,carol,frank", "holders=alice,bob", "revoked=2020"} {
		h := gate.History{{Policy: withEmergency("usual")}, {Policy: variant("usual")}}
		if h.CheckFile(withEmergency(people), now) == nil {
			t.Errorf("%s: the old file loads", people)
		}
		if err := h.CheckFile(variant(people), now); err != nil {
			t.Errorf("%s, in the newest file: %v", people, err)
		}
		if err := h[1:].CheckFile(withEmergency(people), now); err != nil {
			t.Errorf("%s, with a role that is new: %v", people, err)
		}
	}
}

func TestEditDoesNotHideAWithdrawnRole(t *testing.T) {
	withRole := func(name, changes string) gate.PolicyDocument {
		doc := variant("usual")
		doc.Roles[name] = variant("quorum=1 " + changes).Roles["operator"]
		return doc
	}
	h := gate.History{{Policy: withRole("emergency", "")}, {Policy: variant("usual")}}
	for _, edit := range [][2]string{
		{"emergency", "undo=15d"}, {"urgent", "vmids=100-149"}, {"urgent", "names=web-*"}, {"urgent", "vmids=100-149 lifetime=1h"},
	} {
		if h.CheckFile(withRole(edit[0], edit[1]), now) == nil {
			t.Errorf("%v: the old file loads", edit)
		}
	}
	if err := h.CheckFile(withRole("lab", "vmids=200-299"), now); err != nil {
		t.Errorf("a new role for other guests: %v", err)
	}
}

func TestKeyThatOnlyATraceCallsRetiredNeedsAReload(t *testing.T) {
	file := variant("frank")
	without, with := gate.Loaded{Policy: variant("usual")}, gate.Loaded{Policy: file}
	for name, c := range map[string]struct {
		newest gate.Loaded
		on     gate.Occasion
		loads  bool
	}{
		"a start":             {without, gate.Occasion{}, false},
		"another restore":     {without, gate.Occasion{Lost: &without}, false},
		"a command's file":    {without, gate.Occasion{Agreed: true}, true},
		"after a reload":      {with, gate.Occasion{}, true},
		"after a lost reload": {without, gate.Occasion{Lost: &with}, true},
	} {
		c.on.Now, c.on.Retired = now, []gate.RetiredKey{{Tag: file.People["frank"].Keys[0].Tag()}}
		if err := (gate.History{c.newest}).CheckLoad(file, c.on); (err == nil) != c.loads {
			t.Errorf("%s: got %v, want it to load: %t", name, err, c.loads)
		}
	}
}
