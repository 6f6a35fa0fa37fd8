package people

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

type inviteFlags struct {
	config, role, number, secondPerson, approveShell, destroyNow, retireOld, voidClicks string

	noPasskey bool
	policy    policychange.Options
}

// An inviteResult is the output of invite.
type inviteResult struct {
	Person    string   `json:"person"`
	Roles     []string `json:"roles"` // that the person holds, once the passkey is confirmed
	Link      string   `json:"link,omitempty"`
	Confirmed bool     `json:"confirmed"`
	Retired   []string `json:"retired_keys,omitempty"` // once the passkey is confirmed
	Warnings  []string `json:"warnings,omitempty"`

	policychange.Effect
}

func newInviteCmd(a *app) *cobra.Command {
	var f inviteFlags
	cmd := &cobra.Command{
		Use: "invite PERSON", Short: "Let a colleague approve on their phone",
		Long: `Shows a sign-in link and its QR code, waits for the number of the person's new passkey, and adds
the person to the everyday role. That role can't empty the recycle bin. If the owner needs a
second person for that, the command asks whether this person may approve it.

A person who already holds a role only gets another passkey, such as for a new phone. The command
then offers to retire their old passkeys.

With --no-passkey, the person approves with the SSH key from writ people add-key, and gets no link.

Use the person's user name in Proxmox VE, without the realm: writ recognises their own clicks by
it. Hear the number from them face to face or on the phone, because the maker of the passkey can
approve in their name.

Without a terminal it takes two steps: the first prints the link, and the second has --number.`,
		Example: "  sudo writ invite ben\n  sudo writ invite ben --number 4719-0362 --second-person yes",
		Args:    f.checkArgs,
		RunE:    func(cmd *cobra.Command, args []string) error { return a.invite(cmd.Context(), f, args[0]) },
	}

	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	f.policy.Register(fl)
	fl.StringVar(&f.role, "role", "", "the everyday role, if it isn't named "+ownerrole.Role)
	fl.StringVar(&f.number, "number", "", "the number that the person's page shows for their new passkey")
	fl.StringVar(&f.secondPerson, "second-person", "",
		"whether a person other than the requester must approve from now on: yes or no")
	fl.StringVar(&f.approveShell, "approve-shell", "", "whether a shell on a node needs approval from now on: yes or no")
	fl.StringVar(&f.voidClicks, "void-clicks", "", "whether to void the standing order that destroys removed guests: yes or no")
	fl.StringVar(&f.destroyNow, "destroy-now", "",
		"whether the person joins the role "+ownerrole.OwnerRole+", which empties the recycle bin: yes or no")
	fl.StringVar(&f.retireOld, "retire-old", "", "whether the new passkey replaces the person's other passkeys: yes or no")
	fl.BoolVar(&f.noPasskey, "no-passkey", false, "change the policy now, for a person who approves with an SSH key")
	return cmd
}

// checkArgs requires one name. The page shows the number with a space, at which the shell splits it.
func (f *inviteFlags) checkArgs(cmd *cobra.Command, args []string) error {
	isHalf := func(word string) bool { return len(word) == 4 && strings.Trim(word, "0123456789") == "" }
	if at := slices.IndexFunc(args, isHalf); at >= 0 && isHalf(f.number) {
		return console.Usagef("write the number with a hyphen: --number %s-%s", f.number, args[at])
	}
	return console.OneArg("the person's name")(cmd, args)
}

func (a *app) invite(ctx context.Context, f inviteFlags, person string) error {
	if err := signedop.CheckName(person); err != nil {
		return console.Usagef("%v", err)
	}

	var retires policychange.Answer
	f.policy.Retires = retires.Set(f.retireOld) == nil && retires == policychange.Yes
	e, err := a.openEnrolment(ctx, f, person)
	if err != nil {
		return err
	}
	if err := e.checkNoPasskey(f); err != nil {
		return err
	}

	role, err := e.addHolder(f.role)
	if err != nil {
		return err
	}

	wasAlone := e.policy.Document().Roles[cmp.Or(role, ownerrole.Role)].RequesterCounts
	second, err := e.askSecondPerson(ctx, f.secondPerson, role)
	if err != nil {
		return err
	}
	if f.approveShell, err = e.askShells(ctx, f.approveShell, wasAlone && second); err != nil {
		return err
	}
	owner, err := e.askDestroyNow(ctx, f.destroyNow, role != "" || second)
	if err != nil {
		return err
	}

	voids, err := e.askVoidClicks(ctx, f.voidClicks, wasAlone && second)
	if err != nil {
		return err
	}
	if len(voids) > 0 {
		f.voidClicks = "yes"
	}

	joined := role != "" || owner
	retired, err := e.askRetireOld(ctx, f.retireOld, !joined && !f.noPasskey)
	if err != nil {
		return err
	}

	doc := e.policy.Document()
	r := inviteResult{
		Person:   e.person,
		Roles:    rolesOf(doc, e.person),
		Retired:  retired,
		Warnings: e.hostWarnings(ctx, doc.Roles[role], second),
	}
	r.Warnings = append(r.Warnings, e.namelessWarnings(doc.Roles[cmp.Or(role, ownerrole.Role)], second)...)
	r.Warnings = append(r.Warnings, e.ownerWarnings(f.noPasskey)...)
	r.Warnings = append(r.Warnings, e.retirementWarnings(retired)...)
	console.PrintWarnings(console.SafeWriter{W: a.Err}, r.Warnings)

	r.Effect = e.policy.Effect(ctx, a.Now())
	r.Print(a.Err)
	if err := e.policy.AgreeToDraft(ctx, a.Console, true); err != nil {
		return err
	}

	isAlone := e.policy.lastHolder("", a.Now()) == e.person
	goesAlone := isAlone && f.secondPerson != "" && !second && len(retired) == 0 && e.policy.Changed()
	switch {
	case f.number != "":
		err = e.confirm(ctx, strings.Join(strings.Fields(f.number), "-"))
	case goesAlone, f.noPasskey, joined && e.hasPasskey():
		_, err = e.policy.Apply(ctx)
	case a.CanAsk():
		err = e.await(ctx)
	default:
		if r.Link, err = e.newLink(toPasskeys); err == nil {
			err = ErrLater
		}
	}
	r.Confirmed = err == nil
	if err != nil && !errors.Is(err, ErrLater) {
		return err
	}

	if r.Confirmed && len(voids) > 0 {
		if err := standingpreset.Void(ctx, e.service, voids, "a second person must approve"); err != nil {
			return fmt.Errorf("the policy is changed, but %w", err)
		}
		a.Say("Voided the standing order for clicks.")
	}

	a.ShowsSecret = r.Link != ""
	return a.Show(r, func(w io.Writer) { r.text(w, f, second, owner) })
}

// openEnrolment checks everything that could fail after a person has made a passkey.
func (a *app) openEnrolment(ctx context.Context, f inviteFlags, person string) (e enrolment, err error) {
	e = enrolment{app: a, person: person}
	if e.conf, err = config.Load(f.config, os.Environ()); err != nil {
		return e, err
	}
	if _, err := e.conf.PageURL(); !f.noPasskey && (err != nil || e.conf.TokensFile == "") {
		return e, noSignInError(e.conf)
	}
	if e.policy, err = openPolicy(ctx, e.conf, f.policy); err != nil {
		return e, err
	}
	e.policy.WarnAtStandby(a.Console)
	if err := errors.Join(e.policy.Check(), policychange.CheckWritable(e.policy.Path)); err != nil {
		return e, err
	}
	e.person = e.policy.spellingOf(person)
	if err := instances.DropRevoked(ctx, e.conf); err != nil {
		return e, err
	}
	if err := e.checkCaller(); err != nil {
		return e, err
	}
	if e.service, err = apiclient.Local(e.conf); err == nil {
		_, err = e.service.Policy(ctx)
	}
	return e, err
}

// noSignInError says how to get a passkey although the service can't make a sign-in link.
func noSignInError(c *config.Config) error {
	const why = "the service has no page that people can sign in to: run writ setup, and answer its question about the certificate"
	if c.AuthenticatesCallers() {
		return errors.New(why)
	}
	return errors.New(why + ".\nA browser on this machine needs no sign-in: " +
		"open the page at localhost, make a passkey under You, and run writ passkey confirm PERSON NUMBER")
}

// checkCaller rejects the name of a program's or another person's token. The person would sign in with that token's scopes,
// the record couldn't tell the two apart, and revoking either would lock out both.
func (e enrolment) checkCaller() error {
	inConfig := slices.ContainsFunc(e.conf.Tokens, func(t config.Token) bool { return t.Name == e.person })
	hasName := func(c config.Client) bool { return c.Name == e.person }
	if inConfig || slices.ContainsFunc(e.conf.Clients.Certificates, hasName) {
		return console.Usagef(
			"%s is the name of a caller in the configuration: choose another name, or rename that caller", e.person)
	}
	file, err := config.ReadTokens(e.conf.TokensFile)
	if err != nil {
		return err
	}
	for _, t := range file.Tokens {
		switch {
		case t.Name != e.person || t.Token().IsPersonal():
		case t.Owner != "" && !strings.EqualFold(t.Owner, e.person):
			return console.Usagef("%[1]s is the name of a token that belongs to %[2]s: "+
				"choose another name, or run writ token revoke %[1]s", t.Name, t.Owner)
		default:
			return console.Usagef("%[1]s is the name of a program's token: choose another name, or run writ token revoke %[1]s. "+
				"If %[1]s uses that token in person, first run writ token create %[1]s --web", t.Name)
		}
	}
	return nil
}

// checkNoPasskey validates --no-passkey. A holder without a valid key would block every request that needs a second person.
func (e enrolment) checkNoPasskey(f inviteFlags) error {
	canSign := func(k listedKey) bool { return k.Format == signedop.SSH.String() && k.isValid(e.Now()) }
	switch {
	case !f.noPasskey:
		return nil
	case f.number != "" || f.retireOld != "":
		return console.Usagef("--no-passkey can't be combined with --number or --retire-old")
	case !slices.ContainsFunc(e.policy.keysOf(e.person), canSign):
		return console.Usagef("--no-passkey: %[1]s has no valid SSH key: first run writ people add-key %[1]s FILE", e.person)
	}
	return nil
}

// hasPasskey reports whether the person keeps a passkey for the page, as after writ passkey confirm.
func (e enrolment) hasPasskey() bool {
	page, _ := e.conf.PageURL()
	return HasPasskey(e.policy.Document().People[e.person], page)
}

func rolesOf(doc gate.PolicyDocument, person string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(doc.Roles)), func(name string) bool {
		return !slices.Contains(doc.Roles[name].Holders, person)
	})
}

// addHolder adds the person to the everyday role, unless they hold a role already. It returns the role that they have joined, or "".
func (e enrolment) addHolder(named string) (string, error) {
	doc := e.policy.Document()
	held := rolesOf(doc, e.person)
	if len(held) > 0 {
		e.Say("%s is already in the policy, so a new passkey can approve as %s.\n"+
			"For another person, choose another name.", e.person, strings.Join(held, ", "))
	}

	keepsRoles := named == "" && len(held) > 0
	if keepsRoles || slices.Contains(held, named) {
		return "", nil
	}

	name := cmp.Or(named, ownerrole.Role)
	role, found := doc.Roles[name]
	switch {
	case len(doc.Roles) == 0:
		return "", errors.New("the policy has no roles yet: run writ setup")
	case !found:
		return "", console.Usagef("--role: the policy has no role %s: name the everyday one of %s",
			name, strings.Join(slices.Sorted(maps.Keys(doc.Roles)), ", "))
	case ownerrole.DestroysAtOnce(role) && (doc.HasUndo() || name == ownerrole.OwnerRole):
		return "", console.Usagef("--role: %s can empty the recycle bin, "+
			"and writ invite doesn't add people to such a role: name another one, or edit %s",
			name, e.policy.Path)
	}

	e.policy.Add(yamledit.Word(e.person), "roles", name, "holders")
	return name, nil
}

func (r inviteResult) text(w io.Writer, f inviteFlags, second, owner bool) {
	if r.Confirmed {
		fmt.Fprintf(w, "%s can now approve as %s.\n", r.Person, strings.Join(r.Roles, ", "))
		if len(r.Retired) > 0 {
			fmt.Fprintf(w, "Only the new passkey works now. All browsers of %s are signed out: sign in with it.\n", r.Person)
		}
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
	if owner {
		command += " --destroy-now yes"
	}
	if len(r.Retired) > 0 {
		command += " --retire-old yes"
	}
	if f.approveShell != "" {
		command += " --approve-shell " + f.approveShell
	}
	if f.voidClicks != "" {
		command += " --void-clicks " + f.voidClicks
	}
	if f.policy.LoadDraft != "" {
		command += " --load-draft " + string(f.policy.LoadDraft)
	}
	if f.config != config.DefaultPath() {
		command += " --config " + files.ShellQuote(f.config)
	}

	fmt.Fprintf(w, "The policy is unchanged. Once the page shows the number of %s's passkey, run:\n\n  %s\n", r.Person, command)
}
