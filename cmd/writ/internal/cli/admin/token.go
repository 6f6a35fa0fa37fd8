package admin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

//nolint:gosec // contains no token
const tokenLong = `Creates and revokes the tokens of a service's callers. The file tokens_file of the configuration
keeps their SHA-256 and scopes. The service reloads it within a second. A revoked token is
rejected from then on, and open streams of its holder end within fifteen seconds.

No token is enough for a destructive operation: that takes signatures. The scopes are

  submit    submit writs
  read      see operations, follow the ledger, read metrics
  resolve   submit signed resolutions
  void      void writs, without a signature
  request   ask for operations that people then approve, and see and withdraw own requests;
            enough for scripts
  agent     for an AI agent (writ mcp): find guests, and ask for operations. Approvers see that an
            agent asks, and it has at most five open requests
  backup    copy and export the ledger, which contains writs that can still be submitted`

func newTokenCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Make and revoke the tokens of callers", Long: tokenLong,
	}
	cmd.AddCommand(newTokenCreateCmd(a), newTokenLsCmd(a), newTokenRevokeCmd(a))
	return cmd
}

type tokenFlags struct {
	config, out, owner string
	scopes             []string
	expires            time.Duration
	web, replace       bool
}

// A tokenView is the output about a token. Token is only set when it is created.
type tokenView struct {
	Name    string        `json:"name"`
	Scopes  []route.Scope `json:"scopes"`
	Owner   string        `json:"owner,omitempty"`
	SHA256  string        `json:"sha256,omitempty"` // empty if the caller only has links
	Created time.Time     `json:"created"`
	Expires *time.Time    `json:"expires,omitempty"`
	Expired bool          `json:"expired,omitempty"`
	// Ended means that its person was removed from the policy.
	Ended bool `json:"ended,omitempty"`
	// Browsers counts the links of the last month. Each may have signed a browser in.
	Browsers int    `json:"browsers,omitzero"`
	Token    string `json:"token,omitempty"`
	File     string `json:"token_file,omitempty"` // contains the token
	// Warnings are only set when it is created.
	Warnings []string `json:"warnings,omitempty"`
}

func viewToken(t config.TokenEntry, now time.Time) tokenView {
	v := tokenView{
		Name:     t.Name,
		Scopes:   t.Scopes,
		Owner:    t.Owner,
		Created:  t.Created.UTC().Truncate(time.Second),
		Browsers: len(t.Links),
	}
	if t.SHA256 != (op.Digest{}) {
		v.SHA256 = t.SHA256.String()
	}
	if !t.Expires.IsZero() {
		at := t.Expires.UTC()
		v.Expires, v.Expired = &at, !now.Before(at)
	}
	return v
}

func newTokenCreateCmd(a *app) *cobra.Command {
	var f tokenFlags
	cmd := &cobra.Command{
		Use:   "create NAME --scope SCOPE,...|--web|--replace",
		Short: "Make a token, or a link to sign in with, and show it once",
		Long: `Creates a token for a caller, whose name goes on record with its submissions. The token is printed
once, or written to a file with --out; only its SHA-256 is kept.

If a script requests operations for a person, name the person with --owner. They count as the
requester, so they can't approve these requests unless the role allows that. If the token declines an
operation or keeps a guest, the record names the token, not its owner.

With --replace, an existing caller gets a new secret, and the old one stops working. The caller keeps
its browsers and passkeys, and its scopes unless you give others. Without --expires, it no longer expires.

With --web it prints a link that signs a person in to the web page. The link works once, for ten
minutes, and the browser stays signed in for 30 days. Another browser needs another link, or a
passkey. Revoking the name signs all of them out. The default scopes are read, submit, request, resolve and void.`,
		Example: `  writ token create controller --scope submit,read --out controller.token
  writ token create prometheus --scope read --expires 365d
  writ token create prometheus --replace --expires 365d
  writ token create bot --scope request --owner alice --out bot.token
  writ token create claude --scope agent --owner alice --out claude.token
  writ token create alice --web`,
		Args: console.OneArg("the caller's name"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.createToken(cmd.Context(), f, args[0]) },
	}

	config.RegisterFlag(cmd.Flags(), &f.config)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.scopes, "scope", nil,
		"what the caller may do: submit, read, resolve, void, request, agent, backup (required without --web or --replace)")
	fl.BoolVar(&f.web, "web", false, "print a link with which a person signs in to the web page")
	fl.BoolVar(&f.replace, "replace", false, "give an existing caller a new secret and expiry")
	fl.StringVar(&f.owner, "owner", "", "the person for whom the caller acts, as named in the policy")
	fl.DurationVar(&f.expires, "expires", 0, "how long it is valid, such as 12h, 90d or 2w; 0: until it is revoked")
	fl.StringVarP(&f.out, "out", "o", "", "write the token to this new file, readable by you alone, in place of showing it")
	console.Complete(cmd, "scope", route.Scopes())
	return cmd
}

func (f tokenFlags) check(name string) error {
	if err := signedop.CheckName(name); err != nil {
		return console.Usagef("%v", err)
	}
	if f.web && f.replace {
		return console.Usagef("--web can't be combined with --replace: a new link needs no new secret")
	}
	if len(f.scopes) == 0 && !f.web && !f.replace {
		return console.Usagef("--scope is required: " +
			"what the caller may do, some of submit, read, resolve, void, request, agent, backup")
	}
	if len(f.scopes) > 1 && slices.Contains(f.scopes, string(route.ScopeAgent)) {
		return console.Usagef("--scope: agent stands alone, so that the agent can only ask")
	}
	if f.owner != "" {
		if err := signedop.CheckName(f.owner); err != nil {
			return console.Usagef("--owner: %v", err)
		}
	}
	if f.expires < 0 {
		return console.Usagef("--expires: %s is in the past", f.expires)
	}
	return nil
}

func (a *app) createToken(ctx context.Context, f tokenFlags, name string) error {
	if err := f.check(name); err != nil {
		return err
	}

	c, err := config.LoadWithTokensFile(f.config)
	if err != nil {
		return err
	}
	if err := files.CheckNew(f.out); err != nil {
		return err
	}

	entry := config.TokenEntry{Name: name, Owner: f.owner, Created: a.Now().UTC()}
	for _, s := range f.scopes {
		entry.Scopes = append(entry.Scopes, route.Scope(s))
	}
	if f.expires > 0 {
		entry.Expires = entry.Created.Truncate(time.Second).Add(f.expires)
	}
	if err := route.CheckScopes(entry.Scopes); err != nil && len(f.scopes) > 0 {
		return console.Usagef("--scope: %v", err)
	}

	if err := instances.DropRevoked(ctx, c); err != nil {
		return err
	}
	if f.web {
		return a.createLink(ctx, f, c, entry)
	}

	secret := config.NewSecret()
	entry.SHA256 = op.DigestOf([]byte(secret))
	out := secretFile{path: f.out}
	save := func() error { return out.save(secret) }
	var old op.Digest
	if f.replace {
		entry, old, err = c.ReplaceToken(entry, save)
	} else {
		err = c.AddToken(entry, save)
	}
	if err != nil {
		return out.discard(err)
	}

	v := viewToken(entry, a.Now())
	if f.replace {
		v.Warnings = append(instances.WithdrawSecret(ctx, c, a.Now(), entry, old), newSecretWarnings(c)...)
		v.Ended = slices.Contains(endedTokens(ctx, c, []config.TokenEntry{entry}, a.Now()), name)
	}
	v.Warnings = slices.Concat(ownerWarnings(c, entry.Owner), restartWarnings(ctx, c), v.Warnings)
	v.File = f.out
	if f.out == "" {
		v.Token = secret
		a.ShowsSecret = true
	}
	return a.Show(v, func(w io.Writer) { createdText(w, v) })
}

// newSecretWarnings warns that other instances lack a new secret.
func newSecretWarnings(c *config.Config) []string {
	if !c.Store.Remote() {
		return nil
	}
	return []string{fmt.Sprintf("other instances don't accept the new secret until you copy %s to them", c.TokensFile)}
}

// ownerWarnings warns if the policy doesn't know a caller's owner, who could then approve the
// caller's requests.
func ownerWarnings(c *config.Config, owner string) []string {
	policy := config.PolicyOrNil(c.Policy.Path)
	if owner == "" || policy == nil {
		return nil
	}
	if policy.Document().WarnAboutRequester(owner) != nil {
		return []string{fmt.Sprintf("the caller's owner: %q is not among the policy's people. If you mean one of them, "+
			"create the token with their name as the policy spells it. Otherwise they can approve their own requests", owner)}
	}
	return nil
}

// restartWarnings warns if the running service was started without tokens. Only a restart applies the key tokens_file.
func restartWarnings(ctx context.Context, c *config.Config) []string {
	ctx, cancel := context.WithTimeout(ctx, 2*route.BriefRead)
	defer cancel()

	service, err := apiclient.Local(c)
	if err != nil {
		return nil
	}
	if session, err := service.Session(ctx); err != nil || !session.Tokenless {
		return nil
	}
	return []string{"the service was started without tokens, so every user of this machine still has all scopes. " +
		"Restart the service to turn tokens on"}
}

func createdText(w io.Writer, v tokenView) {
	defer console.PrintWarnings(w, v.Warnings)
	whose := v.Name
	if v.Owner != "" {
		whose += ", who acts for " + v.Owner
	}
	fmt.Fprintf(w, "token of %s (%s), good %s\n", whose, console.List(v.Scopes), untilText(v))
	if v.Owner == "" && (slices.Contains(v.Scopes, route.ScopeRequest) || slices.Contains(v.Scopes, route.ScopeAgent)) {
		// Without an owner, the service can't connect a script with its person.
		fmt.Fprintf(w, "Whatever it asks for is requested by %s. "+
			"If it asks for a person, make it with --owner, or that person can approve it.\n", v.Name)
	}
	if v.Token == "" {
		fmt.Fprintf(w, "It is in %s and nowhere else.\n", v.File)
		return
	}
	fmt.Fprintf(w, "\n%s\n\nIt is shown this once; only its SHA-256 is kept.\n", v.Token)
}

func untilText(v tokenView) string {
	switch {
	case v.Ended:
		return "no more: " + cmp.Or(v.Owner, v.Name) + " was removed from the policy"
	case v.Expires == nil:
		return "until it is revoked"
	case v.Expired:
		return "no more: it expired at " + console.Time(*v.Expires)
	}
	return "until " + console.Time(*v.Expires)
}

func newTokenLsCmd(a *app) *cobra.Command {
	var f tokenFlags
	cmd := &cobra.Command{
		Use: "ls", Short: "List the tokens", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := config.LoadWithTokensFile(f.config)
			if err != nil {
				return err
			}
			file, err := config.ReadTokens(c.TokensFile)
			if err != nil {
				return err
			}
			views, ended := make([]tokenView, len(file.Tokens)), endedTokens(cmd.Context(), c, file.Tokens, a.Now())
			for i, t := range file.Tokens {
				views[i] = viewToken(t, a.Now())
				views[i].Ended = slices.Contains(ended, t.Name)
			}
			return a.Show(map[string]any{"tokens": views}, func(w io.Writer) { tokensText(w, views, len(c.Tokens)) })
		},
	}
	config.RegisterFlag(cmd.Flags(), &f.config)
	return cmd
}

func tokensText(w io.Writer, views []tokenView, inline int) {
	if len(views) == 0 {
		fmt.Fprintln(w, "There is no token; writ token create creates one.")
	} else {
		t := console.NewTable(w)
		fmt.Fprintln(t, "NAME\tSCOPES\tMADE\tGOOD\tBROWSERS\tOWNER")
		for _, v := range views {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\n",
				v.Name, console.List(v.Scopes), console.Time(v.Created), untilText(v), v.Browsers, cmp.Or(v.Owner, "-"))
		}
		_ = t.Flush()
	}
	if inline > 0 {
		fmt.Fprintf(w, "The configuration has %d more under tokens.\n", inline)
	}
}

// withWarnings adds the field warnings to a command's result, if there are any.
func withWarnings(result map[string]any, warnings []string) map[string]any {
	if len(warnings) > 0 {
		result["warnings"] = warnings
	}
	return result
}

func newTokenRevokeCmd(a *app) *cobra.Command {
	var f tokenFlags
	cmd := &cobra.Command{
		Use: "revoke NAME", Short: "Revoke a caller's token", Args: console.OneArg("the caller's name"),
		Long: `Revokes a caller's token and signs out all of the caller's browsers. Passkeys that the person has
now can't sign in again, even after a new link. They can still approve: to retire a lost device,
run writ people revoke. Without any tokens, the service only accepts client certificates.

To give a caller a new secret and keep the rest, run writ token create NAME --replace.

Instances that share the ledger refuse the token within ten seconds.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := config.LoadWithTokensFile(f.config)
			if err != nil {
				return err
			}

			found, warnings, err := instances.RevokeTokens(cmd.Context(), c, a.Now(), args[0])
			if err != nil {
				return err
			}
			if found == 0 {
				return fmt.Errorf("no token of %s is in %s; writ token ls lists them", args[0], c.TokensFile)
			}

			console.PrintWarnings(console.SafeWriter{W: a.Err}, warnings)
			return a.Show(withWarnings(map[string]any{"revoked": args[0]}, warnings), func(w io.Writer) {
				fmt.Fprintf(w, "revoked the token of %s\nIts browsers are signed out, and its present passkeys can't sign in again.\n", args[0])
			})
		},
	}

	config.RegisterFlag(cmd.Flags(), &f.config)
	return cmd
}
