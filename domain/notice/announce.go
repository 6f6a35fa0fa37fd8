package notice

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

// The notices and events in this file make others witnesses of what an administrator could hide. Their ids come from
// the ledger's events, because revisions repeat after a rollback.

// OfPolicy returns the notice that a policy has replaced another one.
func OfPolicy(id op.ID, before, now gate.Loaded) *Notice {
	changes := gate.Diff(before.Policy, now.Policy)
	title := "The policy changed: " + strings.TrimSuffix(changes[0], ".")
	if len(changes) > 1 {
		title += fmt.Sprintf(", and %d more", len(changes)-1)
	}
	// Only after the ledger's first policy. Otherwise an administrator could hide changes by loading the template in between.
	if before.Serial == 1 && before.Policy.IsTemplate() {
		title, changes = "The first policy is in force", outline(now.Policy)
	}
	return &Notice{
		ID: "policy-" + id.String(), Kind: PolicyChanged, At: now.At, Title: title,
		Text: fmt.Sprintf("%s\nPolicy %d has been in force since %s. If you didn't expect this, ask the administrators of writ.",
			strings.Join(changes, "\n"), now.Serial, clockTime(now.At)),
		Details: map[string]string{"policy": strconv.FormatUint(now.Serial, 10)}, view: "record",
	}
}

// outline describes a new installation's policy in a few lines: the keys, and the names of the roles.
func outline(doc gate.PolicyDocument) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		for _, k := range doc.People[name].Keys {
			lines = append(lines, fmt.Sprintf("%s has the key %s", name, gate.ShortFingerprint(k.Fingerprint())))
		}
	}
	if len(doc.Roles) > 0 {
		lines = append(lines, "Roles: "+strings.Join(slices.Sorted(maps.Keys(doc.Roles)), ", ")+".")
	}
	if len(doc.Unsigned()) > 0 {
		lines = append(lines, "Some operations need no approval.")
	}
	return append(lines, "The report for auditors lists all rules.")
}

// OfRollback returns the alarm that people accepted an older copy of the ledger.
func OfRollback(id op.ID, r op.RollbackAccepted) *Notice {
	return &Notice{
		ID: "rollback-" + id.String(), Kind: Alarm, At: r.At, Title: "An older copy of the ledger was accepted",
		Text: fmt.Sprintf("%s says: “%s”\n"+
			"Events after that copy are missing from the record, and all earlier writs are void.", gate.Subject(r.By), oneLine(r.Reason)),
		Details: map[string]string{"user": r.By}, view: "record",
	}
}

// OfSeal returns the notice of a daily seal; nil for others.
func OfSeal(id op.ID, s seal.Sealed) *Notice {
	if !s.Daily {
		return nil
	}
	return &Notice{
		ID: "seal-" + id.String(), Kind: Seal, At: s.At, Title: fmt.Sprintf("Seal of the record of %s, %s", s.Agent, clockTime(s.At)),
		Text: s.Seal.String() + "\nKeep this where the administrators of writ can't change it. " +
			"With it, writ audit verify --seals finds a shortened or rewritten record.",
		Details: map[string]string{"seal": s.Seal.String()}, view: "record",
	}
}
