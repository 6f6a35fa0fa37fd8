//go:build slow || long

package policychange

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/restore"
)

func day(n int) time.Time { return time.Date(2020, 1, n, 0, 0, 0, 0, time.UTC) }

// lostAfter returns the loss of a policy of day 2, which allows shorter writs than the policy of day 1.
func lostAfter(old gate.PolicyDocument) restore.Comparison {
	lost, role := old, old.Roles["operator"]
	role.MaxLifetime = "1h"
	lost.Roles = map[string]gate.Role{"operator": role}
	return restore.Comparison{Policy: &restore.LostPolicy{
		Loaded: gate.Loaded{At: day(2), Policy: lost}, Known: gate.History{{At: day(1), Serial: 1, Policy: old}},
	}}
}

func TestRestoreVetoesKeepsReplacedPolicyForAuditors(t *testing.T) {
	path, old := twoPeople(t)
	_, err := RestoreVetoes(path, lostAfter(old.Document()), day(3))
	must(t, err)
	kept, _ := config.KeptPolicies(path)
	if !slices.ContainsFunc(kept, func(version string) bool { return config.PolicyOrNil(version).Document().SameAs(old.Document()) }) {
		t.Errorf("the replaced policy isn't among %q", kept)
	}
}

func TestRestoreVetoesSaysThatRemovedPersonStaysRemoved(t *testing.T) {
	path, old := twoPeople(t)
	since, withoutBen := lostAfter(old.Document()), old.Document()
	withoutBen.People = maps.Clone(withoutBen.People)
	delete(withoutBen.People, "ben")
	role := withoutBen.Roles["operator"]
	role.MaxLifetime = "12h" // which conflicts with the lost policy, so the two aren't merged
	withoutBen.Roles = map[string]gate.Role{"operator": role}
	since.Policy.Known = append(since.Policy.Known, gate.Loaded{At: day(3), Serial: 2, Policy: withoutBen})
	warnings, err := RestoreVetoes(path, since, day(4))
	must(t, err)
	if config.PolicyOrNil(path).Document().HasPerson("ben", day(4)) || !strings.Contains(strings.Join(warnings, "\n"), "revoked: ben's key") {
		t.Errorf("got %q", warnings)
	}
}

func TestRestoreVetoesKeepsFileThatIsStricterThanLostPolicy(t *testing.T) {
	path, usual := twoPeople(t)
	since, laxer := lostAfter(usual.Document()), usual.Document()
	laxer.ClockSkew = "5m"
	lost := since.Policy
	lost.Known = append(lost.Known, gate.Loaded{At: day(1), Serial: 2, Policy: lost.Policy}) // which has replaced the file
	lost.Policy = laxer
	_, err := RestoreVetoes(path, since, day(3))
	must(t, err)
	file, err := config.ReadPolicy(path)
	must(t, err)
	if !file.Document.SameAs(usual.Document()) || !WasAgreed(file, 2) {
		t.Errorf("the next start won't load the file, which differs by %q", gate.Diff(usual.Document(), file.Document))
	}
}
