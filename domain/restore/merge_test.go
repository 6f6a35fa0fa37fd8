package restore_test

import (
	"crypto/ed25519"
	"crypto/sha256"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

func TestMergedKeepsTheVetoesOfBothCopies(t *testing.T) {
	valid := func(quorum int, undo, holders string) gate.PolicyDocument {
		doc := gate.PolicyDocument{Version: 1, People: map[string]gate.Person{}, Roles: map[string]gate.Role{"operator": {
			Holders: strings.Fields(holders), Quorum: quorum, RequesterCounts: true, MaxLifetime: "7d",
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100"}}, Undo: undo}},
		}}}
		for name := range strings.FieldsSeq(holders) {
			seed := sha256.Sum256([]byte(name))
			key, err := ssh.NewPublicKey(ed25519.NewKeyFromSeed(seed[:]).Public())
			if err != nil {
				t.Fatal(err)
			}
			doc.People[name] = gate.Person{Keys: []gate.Key{{Key: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))), Format: "ssh"}}}
		}
		return doc
	}
	const all = "al ben cy"
	withDi, diRemoved := valid(1, "7d", all+" di"), valid(1, "7d", all)
	diRemoved.People = withDi.People
	for name, c := range map[string]struct {
		lost, later, want gate.PolicyDocument
		drops             bool
	}{
		"undo and quorum":    {valid(1, "14d", all), valid(2, "7d", all), valid(2, "14d", all), false},
		"two removals":       {valid(1, "7d", "al ben"), valid(1, "7d", "al cy di"), valid(1, "7d", "al di"), false},
		"the same change":    {valid(2, "14d", all), valid(2, "14d", all), valid(2, "14d", all), false},
		"a lower quorum":     {valid(3, "7d", all), valid(2, "7d", all), valid(3, "7d", all), true},
		"one rule, two ways": {valid(2, "14d", all), valid(1, "30d", all), valid(2, "30d", all), false},
		"a laxer lost rule":  {valid(1, "1d", "al ben"), valid(2, "7d", all), valid(2, "1d", "al ben"), false},
		"a former holder":    {diRemoved, withDi, diRemoved, false},
		"too few holders":    {valid(1, "7d", "al"), valid(2, "7d", all), valid(1, "7d", "al"), true},
	} {
		lost := restore.LostPolicy{
			Loaded: gate.Loaded{At: day(2), Policy: c.lost},
			Known:  gate.History{{At: day(1), Policy: valid(1, "7d", all)}, {At: day(3), Policy: c.later}},
		}
		if got, dropped := lost.Merged(); !got.SameAs(c.want) || (len(dropped) > 0) != c.drops {
			t.Errorf("%s: differs by %q, and drops %q", name, gate.Diff(c.want, got), dropped)
		}
	}
}
