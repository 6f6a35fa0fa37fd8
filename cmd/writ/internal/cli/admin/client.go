package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/domain/signedop"
)

// A gatewayClientView is the output about a client. Token is only set when it is created.
type gatewayClientView struct {
	Name       string    `json:"name"`
	Credential string    `json:"credential"`
	Created    time.Time `json:"created"`
	// GatewayOnly means that the host doesn't accept the client's secret.
	GatewayOnly bool   `json:"gateway_only"`
	Token       string `json:"token,omitempty"`
	File        string `json:"token_file,omitempty"` // contains the token

	standingpreset.Result
	policychange.Effect
}

func viewGatewayClient(c config.GatewayClient) gatewayClientView {
	created := c.Created.UTC().Truncate(time.Second)
	return gatewayClientView{Name: c.Name, Credential: c.Credential, Created: created, GatewayOnly: c.Secret != ""}
}

type gatewayClientFlags struct {
	config, credential, secretFile, out string

	cleanup cleanupFlags
}

func newGatewayClientAddCmd(a *app) *cobra.Command {
	var f gatewayClientFlags
	cmd := &cobra.Command{
		Use:   "add NAME --credential USER@REALM!TOKEN",
		Short: "Give a credential a name, or hide it behind the gateway",
		Long: `Names a credential of the host. A client can have several: add the new one under the same name
before you remove the old one.

With --secret-file, writ keeps the token's secret and creates another one that only works at the
gateway. With that one, the client can't bypass writ. If the client has known the token's secret,
recreate the token first: pveum user token remove, then add.

On a terminal, it offers a standing order with undo. Guests that the client has made and removes then
go into the recycle bin, and are destroyed on their day without an approval. Scripts ask for that
with --undo. For a tool that rotates snapshots, give their names with --snapshots instead, or use
--own-snapshots if the names have nothing in common. To add an order later, run the command again
with the same credential.`,
		Example: `  writ gateway client add terraform --credential terraform@pve!ci --undo 14d
  writ gateway client add autosnap --credential snap@pve!cron --snapshots 'auto*'
  writ gateway client add terraform --credential terraform@pve!ci \
      --secret-file ci.secret --out terraform.token`,
		Args: console.OneArg("the client's name"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.addGatewayClient(cmd.Context(), f, args[0]) },
	}

	config.RegisterFlag(cmd.Flags(), &f.config)
	fl := cmd.Flags()
	fl.StringVar(&f.credential, "credential", "",
		"the user, user@realm, or API token, user@realm!token, as the host knows it (required)")
	fl.StringVar(&f.secretFile, "secret-file", "",
		"file with the API token's secret, for writ to keep: the client gets another one")
	fl.StringVarP(&f.out, "out", "o", "",
		"write the client's token to this new file, readable by you alone, in place of showing it")
	f.cleanup.register(cmd)
	return cmd
}

var credentialForm = regexp.MustCompile(`^[^\s:/!;%=]+@[A-Za-z][A-Za-z0-9.\-_]+(![A-Za-z][A-Za-z0-9.\-_]+)?$`)

func (f *gatewayClientFlags) check(name string) error {
	if err := signedop.CheckName(name); err != nil {
		return console.Usagef("%v", err)
	}
	if strings.Contains(name, "@") {
		return console.Usagef("%q has an @ in it, as users of the host have: choose another name", name)
	}
	switch {
	case f.credential == "":
		return console.Usagef("--credential is required: user@realm, or user@realm!token")
	case !credentialForm.MatchString(f.credential):
		return console.Usagef("--credential: %q is neither a user, user@realm, nor an API token, user@realm!token", f.credential)
	case f.secretFile != "" && !strings.Contains(f.credential, "!"):
		return console.Usagef("--secret-file goes with an API token, and %s is a user", f.credential)
	case f.out != "" && f.secretFile == "":
		return console.Usagef("--out goes with --secret-file: without it no token is made")
	}
	return nil
}

func (a *app) addGatewayClient(ctx context.Context, f gatewayClientFlags, name string) error {
	if err := f.check(name); err != nil {
		return err
	}
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}

	plan, err := a.planCleanup(ctx, c, f.cleanup, name)
	if err != nil {
		return err
	}
	if err := instances.DropRevoked(ctx, c); err != nil {
		return err
	}
	v, err := a.nameClient(ctx, c, f, name, plan != nil)
	if err != nil {
		return err
	}

	if plan != nil {
		v.Effect = plan.effect
		if v.Result, err = a.allowCleanup(ctx, plan); err != nil {
			flag := "--undo " + plan.signing.Order.Undo
			if only := plan.signing.Order.Only; only.OwnSnapshots {
				flag = "--own-snapshots"
			} else if len(only.Snapshots) > 0 {
				flag = "--snapshots '" + strings.Join(only.Snapshots, ",") + "'"
			}
			err = fmt.Errorf("the client has its name, but no standing order: %w\n"+
				"To try again: writ gateway client add %s --credential '%s' %s", err, name, f.credential, flag)
		}
	}

	// This is the only chance to show the token, so show it even after an error.
	a.ShowsSecret = v.Token != ""
	return errors.Join(a.Show(v, func(w io.Writer) { gatewayClientText(w, v) }), err)
}

// nameClient adds a client to the file. If mayExist, a client that has this credential already stays as it is.
func (a *app) nameClient(
	ctx context.Context, c *config.Config, f gatewayClientFlags, name string, mayExist bool,
) (v gatewayClientView, err error) {
	entry := config.GatewayClient{Name: name, Credential: f.credential, Created: a.Now().UTC()}
	var own string // the secret that only works at the gateway
	if f.secretFile != "" {
		if err := files.CheckNew(f.out); err != nil {
			return v, err
		}
		secret, err := files.ReadToken(f.secretFile)
		if err != nil {
			return v, fmt.Errorf("--secret-file: %w", err)
		}
		if err := a.checkAtHost(ctx, c, f.credential+"="+string(secret)); err != nil {
			return v, fmt.Errorf("--secret-file: %w", err)
		}
		entry, own = config.NewGatewayToken(name, f.credential, string(secret), a.Now())
	}

	out := secretFile{path: f.out}
	err = c.ChangeGatewayClients(func(file *config.GatewayClients) error {
		for _, other := range file.Clients {
			if other.Credential == f.credential {
				if mayExist && other.Name == name && f.secretFile == "" {
					entry = other
					return nil
				}
				return fmt.Errorf("%s belongs to client %s: "+
					"remove it first (writ gateway client remove %s --credential '%s')",
					f.credential, other.Name, other.Name, f.credential)
			}
		}
		file.Clients = append(file.Clients, entry)
		return nil
	}, func() error {
		return out.save(f.credential + "=" + own)
	})
	if err != nil {
		return v, out.discard(err)
	}

	v = viewGatewayClient(entry)
	v.File = f.out
	if own != "" && f.out == "" {
		v.Token = f.credential + "=" + own
	}
	return v, nil
}

// checkAtHost returns an error if the host rejects an API token.
func (a *app) checkAtHost(ctx context.Context, c *config.Config, token string) error {
	host, known, err := pvehost.ActiveEndpoint(ctx, c)
	if err != nil {
		return err
	}
	transport := gateway.NewTransport(known, localenv.Dial)
	defer transport.Close()
	callers := gateway.NewCallers(gateway.CallersConfig{Host: host, Transport: transport, Now: a.Now})
	r := &http.Request{Method: http.MethodGet, Header: http.Header{"Authorization": {"PVEAPIToken=" + token}}}
	_, err = callers.Identify(ctx, r)
	if _, refused := errors.AsType[*gateway.Refusal](err); refused {
		return errors.New("the host rejects the token with this secret: check that it exists and is enabled")
	}
	return err
}

func gatewayClientText(w io.Writer, v gatewayClientView) {
	fmt.Fprintf(w, "%s is %s\n", v.Credential, v.Name)
	switch {
	case v.Token != "":
		fmt.Fprintf(w, "\n%s\n\nThe client uses this token at the gateway. "+
			"It is shown only once, and doesn't work at the host.\n", v.Token)
	case v.File != "":
		fmt.Fprintf(w, "The client uses the token in %s at the gateway. It doesn't work at the host.\n", v.File)
	}
	v.Text(w)
}

func newGatewayClientLsCmd(a *app) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "ls", Short: "List the clients that have names", Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			c, err := config.Load(path, os.Environ())
			if err != nil {
				return err
			}
			file, err := c.ReadGatewayClients()
			if err != nil {
				return err
			}
			views := make([]gatewayClientView, len(file.Clients))
			for i, client := range file.Clients {
				views[i] = viewGatewayClient(client)
			}
			return a.Show(map[string]any{"clients": views}, func(w io.Writer) { gatewayClientsText(w, views) })
		},
	}
	config.RegisterFlag(cmd.Flags(), &path)
	return cmd
}

func gatewayClientsText(w io.Writer, views []gatewayClientView) {
	if len(views) == 0 {
		fmt.Fprintln(w, "No client has a name; writ gateway client add adds one.")
		return
	}
	t := console.NewTable(w)
	fmt.Fprintln(t, "NAME\tCREDENTIAL\tSINCE\tSECRET WORKS")
	for _, v := range views {
		where := "at the host, too"
		if v.GatewayOnly {
			where = "only at the gateway"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", v.Name, v.Credential, console.Time(v.Created), where)
	}
	_ = t.Flush()
}

func newGatewayClientRemoveCmd(a *app) *cobra.Command {
	var f gatewayClientFlags
	cmd := &cobra.Command{
		Use: "remove NAME", Short: "Take a client's name away, and the tokens made for it",
		Long: `Removes a name from all its credentials, or from one. A token that only worked at the gateway no
longer works. Other credentials keep working without a name; to lock a client out, remove its
token from the host. Instances that share the ledger follow within ten seconds.`,
		Args: console.OneArg("the client's name"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.removeGatewayClient(cmd.Context(), f, args[0]) },
	}
	config.RegisterFlag(cmd.Flags(), &f.config)
	cmd.Flags().StringVar(&f.credential, "credential", "", "remove only this credential")
	cmd.Flags().BoolVarP(&f.cleanup.yes, "yes", "y", false, "do not ask, even if standing orders then apply again")
	return cmd
}

func (a *app) removeGatewayClient(ctx context.Context, f gatewayClientFlags, name string) error {
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}

	isRemoved := func(g config.GatewayClient) bool {
		return g.Name == name && (f.credential == "" || f.credential == g.Credential)
	}
	// Scripts aren't asked, because released versions had no --yes.
	if a.listRevivedOrders(ctx, c, isRemoved) && a.CanAsk() && !f.cleanup.yes {
		if ok, err := a.Confirm(ctx, "Remove the name anyway?"); !ok {
			return cmp.Or(err, errors.New("the client keeps its name"))
		}
	}

	removed, warnings, err := instances.RemoveClients(ctx, c, a.Now(), isRemoved)
	if err != nil {
		return err
	}
	if len(removed) == 0 {
		return fmt.Errorf("no such client is in %s; writ gateway client ls lists them", c.Serve.ProxmoxClientsFile)
	}

	console.PrintWarnings(console.SafeWriter{W: a.Err}, warnings)
	return a.Show(withWarnings(map[string]any{"removed": name, "credentials": removed}, warnings), func(w io.Writer) {
		fmt.Fprintf(w, "%s: name removed\n", strings.Join(removed, ", "))
	})
}

// listRevivedOrders names the standing orders that apply again once some credentials lose their name. It reports whether it found any.
func (a *app) listRevivedOrders(ctx context.Context, c *config.Config, isRemoved func(config.GatewayClient) bool) (found bool) {
	const title = "Without the name, these standing orders apply again. writ standing void ends them:"
	file, unreadable := c.ReadGatewayClients()
	service, err := apiclient.Local(c)
	if unreadable != nil || err != nil {
		return false
	}
	for _, g := range file.Clients {
		if isRemoved(g) && a.listOrdersOf(ctx, service, g.Credential, title) {
			found = true
		}
	}
	return found
}
