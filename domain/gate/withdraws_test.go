package gate_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestWithdrawsNamesOnlyWhatAFileTakesAway(t *testing.T) {
	policy := func() gate.PolicyDocument {
		rule := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100-199"}}}
		return gate.PolicyDocument{
			People: map[string]gate.Person{"alice": {Keys: []gate.Key{{Key: "old"}, {Key: "new"}}}, "ben": {Keys: []gate.Key{{Key: "his"}}}},
			Roles:  map[string]gate.Role{"owner": {Holders: []string{"alice", "ben"}, Quorum: 1, MaxLifetime: "1h", Allow: []gate.Rule{rule}}},
		}
	}
	for want, edit := range map[string]func(gate.PolicyDocument){
		`^ben$`:              func(d gate.PolicyDocument) { delete(d.People, "ben") },
		`^alice's key old…$`: func(d gate.PolicyDocument) { d.People["alice"].Keys[0].RevokedAt = "2020-01-01T00:00:00Z" },
		`^ben as owner$`:     func(d gate.PolicyDocument) { d.Roles["owner"].Holders[1] = "carol" },
		`^“Role owner can destroy .*at once”$`: func(d gate.PolicyDocument) { d.Roles["owner"].Allow[0].Undo = "14d" },
		`^$`: func(d gate.PolicyDocument) { d.Roles["owner"].Allow[0].On.VMIDs[0] = "100-999" },
	} {
		file := policy()
		edit(file)
		got := strings.Join(file.Withdraws(policy(), time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)), "; ")
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
