package people

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

const changeLong = `

The command first shows how the result differs from the policy in force, and names the roles,
requests and standing orders that this affects. It fails unless the service has put the changed
policy in force. Run it with sudo where the service runs.`

func newRevokeCmd(a *app) *cobra.Command {
	return a.newChangeCmd(&cobra.Command{
		Use: "revoke PERSON [KEY]", Short: "Retire a lost phone or key now",
		Long: `Revokes one key, and signs out all of the person's browsers. Approvals with that key no longer
count. KEY is the start of its fingerprint, as writ people shows it. You can omit KEY if the person
has only one key left.` + changeLong,
		Example: "  sudo writ people revoke alice\n  sudo writ people revoke alice rYc8Cz1T",
	}, 1, 2, retiring(), (*personChange).revoke)
}

func newRemoveCmd(a *app) *cobra.Command {
	f := retiring()
	cmd := a.newChangeCmd(&cobra.Command{
		Use: "remove PERSON", Short: "Remove a person, with their keys and tokens",
		Long: `Removes a person from the policy, and revokes their token and the tokens that act for them. A
role that has too few other holders keeps the name, and all of the person's keys are revoked instead.

If only one person is left, it offers to let them approve their own requests. That takes an answer
or --second-person no: --yes never lowers a quorum.` + changeLong,
		Example: "  sudo writ people remove ben",
	}, 1, 1, f, (*personChange).remove)
	cmd.Flags().Var(&f.secondPerson, "second-person", "whether a second person must still approve, if only one is left: yes or no")
	return cmd
}

func newAddKeyCmd(a *app) *cobra.Command {
	f := new(changeFlags)
	cmd := a.newChangeCmd(&cobra.Command{
		Use: "add-key PERSON FILE", Short: "Let a person sign in the terminal with an SSH key",
		Long:    "Adds a public SSH key to a person. Give its file, or its line in quotes. No role changes." + changeLong,
		Example: "  sudo writ people add-key alice id_ed25519.pub",
	}, 2, 2, f, (*personChange).addKey)
	cmd.Flags().BoolVar(&f.raw, "raw", false, "the key makes plain Ed25519 signatures, as a program's standard library does")
	return cmd
}

type changeFlags struct {
	config       string
	yes, raw     bool
	secondPerson policychange.Answer
	policy       policychange.Options
}

func retiring() *changeFlags { return &changeFlags{policy: policychange.Options{Retires: true}} }

// A personChange changes one person in the policy.
type personChange struct {
	*app

	f      changeFlags
	conf   *config.Config
	policy policyDraft
	result changeResult
	done   string // says what has happened, once it is in force
}

// A changeResult is the output of a change.
type changeResult struct {
	Person        string   `json:"person"`
	Added         string   `json:"added_key,omitempty"`
	Revoked       []string `json:"revoked_keys,omitempty"`
	RevokedTokens []string `json:"revoked_tokens,omitempty"`
	Warnings      []string `json:"warnings,omitempty"`
	PolicySerial  uint64   `json:"policy_serial"` // of the policy in force

	policychange.Effect
}

// newChangeCmd completes a command whose first argument is a person. prepare gets the other arguments.
func (a *app) newChangeCmd(
	cmd *cobra.Command, least, most int, f *changeFlags, prepare func(*personChange, context.Context, []string) error,
) *cobra.Command {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return console.Usagef("write it as: writ people %s; see %s --help", cmd.Use, cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := a.openChange(cmd.Context(), *f, args[0])
		if err == nil {
			err = prepare(c, cmd.Context(), args[1:])
		}
		if err == nil {
			err = c.apply(cmd.Context())
		}
		return err
	}
	config.RegisterFlag(cmd.Flags(), &f.config)
	f.policy.Register(cmd.Flags())
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "make the change without asking")
	return cmd
}

func (a *app) openChange(ctx context.Context, f changeFlags, person string) (c *personChange, err error) {
	c = &personChange{app: a, f: f}
	if c.conf, err = config.Load(f.config, os.Environ()); err != nil {
		return nil, err
	}
	if c.policy, err = openPolicy(ctx, c.conf, f.policy); err != nil {
		return nil, err
	}
	c.policy.WarnAtStandby(a.Console)
	c.result.Person = c.policy.spellingOf(person)
	return c, errors.Join(c.policy.Check(), policychange.CheckWritable(c.policy.Path))
}

func (c *personChange) unknownPerson() error {
	return console.Usagef("the policy has no person %q; writ people lists them", c.result.Person)
}

func (c *personChange) revoke(_ context.Context, args []string) error {
	person := c.result.Person
	keys := c.policy.keysOf(person)
	if len(keys) == 0 {
		return c.unknownPerson()
	}
	key, err := chooseKey(person, keys, args, c.Now())
	if err != nil {
		return err
	}
	// A key that the file has already revoked may still be in force, after a run that couldn't reach the service.
	c.policy.revoke(person, key, c.Now())
	c.result.Revoked = []string{key.fingerprint}
	c.done = fmt.Sprintf("The %s is revoked, and the browsers of %s are signed out.\n"+
		"For a new phone, run: writ invite %[2]s", key, person)
	return nil
}

func (c *personChange) remove(ctx context.Context, _ []string) error {
	person := c.result.Person
	if err := c.findTokens(); err != nil {
		return err
	}

	keys := c.policy.keysOf(person)
	// The policy in force still has the person after a run that only changed the file.
	isKnown := len(keys) > 0 || len(c.result.RevokedTokens) > 0 || c.policy.InForce().Document().HasPerson(person, c.Now())
	if !isKnown && c.f.secondPerson != policychange.No {
		return c.unknownPerson()
	}

	alone, err := c.offerWorkingAlone(ctx)
	if err != nil {
		return err
	}
	if !isKnown && !alone {
		return c.unknownPerson()
	}

	for _, k := range keys {
		c.result.Revoked = append(c.result.Revoked, k.fingerprint)
	}
	for _, role := range c.policy.removePerson(person, c.Now()) {
		c.warn("the role %s has too few other holders, so it keeps the name %s, without a valid key", role, person)
	}
	c.done = person + " can no longer approve or sign in."
	return nil
}

// findTokens finds the tokens that a person may know: their own, and those of the programs that act for them.
func (c *personChange) findTokens() error {
	person := c.result.Person
	isTheirs := func(name, owner string) bool { return strings.EqualFold(cmp.Or(owner, name), person) }
	for _, t := range c.conf.Tokens {
		if isTheirs(t.Name, t.Owner) {
			c.warn("the token %s is only refused while %s is removed: delete it under tokens in the configuration", t.Name, person)
		}
	}
	for _, client := range c.conf.Clients.Certificates {
		if isTheirs(client.Name, client.Owner) {
			c.warn("the certificate %s is only refused while %s is removed: delete it under clients in the configuration",
				client.Name, person)
		}
	}

	if c.conf.TokensFile == "" {
		return nil
	}
	file, err := config.ReadTokens(c.conf.TokensFile)
	if err != nil {
		return err
	}
	for _, t := range file.Tokens {
		if isTheirs(t.Name, t.Owner) {
			c.result.RevokedTokens = append(c.result.RevokedTokens, t.Name)
		}
	}
	return nil
}

func (c *personChange) addKey(_ context.Context, args []string) error {
	person := c.result.Person
	if err := signedop.CheckName(person); err != nil {
		return console.Usagef("%v", err)
	}
	line, key, err := writfile.ReadPublicKey(args[0])
	if err != nil {
		return console.Usagef("%w", err)
	}
	format, kind := signedop.SSH, "SSH key"
	if c.f.raw {
		format, kind = signedop.Raw, "key"
		if _, err := signedop.ParseKey(line, format); err != nil {
			return console.Usagef("--raw: %w", err)
		}
	}
	if thisnode.IsClusterKey(line, nil) {
		c.warn("this is the cluster's own key, which has no passphrase: anyone who is root on a node can approve with it")
	}
	keys := c.policy.keysOf(person)
	switch i := slices.IndexFunc(keys, func(k listedKey) bool { return k.fingerprint == key.Fingerprint }); {
	case i < 0:
		c.policy.AddKey(person, gate.Key{Key: line, Format: format.String()})
	case !keys[i].isValid(c.Now()):
		return console.Usagef("%s has this key already, and it %s: make a new one",
			person, config.WhyKeyDoesNotCount(c.Now(), keys[i].Key))
	case c.f.raw && keys[i].Format != format.String():
		return console.Usagef("%s has this key already, for signatures of the format %s: make a new one", person, keys[i].Format)
	}

	c.result.Added = key.Fingerprint
	c.done = fmt.Sprintf("%s can now sign with the %s %s.", person, kind, shortKey(key.Fingerprint))
	if len(rolesOf(c.policy.Document(), person)) == 0 {
		c.done = fmt.Sprintf("%s now has the %s %s.", person, kind, shortKey(key.Fingerprint))
		c.warn("%s holds no role, so the key can't approve yet. To add them to the everyday role: writ invite %[1]s --no-passkey", person)
	}
	return nil
}

func (c *personChange) warn(format string, args ...any) {
	c.result.Warnings = append(c.result.Warnings, fmt.Sprintf(format, args...))
}

// apply shows the change, asks, and puts it in force.
func (c *personChange) apply(ctx context.Context) error {
	if err := c.policy.Check(); err != nil {
		return err
	}
	c.preview(ctx)
	if c.policy.Service() != nil && !c.f.policy.Retires { // nothing may keep people from writing a retirement
		if err := c.policy.AgreeToDraft(ctx, c.Console, !c.f.yes); err != nil {
			return err
		}
	}
	if err := c.ConfirmOrExit(ctx, c.f.yes, "Change it?", "Nothing was changed."); err != nil {
		return err
	}
	if err := c.policy.Write(); err != nil {
		return err
	}
	tokensErr := c.revokeTokens(ctx)
	serial, err := c.policy.Apply(ctx)
	if err := errors.Join(tokensErr, err); err != nil {
		return err
	}
	c.result.PolicySerial = serial
	return c.Show(c.result, func(w io.Writer) { fmt.Fprintln(console.SafeWriter{W: w}, c.done) })
}

func (c *personChange) preview(ctx context.Context) {
	r := &c.result
	r.Effect = c.policy.Effect(ctx, c.Now())
	r.Print(c.Err)
	if !c.policy.Changed() {
		c.Say("%s needs no change. The service will load it again.", c.policy.Path)
	}
	c.Say("")
	if len(r.Revoked) > 0 && c.policy.Changed() {
		c.Say("All browsers of %s will be signed out.", r.Person)
	}
	if len(r.RevokedTokens) > 0 {
		c.Say("These tokens will be revoked: %s", strings.Join(r.RevokedTokens, ", "))
	}
	console.PrintWarnings(console.SafeWriter{W: c.Err}, r.Warnings)
	r.Warnings = append(r.Warnings, r.Unmet...)
}

func (c *personChange) revokeTokens(ctx context.Context) error {
	if len(c.result.RevokedTokens) == 0 {
		return nil
	}

	_, warnings, err := instances.RevokeTokens(ctx, c.conf, c.Now(), c.result.RevokedTokens...)
	console.PrintWarnings(console.SafeWriter{W: c.Err}, warnings)
	c.result.Warnings = append(c.result.Warnings, warnings...)
	return err
}
