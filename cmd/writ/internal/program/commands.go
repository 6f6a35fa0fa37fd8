package program

import (
	"errors"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/backup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/mcpserver"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/rehearse"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/demo"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// groups are the sections of writ --help. It describes the commands that people need first, only names the others, and hides
// those for packages and tests.
var groups = []struct {
	title     string
	described bool
	commands  []string
}{
	{"Every day:", true, []string{"approve", "bin", "changes", "decline", "keep", "request", "status"}},
	{"To set up and look after writ:", true, []string{"backup", "demo", "doctor", "invite", "serve", "setup"}},
	{"For programs and auditors:", true, []string{"applied", "audit", "events", "ops", "projections", "recovery", "refusals", "sign", "submit"}},
	{"Operations", false, []string{"plan", "requests"}},
	{"Signed files", false, []string{"cosign", "inspect", "keygen", "void"}},
	{"Tools", false, []string{"freeze", "gateway", "mcp", "standing", "token", "unfreeze"}},
	{"People", false, []string{"login", "notify", "passkey", "people", "policy"}},
	{"The service", false, []string{"init", "pvesim", "rehearse", "restore", "store", "trust"}},
}

// synonyms are the words that people try in place of a command's name.
var synonyms = map[string][]string{
	"keep":        {"undo"},
	"decline":     {"cancel"},
	"request":     {"remove", "destroy", "delete"},
	"events":      {"subscribe"},
	"audit":       {"replay"},
	"projections": {"views"},
}

// Commands returns the tree of all commands.
func (b Build) Commands(c *console.Console) *cobra.Command {
	version := b.readVersion()
	root := &cobra.Command{
		Use:           "writ",
		Short:         "Approve what gets destroyed on Proxmox VE, undo it, and prove what happened",
		SilenceErrors: true,
		SilenceUsage:  true,

		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			console.WarnOfDroppedTargets(cmd)
			return apiclient.UseLoginKey(cmd)
		},
	}
	root.Long = root.Short + `

The manual is at https://github.com/writ-pve/writ/tree/main/docs and, if you have installed
a package, in /usr/share/doc/writ/docs.`
	root.Version = version.String()
	root.SetVersionTemplate("{{.Version}}\n")
	root.PersistentFlags().BoolVar(&c.JSON, "json", false, "print JSON, one object a line, for programs")
	root.AddCommand(newDemoCmd(c, version.Version), newServeCmd(c, version.Version), newHealthcheckCmd(c), newVersionCmd(c, version),
		newManualCmd(version), doctor.NewCommand(c), simcluster.NewCommand(c))
	root.AddCommand(rehearse.NewCommand(c, root.Version), mcpserver.NewCommand(c, version.Version))
	root.AddCommand(slices.Concat(
		apiclient.Commands(c), approvals.Commands(c), signing.Commands(c), ops.Commands(c),
		setup.Commands(c), people.Commands(c), backup.Commands(c), admin.Commands(c),
	)...)
	if runtime.GOOS == "windows" {
		refuseServices(root)
	}
	root.InitDefaultCompletionCmd()
	group(root)
	console.Strict(root)
	return root
}

func group(root *cobra.Command) {
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
	}
	for _, c := range root.Commands() {
		c.Hidden, c.SuggestFor = true, synonyms[c.Name()]
		for _, g := range groups {
			if slices.Contains(g.commands, c.Name()) {
				c.GroupID, c.Hidden = g.title, false
				if !g.described {
					console.OnlyName(c)
				}
			}
		}
	}
}

func newDemoCmd(c *console.Console, version string) *cobra.Command {
	o := demo.Options{Version: version}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "See in ten seconds what writ does, on a simulated cluster",
		Long: `Starts a simulated Proxmox VE cluster and the complete service in this process, connects them over
HTTP on loopback, and plays eleven scenes. Each one ends with checks against the simulated host's
own record, and against the ledger as an auditor gets it. The exit code is 0 if all checks pass.

Nothing stays behind. --keep leaves everything running.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return demo.Play(cmd.Context(), c, o)
		},
	}
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "let everything run on at the end, until Ctrl-C")
	cmd.Flags().StringVar(&o.Listen, "listen", "127.0.0.1:0", "address and port of the service; with port 0 the system chooses one")
	cmd.Flags().StringVar(&o.ComposeService, "compose-service", "",
		"the service of Docker Compose that this runs in, to show commands that work outside of it")
	return cmd
}

// refuseServices disables the commands that create or run a service on Windows, which can't sync
// folders and lacks the necessary locks. A power failure could lose records.
func refuseServices(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "demo", "setup", "init", "serve", "backup", "restore":
			cmd.RunE = func(cmd *cobra.Command, _ []string) error {
				return errors.New(cmd.CommandPath() +
					" does not work on Windows: the service runs on Linux. " +
					"From here, use writ request, writ approve, writ ops ls and others with its --url")
			}
		}
	}
}
