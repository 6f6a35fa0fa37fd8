package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const changeLong = `

The command shows the change first, and names each role that can no longer be met. It fails unless
the service has put the changed policy in force. Run it with sudo where the service runs.`

func newRevokeCmd(a *app) *cobra.Command {
	return a.newChangeCmd(&cobra.Command{
		Use: "revoke PERSON [KEY]", Short: "Retire a lost phone or key now",
		Long: `Revokes one key, and signs out all of the person's browsers. Approvals with that key no longer
count. KEY is the start of its fingerprint, as writ people shows it. You can omit KEY if the person
has only one key left.` + changeLong,
		Example: "  sudo writ people revoke alice\n  sudo writ people revoke alice rYc8Cz1T",
	}, 1, 2, (*personChange).revoke)
}

func newRemoveCmd(a *app) *cobra.Command {
	return a.newChangeCmd(&cobra.Command{
		Use: "remove PERSON", Short: "Remove a person, with their keys and tokens",
		Long: `Removes a person from the policy, and revokes their token and the tokens that act for them. It
never lowers a quorum: a role that has too few other holders keeps the name, and all of the
person's keys are revoked instead.` + changeLong,
		Example: "  sudo writ people remove ben",
	}, 1, 1, (*personChange).remove)
}

func newAddKeyCmd(a *app) *cobra.Command {
	return a.newChangeCmd(&cobra.Command{
		Use: "add-key PERSON FILE", Short: "Let a person sign in the terminal with an SSH key",
		Long:    "Adds a public SSH key to a person. Give its file, or its line in quotes. No role changes." + changeLong,
		Example: "  sudo writ people add-key alice id_ed25519.pub",
	}, 2, 2, (*personChange).addKey)
}

// A personChange changes one person in the policy.
type personChange struct {
	*app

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
	Affected      []string `json:"affected_requests,omitempty"`
	PolicySerial  uint64   `json:"policy_serial"` // of the policy in force
}

// newChangeCmd completes a command whose first argument is a person. prepare gets the other arguments.
func (a *app) newChangeCmd(
	cmd *cobra.Command, least, most int, prepare func(*personChange, context.Context, []string) error,
) *cobra.Command {
	var path string
	var yes bool
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return console.Usagef("write it as: writ people %s; see %s --help", cmd.Use, cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := a.openChange(path, args[0])
		if err == nil {
			err = prepare(c, cmd.Context(), args[1:])
		}
		if err == nil {
			err = c.apply(cmd.Context(), yes)
		}
		return err
	}
	config.RegisterFlag(cmd.Flags(), &path)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "make the change without asking")
	return cmd
}

func (a *app) openChange(configPath, person string) (c *personChange, err error) {
	c = &personChange{app: a}
	if c.conf, err = config.Load(configPath, os.Environ()); err != nil {
		return nil, err
	}
	if c.policy, err = readPolicyDraft(c.conf.Policy.Path); err != nil {
		return nil, err
	}
	c.result.Person = c.policy.spellingOf(person)
	return c, errors.Join(c.policy.Check(), checkPolicyWritable(c.policy.Path))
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
	if len(keys) == 0 && len(c.result.RevokedTokens) == 0 && !c.isStillInForce(ctx) {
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
	for _, t := range c.conf.Tokens {
		if t.Name == person || t.Owner == person {
			c.warn("the token %s stays valid: delete it under tokens in the configuration, and restart the service", t.Name)
		}
	}
	for _, client := range c.conf.Clients.Certificates {
		if client.Name == person || client.Owner == person {
			c.warn("the certificate %s stays valid: "+
				"delete it under clients in the configuration, and restart the service", client.Name)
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
		if t.Owner == person || (t.Name == person && t.Owner == "") {
			c.result.RevokedTokens = append(c.result.RevokedTokens, t.Name)
		}
	}
	return nil
}

// isStillInForce reports whether the service has the person, as after a run that only changed the file.
func (c *personChange) isStillInForce(ctx context.Context) bool {
	service, err := apiclient.Local(c.conf)
	if err != nil {
		return false
	}
	policy, err := service.Policy(ctx)
	return err == nil && slices.ContainsFunc(policy.Keys, func(k httpapi.PolicyKey) bool { return k.Person == c.result.Person })
}

func (c *personChange) addKey(_ context.Context, args []string) error {
	person := c.result.Person
	if err := signedop.CheckName(person); err != nil {
		return console.Usagef("%v", err)
	}
	line, key, err := readPublicKey(args[0])
	if err != nil {
		return console.Usagef("%w", err)
	}
	if thisnode.IsClusterKey(line, nil) {
		c.warn("this is the cluster's own key, which has no passphrase: anyone who is root on a node can approve with it")
	}
	keys := c.policy.keysOf(person)
	switch i := slices.IndexFunc(keys, func(k listedKey) bool { return k.fingerprint == key.Fingerprint }); {
	case i < 0:
		c.policy.addKey(person, gate.Key{Key: line, Format: signedop.SSH.String()})
	case !keys[i].isValid(c.Now()):
		return console.Usagef("%s has this key already, and it %s: make a new one",
			person, config.WhyKeyDoesNotCount(c.Now(), keys[i].Key))
	}
	if len(rolesOf(c.policy.Document(), person)) == 0 {
		c.warn("%s holds no role, so the key can't approve yet. To add them to the everyday role: writ invite %[1]s", person)
	}
	c.result.Added = key.Fingerprint
	c.done = fmt.Sprintf("%s can now sign with the SSH key %s.", person, shortKey(key.Fingerprint))
	return nil
}

func (c *personChange) warn(format string, args ...any) {
	c.result.Warnings = append(c.result.Warnings, fmt.Sprintf(format, args...))
}

// apply shows the change, asks, and puts it in force.
func (c *personChange) apply(ctx context.Context, yes bool) error {
	if err := c.policy.Check(); err != nil {
		return err
	}
	c.preview(ctx)
	if !yes {
		agreed, err := c.Confirm(ctx, "Change it?")
		if err != nil {
			return err
		}
		if !agreed {
			c.say("Nothing was changed.")
			return console.ExitWith(console.ExitFailed)
		}
	}
	// The files are changed even if the service is down, so that it doesn't start with a lost key.
	if err := c.policy.Write(); err != nil {
		return err
	}
	tokensErr := c.revokeTokens()
	serial, err := putInForce(ctx, c.conf, c.policy)
	if err := errors.Join(tokensErr, err); err != nil {
		return err
	}
	c.result.PolicySerial = serial
	return c.Show(c.result, func(w io.Writer) { fmt.Fprintln(console.SafeWriter{W: w}, c.done) })
}

func (c *personChange) preview(ctx context.Context) {
	r := &c.result
	if c.policy.Changed() {
		c.say("This will be changed in %s:\n%s\n", c.policy.Path, c.policy.Difference())
	} else {
		c.say("%s needs no change. The service will load it again.", c.policy.Path)
	}
	if len(r.Revoked) > 0 && c.policy.Changed() {
		c.say("All browsers of %s will be signed out.", r.Person)
	}
	if len(r.RevokedTokens) > 0 {
		c.say("These tokens will be revoked: %s", strings.Join(r.RevokedTokens, ", "))
	}
	r.Affected = c.sayLostApprovals(ctx, c.conf, r.Revoked)
	r.Warnings = append(r.Warnings, c.policy.newShortages(c.Now())...)
	console.PrintWarnings(console.SafeWriter{W: c.Err}, r.Warnings)
}

func (c *personChange) revokeTokens() error {
	if len(c.result.RevokedTokens) == 0 {
		return nil
	}
	return c.conf.ChangeTokens(func(file *config.TokensFile) error {
		file.Tokens = slices.DeleteFunc(file.Tokens, func(t config.TokenEntry) bool {
			return slices.Contains(c.result.RevokedTokens, t.Name)
		})
		return nil
	})
}

// putInForce has the service load a written policy, and returns its serial. A signal wouldn't say whether that has worked.
func putInForce(ctx context.Context, c *config.Config, p policyDraft) (serial uint64, err error) {
	if serial, err = reload(ctx, c, p); err != nil {
		return 0, fmt.Errorf("%s has the change, but it is NOT in force: %w. Correct that, and run this command again", p.Path, err)
	}
	return serial, nil
}

func reload(ctx context.Context, c *config.Config, p policyDraft) (serial uint64, err error) {
	if files.Missing(c.SocketPath()) {
		return 0, fmt.Errorf("no service listens at %s, so start the service", c.SocketPath())
	}
	file, err := config.ReadPolicy(p.Path)
	if err != nil {
		return 0, err
	}
	service, err := apiclient.Local(c)
	if err != nil {
		return 0, err
	}
	reply, err := service.Do(ctx, http.MethodPost, "/v1/policy/reload", map[string]op.Digest{"policy_sha256": file.Source})
	if err != nil {
		return 0, err
	}
	if reply.Problem != nil {
		return 0, reply.Problem
	}
	inForce, err := service.Policy(ctx)
	if err != nil {
		return 0, err
	}
	if want, _ := p.Document().Digest(); inForce.SHA256 != want { // it has compiled, so it has a digest
		return 0, errors.New("the file was changed again meanwhile")
	}
	return inForce.Serial, nil
}

// sayLostApprovals names the open requests that were approved with some keys, and returns those lines.
func (a *app) sayLostApprovals(ctx context.Context, c *config.Config, fingerprints []string) (lines []string) {
	if len(fingerprints) == 0 {
		return nil
	}
	service, err := apiclient.Local(c)
	if err != nil {
		return nil // putting the policy in force reports it
	}
	open, err := service.OpenRequests(ctx)
	if err != nil {
		a.say("Open requests may lose an approval. The service can't say which: %v", err)
		return nil
	}
	for i := range open {
		r := &open[i]
		for _, approval := range r.Approvals {
			if slices.Contains(fingerprints, approval.Key) {
				lines = append(lines, fmt.Sprintf("%.8s  %s of %s: the approval of %s no longer counts",
					r.Nonce, r.Class, apiclient.TargetText(r.Target, r.Name), approval.Person))
			}
		}
	}
	if len(lines) > 0 {
		a.say("This affects open requests:\n\n  %s\n", strings.Join(lines, "\n  "))
	}
	return lines
}
