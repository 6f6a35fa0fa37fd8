package people

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/signedop"
)

func newPeopleCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "people", Short: "List people and their keys, and retire a lost device"}
	cmd.AddCommand(newPeopleLsCmd(a), newRevokeCmd(a), newRemoveCmd(a), newAddKeyCmd(a))
	return console.ListByDefault(cmd)
}

func newPeopleLsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var path string
	cmd := &cobra.Command{
		Use: "ls", Short: "List people, their roles and their keys", Args: console.NoArgs,
		Long: `Lists the people of the policy in force. A key's last use is when the service last accepted one
of its signatures or sign-ins.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("config") {
				c, err := config.Load(path, os.Environ())
				if err != nil {
					return err
				}
				f = f.At(c)
			}

			service, err := f.Open()
			if err != nil {
				return err
			}
			var list httpapi.PeopleList
			if err := service.Get(cmd.Context(), "/v1/people", &list); err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { peopleText(w, list, f.Replay == nil) })
		},
	}

	asof.Register(a.Console, cmd, &f, asof.People)
	config.RegisterFlag(cmd.Flags(), &path)
	return cmd
}

func peopleText(w io.Writer, list httpapi.PeopleList, signInsKnown bool) {
	if len(list.People) == 0 {
		fmt.Fprintln(w, "The policy has no people yet: run writ setup.")
		return
	}
	t := console.NewTable(w)
	fmt.Fprintln(t, "PERSON\tROLES\tKEY\tKIND\tSTATE\tLAST USED")
	for _, p := range list.People {
		name, roles := p.Name, cmp.Or(strings.Join(p.Roles, ", "), "none")
		for _, k := range p.Keys {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n",
				name, roles, shortKey(k.Fingerprint), kindText(k), stateText(k, signInsKnown), lastUseText(k, list.UsesKnown))
			name, roles = "", ""
		}
	}
	_ = t.Flush()
	console.PrintGaps(w, list.Incomplete)
	if !list.UsesKnown && len(list.Incomplete) == 0 {
		fmt.Fprintln(w, "The service hasn't read the whole ledger yet. For the last uses, run this again.")
	}
}

const fingerprintPrefix = "SHA256:"

// shortKey returns the start of a fingerprint, which people type to name a key.
func shortKey(fingerprint string) string {
	return fmt.Sprintf("%.8s", strings.TrimPrefix(fingerprint, fingerprintPrefix))
}

func kindOfKey(format string) string {
	if format == signedop.WebAuthn.String() {
		return "passkey"
	}
	return "SSH key"
}

func kindText(k httpapi.PersonKey) string {
	kind := kindOfKey(k.Format)
	switch {
	case k.Comment != "":
		return kind + " " + console.OneLine(k.Comment)
	case !k.AddedAt.IsZero():
		return kind + " of " + k.AddedAt.Local().Format("2 Jan 2006")
	}
	return kind
}

func stateText(k httpapi.PersonKey, signInKnown bool) string {
	switch {
	case k.State == httpapi.KeyLater:
		return "not valid yet"
	case signInKnown && k.State == httpapi.KeyValid && k.Format == signedop.WebAuthn.String() && !k.SignsIn:
		return "valid, can't sign in"
	}
	return k.State
}

func lastUseText(k httpapi.PersonKey, known bool) string {
	switch {
	case !known:
		return "unknown"
	case k.LastUsed.IsZero():
		return "never"
	}
	return console.Time(k.LastUsed)
}
