package restore_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/restore"
)

func day(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }

// policy returns a policy of al, ben and cy, with one role.
func policy(quorum int, holders ...string) gate.PolicyDocument {
	role := gate.Role{Holders: holders, Quorum: quorum, Resolve: true}
	doc := gate.PolicyDocument{People: map[string]gate.Person{}, Roles: map[string]gate.Role{"operator": role}}
	for _, name := range []string{"al", "ben", "cy"} {
		doc.People[name] = gate.Person{Keys: []gate.Key{{Key: name}}}
	}
	return doc
}

func TestLostPolicyReplacesOnlyFilesThatAllowMore(t *testing.T) {
	old, withDi := policy(2, "al", "ben"), policy(2, "al", "di")
	withDi.People["di"] = gate.Person{Keys: []gate.Key{{Key: "di"}}}
	for name, c := range map[string]struct {
		lost, file gate.PolicyDocument
		want       bool
	}{
		"has a lower quorum":      {policy(3, "al", "ben"), old, true},
		"brings back a holder":    {policy(2, "al"), old, true},
		"is the lost policy":      {policy(2, "al"), policy(2, "al"), false},
		"has gained a person":     {policy(2, "al"), withDi, false},
		"may bring back a holder": {policy(2, "al"), policy(2, "al", "cy"), true}, // of a version that the copy lacks
		"is older, but stricter":  {policy(1, "al", "ben"), old, false},
	} {
		lost := restore.LostPolicy{Loaded: gate.Loaded{At: day(2), Policy: c.lost}, Known: gate.History{{At: day(1), Policy: old}}}
		if got := lost.IsUndoneBy(c.file, day(3)); got != c.want {
			t.Errorf("a file that %s: got %t", name, got)
		}
	}
}

func TestLostPolicyBringsBackNoKeyThatWasRetiredLater(t *testing.T) {
	old, withoutBen := policy(1, "al"), policy(1, "al")
	delete(withoutBen.People, "ben")
	ben := []gate.RetiredKey{{Tag: old.People["ben"].Keys[0].Tag(), PersonLeft: true}}
	for name, c := range map[string]struct {
		newest gate.Loaded
		file   gate.PolicyDocument
		want   []gate.RetiredKey
	}{
		"removed in the old copy":   {gate.Loaded{At: day(4), Policy: withoutBen}, withoutBen, ben},
		"removed in the file":       {gate.Loaded{At: day(2), Policy: old}, withoutBen, ben},
		"removed, and invited back": {gate.Loaded{At: day(2), Policy: withoutBen}, withoutBen, nil},
		"the file is broken":        {gate.Loaded{At: day(2), Policy: old}, gate.PolicyDocument{}, nil},
	} {
		lost := restore.LostPolicy{Loaded: gate.Loaded{At: day(3), Policy: old}, Known: gate.History{{At: day(1), Policy: old}, c.newest}}
		if got := lost.RetiredLater(c.file, day(5)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestLostPolicyReplacesUneditedFile(t *testing.T) {
	old, newKey, lessSkew := policy(2, "al", "ben"), policy(1, "al", "ben"), policy(2, "al", "ben")
	newKey.People["al"] = gate.Person{Keys: []gate.Key{{Key: "al's new phone"}}}
	lessSkew.ClockSkew = "1s"
	for name, doc := range map[string]gate.PolicyDocument{"replaces a key": newKey, "tolerates less skew": lessSkew} {
		lost := restore.LostPolicy{Loaded: gate.Loaded{At: day(2), Policy: doc}, Known: gate.History{{At: day(1), Policy: old}}}
		if !lost.IsUndoneBy(old, day(3)) {
			t.Errorf("a policy that %s stays lost", name)
		}
	}
}

func TestWarningsNameLaterChangesThatLostPolicyUndoes(t *testing.T) {
	old, stricter := policy(1, "al", "ben", "cy"), policy(2, "al", "cy")
	for changedOn, want := range map[int]bool{2: false, 4: true} {
		since := restore.Comparison{Policy: &restore.LostPolicy{
			Loaded: gate.Loaded{At: day(3), Policy: policy(1, "al", "ben")},
			Known:  gate.History{{At: day(1), Policy: old}, {At: day(changedOn), Policy: stricter}},
		}}
		got := strings.Join(since.Warnings(), "\n")
		if strings.Contains(got, "2 approvals instead of 1") != want || strings.Contains(got, "ben can no longer") != want {
			t.Errorf("changed on day %d: got %s", changedOn, got)
		}
	}
}
