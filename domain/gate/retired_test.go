package gate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

var firstPolicyAt = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// policyWith returns a policy with keys such as "ben:phone". A key ends with ! if it is revoked, and with !! if its person has left.
func policyWith(keys string) gate.PolicyDocument {
	doc := gate.PolicyDocument{People: make(map[string]gate.Person)}
	for word := range strings.FieldsSeq(keys) {
		name, text, _ := strings.Cut(word, ":")
		key := gate.Key{Key: strings.TrimRight(text, "!")}
		if strings.HasSuffix(text, "!") {
			key.RevokedAt = firstPolicyAt.Format(time.RFC3339)
		}
		if strings.HasSuffix(text, "!!") {
			key.NotAfter = key.RevokedAt
		}
		doc.People[name] = gate.Person{Keys: append(doc.People[name].Keys, key)}
	}
	return doc
}

// historyOf returns a policy a day, from texts such as "instance ben:phone".
func historyOf(policies ...string) (h gate.History) {
	for i, p := range policies {
		instance, keys, _ := strings.Cut(p, " ")
		h = append(h, gate.Loaded{Instance: instance, At: firstPolicyAt.AddDate(0, 0, i), Policy: policyWith(keys)})
	}
	return h
}

func TestOutdatedFindsChangesOfOtherInstances(t *testing.T) {
	for name, c := range map[string]struct {
		history    gate.History
		file, want string
	}{
		"no policy yet":          {nil, "al:a", ""},
		"the policy in force":    {historyOf("other al:a ben:b", "other al:a"), "al:a", ""},
		"a new version":          {historyOf("other al:a ben:b", "other al:a"), "al:a cy:c", ""},
		"a replaced version":     {historyOf("me al:a", "other al:a cy:c"), "al:a", "is a version that was replaced"},
		"a removed person":       {historyOf("me al:a ben:b", "other al:a"), "al:a Ben:new", "would bring back Ben, who was removed"},
		"a person who has left":  {historyOf("me al:a ben:b", "other al:a ben:b!!"), "ben:new", "would bring back ben, who was removed"},
		"a revoked key":          {historyOf("me al:a", "other al:a!"), "al:a cy:c", "would bring back a retired key of al"},
		"a deleted key":          {historyOf("me al:a al:b", "other al:a"), "al:a cy:b", "would bring back a retired key of cy"},
		"a new key after a loss": {historyOf("me al:a", "other al:a!"), "al:a! al:new", ""},
		"a lone instance":        {historyOf("other al:a ben:b", "me al:a"), "al:a ben:b", ""},
		"a change in between":    {historyOf("me al:a", "other al:a cy:c", "me al:a cy:c di:d"), "al:a", "is a version that was replaced"},
	} {
		if got := c.history.LoadObstacle(policyWith(c.file), "me", firstPolicyAt.AddDate(1, 0, 0)).String(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOutdatedFindsEditOfReplacedVersion(t *testing.T) {
	policy := func(keys string, quorum int, vmids, undo string) gate.PolicyDocument {
		doc := policyWith(keys)
		rule := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{vmids}}, Undo: undo}
		doc.Roles = map[string]gate.Role{"operator": {Holders: []string{"al"}, Quorum: quorum, Allow: []gate.Rule{rule}}}
		return doc
	}
	const stale = "is an edit of a version that was replaced"
	first := policy("al:a", 1, "100-199", "")
	for name, c := range map[string]struct {
		newest, file gate.PolicyDocument
		by, want     string
	}{
		"loses a quorum":         {policy("al:a", 2, "100-199", ""), policy("al:a cy:c", 1, "100-199", ""), "other", stale},
		"loses a person":         {policy("al:a ben:b", 1, "100-199", ""), policy("al:a cy:c", 1, "100-199", ""), "other", stale},
		"loses the recycle bin":  {policy("al:a", 1, "100-199", "14d"), policy("al:a", 1, "100-299", ""), "other", stale},
		"keeps the change":       {policy("al:a", 2, "100-199", ""), policy("al:a", 2, "100-299", ""), "other", ""},
		"goes beyond the change": {policy("al:a", 2, "100-199", ""), policy("al:a", 3, "100-199", ""), "other", ""},
		"follows no change":      {first, policy("al:a", 1, "100-299", ""), "other", ""},
		"undoes its own change":  {policy("al:a", 2, "100-199", ""), policy("al:a cy:c", 1, "100-199", ""), "me", ""},
	} {
		history := gate.History{{Instance: "me", Policy: first}, {Instance: c.by, Policy: c.newest}}
		if got := history.LoadObstacle(c.file, "me", firstPolicyAt).String(); got != c.want {
			t.Errorf("a file that %s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRemovalEndsEarlierCredentials(t *testing.T) {
	for name, c := range map[string]struct {
		history        gate.History
		dated, undated bool
	}{
		"removed":                    {historyOf("x al:a ben:b", "x al:a"), true, true},
		"left":                       {historyOf("x al:a ben:b", "x al:a ben:b!!"), true, true},
		"has lost his only key":      {historyOf("x al:a ben:b", "x al:a ben:b!"), false, false},
		"never in the policy":        {historyOf("x al:a", "x al:a cy:c"), false, false},
		"another person of the name": {historyOf("x al:a ben:b", "x al:a", "x al:a ben:new"), true, false},
		"removed by mistake":         {historyOf("x al:a ben:b", "x al:a", "x al:a ben:b"), false, false},
		"a new installation":         {historyOf("x ben:b", "x", "x ben:new"), false, false},
	} {
		removals := c.history.Removals()
		dated, undated := removals.End("Ben", firstPolicyAt), removals.End("ben", time.Time{})
		if dated != c.dated || undated != c.undated {
			t.Errorf("%s: got %t and %t, want %t and %t", name, dated, undated, c.dated, c.undated)
		}
		if removals.End("ben", firstPolicyAt.AddDate(1, 0, 0)) {
			t.Errorf("%s: a later token has ended", name)
		}
	}
}
