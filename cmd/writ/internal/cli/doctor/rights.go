package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/op"
)

// checkRights checks the credentials for requests and their privileges.
func (dr *doctor) checkRights(ctx context.Context) {
	attempt := dr.host.Mode() == access.ModeAttempt
	if attempt {
		dr.diagnosis.ok("credentials", "each attempt gets its own API token, created by %s; reads are sent as %s",
			dr.conf.Host.Proxmox.User, dr.host.Credential())
	} else {
		dr.diagnosis.add(Warn, "credentials", "give a service user: host.proxmox.user and password_file",
			"every request is sent as %s: %s", dr.host.Credential(), pvehost.WithoutServiceUser)
	}
	if p := dr.conf.Host.Proxmox; p.WipePasswordFile != "" || p.WipePassword != "" {
		dr.diagnosis.add(Warn, "root@pam", "remove host.proxmox.wipe_password_file unless you need to wipe single disks",
			"its password is configured: everyone who can read the file controls the cluster")
	}

	if dr.hostUnavailable {
		dr.diagnosis.add(Fail, "privileges", "see above", "the host could not be asked")
		// The commands create new secrets. If only a node is down, they would lock the service out.
		if dr.needsNewSecret() {
			dr.addCommandsForUnreadHost(ctx)
		}
		return
	}

	login := dr.checkService(ctx)
	dr.progress("read users, roles and rights")
	have, unread, err := dr.host.Access.ReadAccess(ctx, dr.progress)
	if err != nil {
		dr.diagnosis.add(Fail, "privileges", pvehost.Remedy(err), "%v", err)
		return
	}

	dr.checkWipeRights(ctx, have, login)
	if attempt {
		dr.shared().Roles(have.Roles)
	}

	if len(unread) > 0 {
		have = nil
	}
	if login {
		dr.checkPrivileges(ctx, have)
		dr.checkReads(ctx)
	}
	if have != nil {
		dr.checkTokenTerm(ctx)
	}
	dr.addCommands(ctx, have)
}

// checkWipeRights only expects the rights to wipe pools if an administrator has granted them.
func (dr *doctor) checkWipeRights(ctx context.Context, have *access.Access, login bool) {
	if !dr.classes[op.StorageWipe].Withheld {
		return
	}
	granted := dr.host.Access.HasWipeRightsIn(have)
	if !granted && login { // have may be incomplete
		granted, _ = dr.host.Access.HasWipeRights(ctx) // checkPrivileges reports the error
	}
	if granted {
		checkup.GrantWipe(dr.classes)
		return
	}
	dr.diagnosis.ok("wiping pools",
		"off, because it takes nearly an administrator's rights. To grant them:\n%s", access.GrantWipeCommand)
}

// addCommandsForUnreadHost adds the commands for a host that can't be read. It keeps a service user that
// may exist, because a new password would lock the service out.
func (dr *doctor) addCommandsForUnreadHost(ctx context.Context) {
	there := &access.Access{}
	if user := dr.conf.Host.Proxmox.User; user != "" && !dr.lacks(pvehost.PasswordFileKey) && !dr.host.Access.RefusesLogin(ctx) {
		there.Users = map[string]access.User{user: {Enabled: true}}
	}
	dr.addCommands(ctx, there)
	dr.diagnosis.FromNothing = true
}

// addCommands adds the commands. If the policy allows nothing, they only add what is necessary for
// reading, and remove nothing.
func (dr *doctor) addCommands(ctx context.Context, have *access.Access) {
	setup := dr.host.Access.Setup(dr.classes)
	setup.Now = dr.now()
	if !dr.hostUnavailable {
		setup.TokenPolicy, _ = dr.host.Access.TokenPolicy(ctx) // if it is unknown, pveum names what it demands
	}
	if have != nil {
		dr.checkSharedRoles(setup.Contested(have))
	}
	dr.diagnosis.FromNothing = have == nil
	dr.diagnosis.looking = len(dr.classes) == 0
	dr.diagnosis.commonRoles = setup.Prefix == proxmox.DefaultRolePrefix
	dr.diagnosis.Commands = append(dr.diagnosis.Commands, setup.Commands(have)...)
}

// checkSharedRoles warns about roles that another ledger probably uses.
func (dr *doctor) checkSharedRoles(roles map[string][]string) {
	if len(roles) == 0 {
		return
	}
	var lines []string
	for _, role := range slices.Sorted(maps.Keys(roles)) {
		lines = append(lines, fmt.Sprintf("%s is given to %s, too", role, strings.Join(roles[role], ", ")))
	}
	dr.diagnosis.add(Warn, "roles",
		"give this ledger its own roles: set host.proxmox.role_prefix, for example to Writ-lab2-. Then run this again",
		"these roles have more or fewer privileges than this ledger needs. The commands below don't change them, "+
			"because others would gain or lose rights\n%s", strings.Join(lines, "\n"))
}

// checkService reports whether the service user can log in, if there is one.
func (dr *doctor) checkService(ctx context.Context) bool {
	if dr.host.Mode() == access.ModeAttempt && dr.fileMissing(pvehost.PasswordFileKey) {
		dr.diagnosis.add(Fail, "service user", "see above", "without its password %s can't log in", dr.conf.Host.Proxmox.User)
		return false
	}
	return dr.shared().ServiceUser(ctx)
}

// checkPrivileges checks the privileges that the policy's classes need. Without any class, writ still reports what is destroyed
// without an order.
func (dr *doctor) checkPrivileges(ctx context.Context, have *access.Access) {
	needs, lacks, asked := dr.shared().Privileges(ctx)
	if !asked {
		return
	}

	short := make(map[op.Class]bool) // classes that can't run
	for _, l := range lacks {
		for _, c := range l.Concerned(dr.classes) {
			isEssential := l.Must || c.About().Reconciled // such a class is optional as a whole
			short[c] = short[c] || (isEssential && !l.WithToken)
		}
	}

	plans := access.PlanNeeds(dr.host.Mode(), dr.classes)
	dr.checkPlans(ctx, plans)
	if have != nil {
		for _, e := range dr.host.Access.Exceptions(have, needs) {
			dr.diagnosis.add(Warn, "privileges", "remove the entry if operations should run there", "%s", e)
		}
	}

	var fit []op.Class
	for c, reach := range dr.classes {
		if !short[c] && !reach.Withheld {
			fit = append(fit, c)
		}
	}

	if len(dr.classes) == 0 {
		if len(lacks) == 0 {
			dr.diagnosis.ok("privileges", "all that is needed to see what is destroyed outside writ")
		}
		return
	}
	if len(fit) > 0 {
		dr.diagnosis.ok("privileges", "all that is needed for %s", checkup.ClassList(fit))
	}
	dr.checkExcessPrivileges(ctx, slices.Concat(needs, plans))
}

// checkPlans reports what plans can't show. It isn't a failure, because the missing rights would also
// allow deleting.
func (dr *doctor) checkPlans(ctx context.Context, plans []access.Need) {
	lacks, err := dr.host.Access.MissingPrivileges(ctx, plans)
	if err != nil {
		dr.diagnosis.add(Fail, "plans", "", "%v", err)
		return
	}
	var without []string
	for _, l := range lacks {
		if !l.WithToken {
			without = append(without, fmt.Sprintf("%s: %s on %s for %s (to %s)",
				checkup.ForClasses(l.Classes), l.Privilege, l.Object, dr.shared().Credential(l.Launch), l.Why))
		}
	}
	if len(without) > 0 {
		dr.diagnosis.ok("plans",
			"plans (writ plan, writ sign --plan, requests) would also take\n%s\n"+
				"Only grant it if you need complete plans: it also allows deleting",
			strings.Join(without, "\n"))
	}
}

func (dr *doctor) checkExcessPrivileges(ctx context.Context, needs []access.Need) {
	more, err := dr.host.Access.ExcessPrivileges(ctx, needs)
	if err != nil {
		dr.diagnosis.add(Fail, "least privilege", "", "%v", err)
		return
	}
	for _, launch := range []bool{false, true} {
		var lines []string
		for _, m := range more {
			if m.Launch == launch {
				lines = append(lines, "on "+m.Object+": "+strings.Join(m.Privileges, ", "))
			}
		}
		if len(lines) > 0 {
			dr.diagnosis.add(Warn, "least privilege", "run the commands below, or take it away from the groups that give it",
				"%s may do more than it needs\n%s", dr.shared().Credential(launch), strings.Join(lines, "\n"))
		}
	}
	if len(more) == 0 {
		dr.diagnosis.ok("least privilege", "nothing beyond that")
	}
}

// checkTokenTerm reports when the API token expires, if it does.
func (dr *doctor) checkTokenTerm(ctx context.Context) {
	const check = "API token"
	term, err := dr.host.Access.TokenTerm(ctx)
	until := console.Time(term.Expires)
	switch {
	case err != nil:
		dr.diagnosis.add(Warn, check, "run the commands below", "can't read when it expires: %v", err)
	case term.Due(dr.now()):
		dr.diagnosis.add(Warn, check, "run writ setup, which renews it", "%s expires on %s", dr.host.Credential(), until)
	case !term.Expires.IsZero():
		dr.diagnosis.ok(check, "%s is valid until %s; a notice reminds you to renew it", dr.host.Credential(), until)
	}
}
