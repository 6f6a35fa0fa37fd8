package rehearse

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A policy predicts what the service will allow, so that no guest is made that writ can't remove. It allows nothing itself.
type policy struct {
	rules     *gate.Policy
	requester string
}

func readPolicy(ctx context.Context, service *apiclient.Client, path string, caller httpapi.Session) (policy, error) {
	file, err := config.ReadPolicy(path)
	if err != nil {
		return policy{}, err
	}
	inForce, err := service.Policy(ctx)
	if err != nil {
		return policy{}, err
	}
	rules, err := file.Compile(inForce.Serial)
	if err != nil {
		return policy{}, err
	}
	if digest, err := rules.Document().Digest(); err != nil || digest != inForce.SHA256 {
		return policy{}, fmt.Errorf("%s is not the policy in force: reload the service (systemctl reload writ)", path)
	}
	return policy{rules: rules, requester: cmp.Or(caller.Person, caller.Name)}, nil
}

// allowed is what the policy says about a test guest.
type allowed struct {
	removable bool            // at once, or after its days in the recycle bin
	hasBin    bool            // a request puts it into the recycle bin
	skips     map[step]string // why a step can't be rehearsed
	lifetimes map[step]time.Duration
}

const needsAnotherPerson = "too few people besides the requester may approve it: let another person run the rehearsal"

// judge returns what the policy says about a guest. The reasons name neither roles nor people.
func (p policy) judge(e entry) allowed {
	facts := op.Facts{Found: true, Node: e.Node, Name: e.Expect.Name, Pool: e.Pool, Storages: []string{e.Storage}}
	roleFor := func(class op.Class, atOnce bool) gate.RoleTerms {
		terms, _ := gate.RoleFor(p.rules, gate.Site{}, op.Intent{Class: class, Target: e.target()}, facts, "", p.requester, atOnce)
		return terms
	}
	remove := roleFor(op.GuestDestroy, false)
	a := allowed{
		removable: remove.Role != "",
		hasBin:    remove.Undo > 0,
		skips:     make(map[step]string),
		lifetimes: make(map[step]time.Duration),
	}
	if !a.removable {
		for _, s := range e.steps() {
			a.skips[s] = "the policy lets no role destroy the test guest. If it grants guests by pool, add --pool"
		}
		return a
	}
	if !a.hasBin && e.Backups == "" {
		const why = "the policy has no recycle bin (undo) for the test guest"
		a.skips[stepBin], a.skips[stepKeep] = why, why
	}
	needsApproval := func(s step, terms gate.RoleTerms, withoutRole string) {
		switch {
		case terms.Role == "":
			a.skips[s] = withoutRole
		case !p.canBeApproved(terms.Role):
			a.skips[s] = needsAnotherPerson
		default:
			a.lifetimes[s] = terms.MaxLifetime
		}
	}
	needsApproval(stepDestroy, roleFor(op.GuestDestroy, true), "the policy lets no role empty the recycle bin")
	if e.Backups == "" {
		needsApproval(stepRollback, roleFor(op.SnapshotRollback, false), "the policy lets no role roll the test guest back")
		return a
	}

	needsApproval(stepDelete, p.roleToDeleteBackup(e), "the policy lets no role delete the backup")
	if e.Retention > 0 {
		needsApproval(stepRetention, roleFor(op.BackupOffline, false), "the policy lets no role shut the test guest down for a backup")
		if why, skips := a.skips[stepDelete]; skips {
			a.skips[stepRetention] = why // all its backups would stay
		}
		return a
	}

	needsApproval(stepRestore, roleFor(op.RestoreOverwrite, false), "the policy lets no role restore the test guest")
	if why, skips := a.skips[stepRestore]; skips {
		a.skips[stepBackup] = why
	}

	return a
}

// roleToDeleteBackup returns the role that may delete a guest's backup. Rules grant backups by their storage, so any name will do.
func (p policy) roleToDeleteBackup(e entry) gate.RoleTerms {
	deletion := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: e.Node, Volume: e.Backups + ":backup/any"}}
	facts := op.Facts{Found: true, Node: e.Node, Storages: []string{e.Backups}}
	terms, _ := gate.RoleFor(p.rules, gate.Site{}, deletion, facts, "", p.requester, false)

	return terms
}

// canBeApproved reports whether enough holders of a role may approve what the requester asks for.
func (p policy) canBeApproved(name string) bool {
	role := p.rules.Document().Roles[name]
	approvers := slices.DeleteFunc(slices.Clone(role.Holders), func(holder string) bool {
		return !role.RequesterCounts && strings.EqualFold(holder, p.requester)
	})
	return len(approvers) >= role.Quorum
}

// A span is a range of VMIDs, with both ends.
type span struct{ first, last int }

// spans returns where to look for a free VMID, the best range first. The policy's ranges come last, because the host may
// enforce its own.
func (p policy) spans(ofHost span) []span {
	var shared, granted []span
	roles := p.rules.Document().Roles
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		for _, rule := range roles[name].Allow {
			if !slices.Contains(rule.Classes, op.GuestDestroy) {
				continue
			}
			for _, text := range rule.On.VMIDs {
				s := parseSpan(text)
				granted = append(granted, s)
				shared = append(shared, span{max(s.first, ofHost.first), min(s.last, ofHost.last)})
			}
		}
	}
	var all []span
	for _, s := range slices.Concat(shared, []span{ofHost}, granted) {
		if s.first <= s.last && !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	return all
}

// parseSpan parses an item of on.vmids, which the gate has checked.
func parseSpan(text string) span {
	from, to, _ := strings.Cut(text, "-")
	first, _ := strconv.Atoi(from)
	last, _ := strconv.Atoi(cmp.Or(to, from))
	return span{first, last}
}
