package checkup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/op"
)

// Secrets reports the files that can't be read. A running service still has their contents, but couldn't start again.
func (c *Checkup) Secrets(unreadable []*pvehost.FileError) {
	for _, e := range unreadable {
		c.failAccess("secrets", e.Remedy, "%s: %v", e.Key, e.Err)
	}
}

// ServiceUser reports whether the service user can log in, if there is one.
func (c *Checkup) ServiceUser(ctx context.Context) bool {
	if c.Host.Mode() != access.ModeAttempt {
		return true
	}

	c.progress("log in")
	const check = "service user"
	user := c.Conf.Host.Proxmox.User
	if err := c.Host.Access.CheckLogin(ctx); err != nil {
		c.failAccess(check, "make it by the commands below, without a second factor; "+
			"or correct its password: pveum passwd "+user, "%v", err)
		return false
	}

	alive, spent, others, err := c.Host.Access.OwnTokens(ctx, c.Now())
	switch {
	case err != nil:
		c.failAccess(check, "", "%v", err)
	case len(others) > 0:
		c.add(Warn, check, "remove them: the user must only serve this ledger",
			"%s can log in, and has tokens that are not of attempts: %s", user, strings.Join(others, ", "))
	default:
		c.ok(check,
			"%s can log in; the host has %d tokens of attempts in use, and remembers %d more", user, alive, spent)
	}
	return true
}

// Roles checks the roles for tokens of attempts. have holds the privileges of each role on the host.
func (c *Checkup) Roles(have map[string][]string) {
	const check = "attempt roles"
	want := c.Host.Access.AttemptRoles(c.Classes)

	// Pinning backups is optional, even if another class needs the service user to have the same privilege.
	essential := maps.Clone(c.Classes)
	maps.DeleteFunc(essential, func(class op.Class, _ access.Reach) bool { return class.About().Reconciled })
	essentialRoles, needs := c.Host.Access.AttemptRoles(essential), access.Needs(access.ModeAttempt, essential)

	var wrong, optional []string
	for _, role := range slices.Sorted(maps.Keys(want)) {
		held, there := have[role]
		isRequired := slices.ContainsFunc(needs, func(x access.Need) bool { return x.Launch && x.Must && x.Privilege == want[role] })
		switch {
		case essentialRoles[role] == "" && !slices.Equal(held, []string{want[role]}):
			optional = append(optional, fmt.Sprintf("role %s must hold %s alone, or the recycle bin can't protect its guests' backups",
				role, want[role]))
		case !there && !isRequired:
			optional = append(optional, fmt.Sprintf("role %s is missing, so operations that need %s are refused", role, want[role]))
		case !there:
			wrong = append(wrong, fmt.Sprintf("role %s is missing", role))
		case len(held) != 1 || held[0] != want[role]:
			wrong = append(wrong, fmt.Sprintf("role %s holds %q, and must hold %s alone", role, held, want[role]))
		}
	}

	switch {
	case len(wrong) > 0:
		c.failAccess(check, "run the commands below", "%s", strings.Join(append(wrong, optional...), "\n"))
	case len(optional) > 0:
		c.add(Warn, check, "run the commands below", "%s", strings.Join(optional, "\n"))
	case len(want) > 0:
		c.ok(check, "%s, each with its one privilege", strings.Join(slices.Sorted(maps.Keys(want)), ", "))
	}
}

func (c *Checkup) readAndCheckRoles(ctx context.Context) {
	rows, err := c.Host.Typed().Roles(ctx)
	if err != nil {
		c.failAccess("attempt roles", "", "%v", err)
		return
	}
	have := make(map[string][]string, len(rows))
	for _, row := range rows {
		have[row.RoleID] = access.SplitNames(row.Privs)
	}
	c.Roles(have)
}

// Privileges checks the privileges that the policy's classes need. Without any class, writ still reports what is destroyed
// without an order. It returns all needs and the unmet ones, or false if the host doesn't say.
func (c *Checkup) Privileges(ctx context.Context) (needs []access.Need, lacks []access.MissingPrivilege, asked bool) {
	const check, remedy = "privileges", "run the commands below"
	c.progress("ask for privileges")
	needs = access.Needs(c.Host.Mode(), c.Classes)
	lacks, err := c.Host.Access.MissingPrivileges(ctx, needs)
	if err != nil {
		c.failAccess(check, "", "%v", err)
		return nil, nil, false
	}

	var toMove []string
	for _, l := range lacks {
		found := fmt.Sprintf("%s on %s for %s: %s (to %s; for %s)",
			l.Privilege, l.Object, c.Credential(l.Launch), l.Problem, l.Why, ForClasses(l.Classes))
		switch {
		case l.WithToken:
			toMove = append(toMove, l.Privilege+" on "+l.Object)
		case l.Must:
			c.failAccess(check, remedy, "%s", found)
		default:
			c.add(Warn, check, remedy, "%s", found)
		}
	}

	if len(toMove) > 0 {
		c.add(Warn, check, remedy+": the token then only needs audit rights",
			"%s still makes the reads that %s should make, for which that user lacks\n%s",
			c.Credential(false), c.Credential(true), strings.Join(toMove, "\n"))
	}
	return needs, lacks, true
}

// Credential names the service user, which launches, or the API token.
func (c *Checkup) Credential(launch bool) string {
	if launch {
		return c.Conf.Host.Proxmox.User
	}
	return c.Host.Credential()
}
