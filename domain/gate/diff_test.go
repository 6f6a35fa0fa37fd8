package gate_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const (
	firstKey  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
	secondKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAfuCHKVTjquxvt6CM6tdG4SLp1Btn/nOeHHE5UOzRdf"
)

// fullPolicy sets every member.
func fullPolicy() gate.PolicyDocument {
	on := func() gate.On {
		return gate.On{
			VMIDs: []string{"100-199"}, Pools: []string{"test"}, Storages: []string{"tank"}, Topics: []class.Topic{class.Retention},
		}
	}
	only := func() gate.Only {
		return gate.Only{Names: []string{"web-*"}, Tags: []string{"old"}, Nodes: []string{"pve1"}}
	}
	return gate.PolicyDocument{
		Version: 1, ClockSkew: "30s",
		People: map[string]gate.Person{
			"bob": {Keys: []gate.Key{{Key: firstKey, Format: "ssh", Origins: []string{"https://writ.example.org"}}}},
		},
		Roles: map[string]gate.Role{"operator": {
			Holders: []string{"bob"}, Quorum: 2, MaxLifetime: "24h",
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: on(), Only: only(), Undo: "14d", Backup: gate.BackupExists}},
		}},
		Benign: []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: on(), Only: only()}},

		WithoutApproval: []gate.PowerRule{{Classes: []op.Class{op.GuestStop}, On: on(), Only: only()}},
	}
}

func TestDiffDescribesChanges(t *testing.T) {
	role := func(d *gate.PolicyDocument, change func(*gate.Role)) {
		r := d.Roles["operator"]
		change(&r)
		d.Roles["operator"] = r
	}
	for name, tt := range map[string]struct {
		change func(*gate.PolicyDocument)
		want   []string
	}{
		"a second key, among other changes": {func(d *gate.PolicyDocument) {
			d.People["bob"] = gate.Person{Keys: append(d.People["bob"].Keys, gate.Key{Key: secondKey, Format: "ssh"})}
			d.People["alice"] = gate.Person{}
		}, []string{"bob got a key (SHA256:eUXGGm1YGsMA…).", "alice is new in the policy."}},
		"a key moves to another person": {func(d *gate.PolicyDocument) {
			d.People = map[string]gate.Person{"eve": d.People["bob"]}
		}, []string{
			"eve got a key (SHA256:+DiY3wvvV6Tu…).", "bob is no longer in the policy.",
			"bob's key (SHA256:+DiY3wvvV6Tu…) was removed.", "eve is new in the policy.",
		}},
		"revoked": {
			func(d *gate.PolicyDocument) { d.People["bob"].Keys[0].RevokedAt = "2026-12-01T00:00:00Z" },
			[]string{"bob's key (SHA256:+DiY3wvvV6Tu…) is revoked from 2026-12-01T00:00:00Z."},
		},
		"a weaker role": {func(d *gate.PolicyDocument) {
			role(d, func(r *gate.Role) { r.Holders, r.Quorum, r.RequesterCounts = []string{"eve"}, 1, true })
		}, []string{
			"eve can now approve as operator.", "bob can no longer approve as operator.",
			"The role operator now needs 1 approval instead of 2.", "The role operator now counts the requester's own approval.",
		}},
		"another role": {func(d *gate.PolicyDocument) {
			d.Roles = map[string]gate.Role{"solo": {
				Holders: []string{"bob"}, Quorum: 1, Resolve: true, Allow: []gate.Rule{
					{Classes: []op.Class{op.GuestStop}, On: gate.On{VMIDs: []string{"105"}}},
				},
			}}
		}, []string{
			"The role operator was removed.",
			"The role solo is new: 1 of bob (not the requester) can approve guest-stop on guests 105; settling unknown outcomes.",
		}},
		"nothing that matters": {func(*gate.PolicyDocument) {}, []string{"Only the order of entries changed."}},
	} {
		after := fullPolicy()
		tt.change(&after)
		if got := gate.Diff(fullPolicy(), after); !slices.Equal(got, tt.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, tt.want)
		}
	}
}

func TestDiffOnlyTellsARealLossOfARule(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*gate.Rule)
		loses  bool
	}{
		"also standing orders": {func(r *gate.Rule) { r.StandingUndo = true }, false},
		"more guests":          {func(r *gate.Rule) { r.On.VMIDs = []string{"100-299"} }, false},
		"another class":        {func(r *gate.Rule) { r.Classes = append(r.Classes, op.GuestStop) }, false},
		"fewer guests":         {func(r *gate.Rule) { r.On.VMIDs = []string{"100-198"} }, true},
		"a longer wait":        {func(r *gate.Rule) { r.Undo = "15d" }, true},
		"a gain and a loss":    {func(r *gate.Rule) { r.StandingUndo, r.On.Pools = true, nil }, true},
		"a stricter backup":    {func(r *gate.Rule) { r.Backup = gate.BackupVerified }, true},
	} {
		after := fullPolicy()
		c.change(&after.Roles["operator"].Allow[0])

		said := strings.Join(gate.Diff(fullPolicy(), after), "\n")
		if strings.Contains(said, "can no longer approve") != c.loses || !strings.Contains(said, "can now approve") {
			t.Errorf("%s: got\n%s", name, said)
		}
	}
}

// A member that Diff doesn't know could be changed without an announcement.
func TestDiffKnowsEveryMember(t *testing.T) {
	after, members := fullPolicy(), 0
	var walk func(path string, v reflect.Value, store func())
	walk = func(path string, v reflect.Value, store func()) {
		was := reflect.ValueOf(v.Interface())
		switch v.Kind() {
		case reflect.Struct:
			for i := range v.NumField() {
				walk(path+"."+v.Type().Field(i).Name, v.Field(i), store)
			}
			return
		case reflect.Slice:
			walk(path, v.Index(0), store)
			return
		case reflect.Map:
			key, value := v.MapKeys()[0], reflect.New(v.Type().Elem()).Elem()
			value.Set(v.MapIndex(key))
			walk(path, value, func() { v.SetMapIndex(key, value) })
			return
		case reflect.String:
			v.SetString(v.String() + " x")
		case reflect.Bool:
			v.SetBool(!v.Bool())
		default:
			v.SetInt(v.Int() + 1)
		}
		store()
		members++
		if got := gate.Diff(fullPolicy(), after); strings.HasPrefix(got[0], "Only the order") && path != ".Version" {
			t.Errorf("%s: the change isn't described", path)
		}
		v.Set(was)
		store()
	}
	walk("", reflect.ValueOf(&after).Elem(), func() {})
	if members < 30 {
		t.Errorf("only %d members were changed", members)
	}
}
