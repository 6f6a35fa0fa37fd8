package apiclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/internal/durable"
)

// Commands returns login and logout.
func Commands(c *console.Console) []*cobra.Command {
	return []*cobra.Command{newLoginCmd(c), newLogoutCmd(c)}
}

// A loginResult is the output of login.
type loginResult struct {
	URL      string   `json:"url"`
	Name     string   `json:"name"`
	Key      string   `json:"key,omitempty"` // its file or fingerprint
	File     string   `json:"file"`
	Warnings []string `json:"warnings,omitempty"`
}

func newLoginCmd(c *console.Console) *cobra.Command {
	var f Flags
	var l login
	cmd := &cobra.Command{
		Use: "login URL", Short: "Store the service's address, your token and your key",
		Long: `Checks your token with the service, and stores it with the address and the name of your signing key.
Other commands then need no flags for them. It asks for the token if the service needs one. The
service's administrator creates it: sudo writ token create NAME --scope read,submit,request,resolve,void

Without --key, it looks in ~/.ssh for a key that the policy lists for you. The key stays where it is.

On the service's machine, use sudo instead. writ logout deletes what was stored.`,
		Example: "  writ login https://writ.example.org\n  writ login https://writ.example.org --token-file ben.token --key ~/.ssh/writ",
		Args:    console.OneArg("the service's address, such as https://writ.example.org"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := console.OneOf(cmd, "key", "agent-key"); err != nil {
				return err
			}

			f.URL = pageAddress(args[0])
			r, err := logIn(cmd.Context(), c, f, l)
			if err != nil {
				return err
			}
			return c.Show(r, func(w io.Writer) { r.text(console.SafeWriter{W: w}) })
		},
	}

	f.registerCredentials(cmd)
	cmd.Flags().StringVar(&l.Key, "key", "", "file of the private key that you approve with")
	cmd.Flags().StringVar(&l.AgentKey, "agent-key", "", "fingerprint (SHA256:...) of a key of the ssh-agent that you approve with")
	return cmd
}

// pageAddress accepts an address as people type it, or copy it from their browser.
func pageAddress(given string) string {
	address, _, _ := strings.Cut(strings.TrimSpace(given), "#")
	if !strings.Contains(address, "://") {
		return "https://" + address
	}
	return address
}

func logIn(ctx context.Context, c *console.Console, f Flags, l login) (loginResult, error) {
	service, err := f.connect()
	if err != nil {
		return loginResult{}, err
	}

	s, err := service.Session(ctx)
	if p, ok := errors.AsType[*route.Problem](err); ok && p.Status == http.StatusUnauthorized && service.token == nil {
		if service.token, err = askToken(ctx, c, service.Base); err == nil {
			s, err = service.Session(ctx)
		}
	}
	if err != nil {
		return loginResult{}, err
	}

	r := loginResult{URL: service.Base, Name: cmp.Or(s.Person, s.Name)}
	l.URL = service.Base
	l.Token = string(service.token)
	l.CAFile = f.caFile
	l.CertFile = f.certFile
	l.KeyFile = f.keyFile
	if l.Token != "" {
		r.Warnings = unencrypted(l.URL)
	}

	policy, _ := service.Policy(ctx) // a token that can only make requests can't read the policy
	warning, err := l.chooseKey(r.Name, policy.Keys)
	if err != nil {
		return loginResult{}, err
	}
	if warning != "" {
		r.Warnings = append(r.Warnings, warning)
	}

	for _, path := range []*string{&l.CAFile, &l.CertFile, &l.KeyFile, &l.Key} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return loginResult{}, err
		}
	}

	r.Key = l.Key + l.AgentKey
	r.File, err = l.save()
	return r, err
}

// unencrypted returns a warning if a token for an address would cross the network in plain text.
func unencrypted(address string) []string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" {
		return nil
	}
	if u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback() {
		return nil
	}
	return []string{"your token is sent unencrypted: ask the service's administrator for an address with https"}
}

func askToken(ctx context.Context, c *console.Console, address string) ([]byte, error) {
	if !c.JSON {
		console.PrintWarnings(c.Err, unencrypted(address)) // while people can still stop
	}
	if !c.CanAsk() {
		return nil, console.Usagef(
			"the service needs a token: name its file with --token-file. " +
				"The service's administrator creates one: writ token create",
		)
	}
	typed, err := c.AskSecret(ctx, "Your token: ")
	token := strings.TrimSpace(string(typed))
	if err == nil && (token == "" || strings.Contains(token, "://")) {
		err = errors.New("that is not a token. The service's administrator creates one with writ token create, without --web")
	}
	return []byte(token), err
}

// chooseKey checks the key that was named, or else looks for one of the person's.
func (l *login) chooseKey(person string, listed []httpapi.PolicyKey) (warning string, err error) {
	find := func(fingerprint string) int {
		return slices.IndexFunc(listed, func(k httpapi.PolicyKey) bool { return k.Fingerprint == fingerprint && k.Counts })
	}

	if l.Key == "" && l.AgentKey == "" {
		home, _ := localenv.Home()
		public, _ := filepath.Glob(filepath.Join(home, ".ssh", "*.pub"))
		for _, path := range public {
			path = strings.TrimSuffix(path, ".pub")
			if i := find(writfile.FingerprintOf(path)); i >= 0 && listed[i].Person == person {
				l.Key, l.Format = path, listed[i].Format
				break
			}
		}
		return "", nil
	}

	fingerprint := l.AgentKey
	if l.Key != "" {
		if _, err := files.Read(l.Key, writfile.MaxKeyFileBytes); err != nil {
			return "", fmt.Errorf("--key: %w", err)
		}
		if fingerprint = writfile.FingerprintOf(l.Key); fingerprint == "" {
			return "", fmt.Errorf(
				"--key: %s is not a private key that writ can read: "+
					"give the file without .pub, or --agent-key for a FIDO key",
				l.Key,
			)
		}
	}

	if i := find(fingerprint); i >= 0 {
		l.Format = listed[i].Format
	} else if len(listed) > 0 {
		warning = "the policy doesn't count the key " + fingerprint + ", so you can't approve with it yet"
	}
	return warning, nil
}

func (r loginResult) text(w io.Writer) {
	fmt.Fprintf(w, "You are logged in to %s as %s.\n", r.URL, r.Name)
	if r.Key != "" {
		fmt.Fprintf(w, "You approve with the key %s.\n", r.Key)
	} else {
		fmt.Fprintln(w, "No signing key is stored. To approve here, log in again with --key FILE.")
	}
	console.PrintWarnings(w, r.Warnings)
	fmt.Fprintf(w, "This is stored in %s.\nNext: writ status\n", r.File)
}

func newLogoutCmd(c *console.Console) *cobra.Command {
	return &cobra.Command{
		Use: "logout", Short: "Delete what writ login has stored", Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			path, err := loginPath()
			if err == nil {
				err = durable.Remove(path)
			}
			if err != nil {
				return err
			}
			return c.Show(map[string]string{"file": path}, func(w io.Writer) {
				fmt.Fprintln(w, "You are logged out. The token stays valid until it is revoked: writ token revoke")
			})
		},
	}
}
