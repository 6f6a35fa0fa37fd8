package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

type inviteFlags struct{ config, role, number, secondPerson string }

// An inviteResult is the output of invite.
type inviteResult struct {
	Person    string   `json:"person"`
	Roles     []string `json:"roles"` // that the person holds, once the passkey is confirmed
	Link      string   `json:"link,omitempty"`
	Confirmed bool     `json:"confirmed"`
	Warnings  []string `json:"warnings,omitempty"`
	Affected  []string `json:"affected_requests,omitempty"` // by the changed policy
}

func newInviteCmd(a *app) *cobra.Command {
	var f inviteFlags
	cmd := &cobra.Command{
		Use: "invite PERSON", Short: "Let a colleague approve on their phone",
		Long: `Shows a sign-in link and its QR code, waits for the number of the person's new passkey, and adds
the person to the everyday role. That role can't empty the recycle bin. A person who already
holds a role only gets another passkey, such as for a new phone.

Use the person's user name in Proxmox VE, without the realm: writ recognises their own clicks by
it. Hear the number from them face to face or on the phone, because the maker of the passkey can
approve in their name.

Without a terminal it takes two steps: the first prints the link, and the second has --number.`,
		Example: "  sudo writ invite ben\n  sudo writ invite ben --number 4719-0362 --second-person yes",
		Args:    console.OneArg("the person's name"),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.invite(cmd.Context(), f, args[0]) },
	}
	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.role, "role", "", "the everyday role, if it has another name than "+everydayRole)
	fl.StringVar(&f.number, "number", "", "the number that the person's page shows for their new passkey")
	fl.StringVar(&f.secondPerson, "second-person", "", "whether another person than the requester must approve from now on: yes or no")
	return cmd
}

func (a *app) invite(ctx context.Context, f inviteFlags, person string) error {
	if err := signedop.CheckName(person); err != nil {
		return console.Usagef("%v", err)
	}
	e, err := a.openEnrolment(ctx, f.config, person)
	if err != nil {
		return err
	}
	role, err := e.addHolder(f.role)
	if err != nil {
		return err
	}
	second, err := e.askSecondPerson(ctx, f.secondPerson, role)
	if err != nil {
		return err
	}
	doc := e.policy.document()
	r := inviteResult{Person: e.person, Roles: rolesOf(doc, e.person), Warnings: e.hostWarnings(ctx, doc.Roles[role], second)}
	console.PrintWarnings(console.SafeWriter{W: a.Err}, r.Warnings)
	if e.policy.changed() {
		a.say("This will be changed in %s:\n%s", e.policy.path, e.policy.difference())
		r.Affected = a.sayAffected(ctx, e.conf, e.policy)
	}
	switch {
	case f.number != "":
		err = e.confirm(ctx, f.number)
	case e.onlyLacksRole(role):
		err = e.writeRole(ctx, f.config)
	case a.CanAsk():
		err = e.await(ctx)
	default:
		if r.Link, err = e.newLink(); err == nil {
			err = errLater
		}
	}
	if r.Confirmed = err == nil; err != nil && !errors.Is(err, errLater) {
		return err
	}
	return a.Show(r, func(w io.Writer) { r.text(w, f, second) })
}

// openEnrolment checks everything that could fail after a person has made a passkey.
func (a *app) openEnrolment(ctx context.Context, configPath, person string) (e enrolment, err error) {
	e = enrolment{app: a, person: person}
	if e.conf, err = config.Load(configPath, os.Environ()); err != nil {
		return e, err
	}
	if _, err := e.conf.PageURL(); err != nil || e.conf.TokensFile == "" {
		return e, errors.New("the service has no page that people can sign in to: run writ setup, and answer its question about the certificate")
	}
	if e.policy, err = readPolicyDraft(e.conf.Policy.Path); err != nil {
		return e, err
	}
	if err := errors.Join(e.policy.check(), files.CheckWritable(filepath.Dir(e.policy.path))); err != nil {
		return e, err
	}
	for known := range e.policy.document().People {
		if strings.EqualFold(known, person) {
			e.person = known
		}
	}
	if err := e.checkCaller(); err != nil {
		return e, err
	}
	if e.service, err = apiclient.Local(e.conf); err == nil {
		_, err = e.service.Policy(ctx)
	}
	return e, err
}

// checkCaller rejects the name of another person's token. The link would sign in with that token's scopes, and requests would
// count as its owner's.
func (e enrolment) checkCaller() error {
	file, err := config.ReadTokens(e.conf.TokensFile)
	if err != nil {
		return err
	}
	for _, t := range file.Tokens {
		if t.Name == e.person && t.Owner != "" && t.Owner != e.person {
			return console.Usagef("%[1]s is the name of a token that belongs to %[2]s: choose another name, or run writ token revoke %[1]s", t.Name, t.Owner)
		}
	}
	return nil
}

// onlyLacksRole reports whether the person has just joined a role, and already has a passkey, as after writ passkey confirm.
func (e enrolment) onlyLacksRole(joined string) bool {
	page, _ := e.conf.PageURL()
	return joined != "" && hasPasskey(e.policy.document().People[e.person], page)
}

func (e enrolment) writeRole(ctx context.Context, configPath string) error {
	if err := e.policy.write(); err != nil {
		return err
	}
	if runsInSystemd(ctx, configPath) {
		return systemctl(ctx, "reload", serviceUnit)
	}
	e.say("To put that in force, send the service SIGHUP.")
	return nil
}

func rolesOf(doc gate.PolicyDocument, person string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(doc.Roles)), func(name string) bool { return !slices.Contains(doc.Roles[name].Holders, person) })
}

// addHolder adds the person to the everyday role, unless they hold a role already. It returns the role that they have joined, or "".
func (e enrolment) addHolder(named string) (string, error) {
	doc := e.policy.document()
	held := rolesOf(doc, e.person)
	if len(held) > 0 {
		e.say("%s is already in the policy, so a new passkey can approve as %s.\nFor another person, choose another name.", e.person, strings.Join(held, ", "))
	}
	if named == "" && len(held) > 0 || slices.Contains(held, named) {
		return "", nil
	}
	name := cmp.Or(named, everydayRole)
	role, found := doc.Roles[name]
	switch {
	case len(doc.Roles) == 0:
		return "", errors.New("the policy has no roles yet: run writ setup")
	case !found:
		return "", console.Usagef("--role: the policy has no role %s: name the everyday one of %s", name, strings.Join(slices.Sorted(maps.Keys(doc.Roles)), ", "))
	case destroysAtOnce(role) && (doc.HasUndo() || name == ownerRole):
		return "", console.Usagef("--role: %s can empty the recycle bin, and writ invite adds nobody to such a role: name another one, or edit %s",
			name, e.policy.path)
	}
	e.policy.add(yamlWord(e.person), "roles", name, "holders")
	return name, nil
}

// askSecondPerson reports whether requesters can't approve their own requests in a role.
func (e enrolment) askSecondPerson(ctx context.Context, given, role string) (bool, error) {
	doc := e.policy.document()
	if role == "" && given == "" {
		return false, nil
	}
	role = cmp.Or(role, everydayRole)
	r := doc.Roles[role]
	already := !r.RequesterCounts || r.Quorum > 1
	second, err := e.yesOrNo(ctx, e.CanAsk() && !already, "second-person", given, "Must a second person approve from now on", already)
	if err != nil || second == already {
		return second, err
	}
	if len(r.Holders) < 2 || r.Quorum > 1 {
		return false, console.Usagef("--second-person: the role %s needs two holders and quorum: 1 for this: edit %s", role, e.policy.path)
	}
	e.policy.set(strconv.FormatBool(!second), "roles", role, "requester_counts")
	// Otherwise its holders could still destroy every guest alone.
	if owner, there := doc.Roles[ownerRole]; there && owner.RequesterCounts && second {
		e.policy.set("false", "roles", ownerRole, "requester_counts")
		e.say("That also applies to emptying the recycle bin: one person requests it, and\nanother one approves, who must be %s.",
			strings.Join(owner.Holders, " or "))
	}
	return second, nil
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
			warnings = append(warnings, fmt.Sprintf("Proxmox VE has no user named %[1]s. writ recognises a person's own click by that name: "+
				"under another one, such as root@pam, %[1]s counts as a second person and can approve it", person))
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

func (r inviteResult) text(w io.Writer, f inviteFlags, second bool) {
	if r.Confirmed {
		fmt.Fprintf(w, "%s can now approve as %s.\n", r.Person, strings.Join(r.Roles, ", "))
		return
	}
	if r.Link != "" {
		fmt.Fprintf(w, "%s signs in with this link, which works once, for ten minutes:\n\n%s\n\n", r.Person, r.Link)
	}
	command := "writ invite " + r.Person + " --number NUMBER"
	if f.role != "" {
		command += " --role " + f.role
	}
	if second {
		command += " --second-person yes"
	}
	if f.config != config.DefaultPath() {
		command += " --config " + files.ShellQuote(f.config)
	}
	fmt.Fprintf(w, "The policy is unchanged. Once the page shows the number of %s's passkey, run:\n\n  %s\n", r.Person, command)
}
