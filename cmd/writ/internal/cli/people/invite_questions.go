package people

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// This file has the questions that writ invite asks, and the warnings about their answers.

// askSecondPerson reports whether requesters can't approve their own requests in a role.
func (e enrolment) askSecondPerson(ctx context.Context, given, role string) (bool, error) {
	doc := e.policy.Document()
	if role == "" && given == "" {
		return false, nil
	}

	role = cmp.Or(role, ownerrole.Role)
	r := doc.Roles[role]
	already := !r.RequesterCounts || r.Quorum > 1
	second, err := e.YesOrNo(ctx, e.CanAsk() && !already, "second-person", given,
		"Must a second person approve from now on", already)
	if err != nil || second == already {
		return second, err
	}

	if !second && e.policy.lastHolder("", e.Now()) == e.person {
		e.policy.workAlone(e.person)
		return false, nil
	}
	if len(r.Holders) < 2 || r.Quorum > 1 {
		return false, console.Usagef("--second-person: the role %s needs two holders and quorum: 1 for this: edit %s",
			role, e.policy.Path)
	}

	e.policy.Set(strconv.FormatBool(!second), "roles", role, "requester_counts")
	// Otherwise its holders could still destroy every guest alone.
	if owner, there := doc.Roles[ownerrole.OwnerRole]; there && owner.RequesterCounts && second {
		e.policy.Set("false", "roles", ownerrole.OwnerRole, "requester_counts")
		e.Say("That also applies to emptying the recycle bin: one person requests it, and\nanother one approves, who must be %s.",
			strings.Join(owner.Holders, " or "))
	}
	return second, nil
}

// namelessWarnings warns if a role demands a second person, but the service doesn't know who the first one is.
func (e enrolment) namelessWarnings(role gate.Role, second bool) []string {
	if !second || role.RequesterCounts || e.conf.AuthenticatesCallers() {
		return nil
	}
	return []string{"the service has no tokens, so requests come from " + gate.Tokenless + ", and their authors can approve them. " +
		"To record who requests, use writ request --as NAME, or give each person a token: see Callers in docs/installing.md"}
}

// ownerNeedsSecondPerson reports whether the owners can't approve each other's requests to empty the recycle bin.
func (e enrolment) ownerNeedsSecondPerson() bool {
	doc := e.policy.Document()
	owner := doc.Roles[ownerrole.OwnerRole]
	emptiesBin := doc.HasUndo() && ownerrole.DestroysAtOnce(owner)
	return emptiesBin && !owner.RequesterCounts && len(owner.Holders) <= owner.Quorum
}

// askDestroyNow reports whether the person joins the owner's role. That takes an explicit yes.
func (e enrolment) askDestroyNow(ctx context.Context, given string, mayAsk bool) (bool, error) {
	owner, there := e.policy.Document().Roles[ownerrole.OwnerRole]
	if slices.Contains(owner.Holders, e.person) {
		return false, nil
	}
	asks := mayAsk && e.CanAsk() && e.ownerNeedsSecondPerson()
	if asks && given == "" {
		e.Say("\"Destroy now\" skips the recycle bin. To approve it, %s needs the role %s,\n"+
			"with all of its other rights.", e.person, ownerrole.OwnerRole)
	}
	joins, err := e.YesOrNo(ctx, asks, "destroy-now", given, fmt.Sprintf(`May %s approve "Destroy now"`, e.person), false)
	if err != nil || !joins {
		return false, err
	}
	if !there {
		return false, console.Usagef("--destroy-now: the policy has no role %s: edit %s", ownerrole.OwnerRole, e.policy.Path)
	}
	e.policy.Add(yamledit.Word(e.person), "roles", ownerrole.OwnerRole, "holders")
	return true, nil
}

func (e enrolment) ownerWarnings(noPasskey bool) []string {
	holders := e.policy.Document().Roles[ownerrole.OwnerRole].Holders
	if !e.ownerNeedsSecondPerson() || slices.Contains(holders, e.person) {
		return nil
	}

	command := "writ invite " + e.person + " --destroy-now yes"
	if noPasskey {
		command += " --no-passkey"
	}
	return []string{fmt.Sprintf(`no second person can approve a "Destroy now" of %s, so their page hides that button. `+
		"To let %s approve it: %s", strings.Join(holders, " or "), e.person, command)}
}

// askRetireOld revokes the person's passkeys in the draft, if they agree, and returns the fingerprints. The draft is only
// written with the new passkey, so an invitation that is never used locks no one out.
func (e enrolment) askRetireOld(ctx context.Context, given string, mayAsk bool) (retired []string, err error) {
	old := slices.DeleteFunc(e.policy.keysOf(e.person), func(k listedKey) bool {
		return k.Format != signedop.WebAuthn.String() || !k.isValid(e.Now())
	})
	question := "Retire the old passkey once the new one is confirmed"
	if len(old) > 1 {
		question = fmt.Sprintf("Retire all %d old passkeys once the new one is confirmed", len(old))
	}
	retires, err := e.YesOrNo(ctx, mayAsk && e.CanAsk() && len(old) > 0, "retire-old", given, question, false)
	if err != nil {
		return nil, err
	}
	for _, k := range old {
		if retires {
			e.policy.revoke(e.person, k, e.Now())
			retired = append(retired, k.fingerprint)
		} else if mayAsk {
			e.Say("The %s stays valid. To retire it: writ people revoke %s %s", k, e.person, shortKey(k.fingerprint))
		}
	}
	return retired, nil
}

func (e enrolment) retirementWarnings(retired []string) []string {
	if len(retired) == 0 {
		return nil
	}
	return []string{
		fmt.Sprintf("until the new passkey is confirmed, the old one still works. "+
			"If it is lost, first run writ people revoke %s", e.person),
	}
}

// hostWarnings names people whose clicks writ can't recognise as their own.
func (e enrolment) hostWarnings(ctx context.Context, role gate.Role, second bool) []string {
	users, err := hostUsers(ctx, e.conf)
	if err != nil {
		return []string{fmt.Sprintf("could not check that Proxmox VE has a user %s: %v", e.person, err)}
	}
	people := []string{e.person}
	if second {
		people = append(people, slices.DeleteFunc(slices.Clone(role.Holders), func(h string) bool { return h == e.person })...)
	}
	var warnings []string
	for _, person := range people {
		if !slices.ContainsFunc(users, func(user string) bool { return request.IsHostUserOf(user, person) }) {
			warnings = append(warnings,
				fmt.Sprintf("Proxmox VE has no user named %[1]s. writ recognises a person's own click by that name: "+
					"under any other login except root@pam, %[1]s counts as a second person and can approve it", person))
		}
	}
	return warnings
}

func hostUsers(ctx context.Context, c *config.Config) ([]string, error) {
	settings, _ := pvehost.Settings(c) // without its secret, the read fails
	host, err := pvehost.New(settings, nil)
	if err != nil {
		return nil, err
	}
	defer host.Close()
	have, _, err := host.Access.ReadAccess(ctx, func(string) {})
	if err != nil {
		return nil, err
	}
	return slices.Collect(maps.Keys(have.Users)), nil
}
