package setup

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

const policyName = "policy.yaml"

// An initResult is the output of init.
type initResult struct {
	Ledger   string `json:"ledger"`   // its id
	Audience string `json:"audience"` // that signed files must name
	Config   string `json:"config"`
	Policy   string `json:"policy"`
	Store    string `json:"store"`
	Host     string `json:"host,omitempty"`   // address of its API, if it is known
	Person   string `json:"person,omitempty"` // who may order alone

	ordersAlone string     // a sentence that says who may order alone
	classes     []op.Class // that the policy allows
	simulated   bool       // the host is simulated and ready

	ledgerWasThere bool
}

// initFlags describe a new ledger.
type initFlags struct {
	agent       string
	state       string // folder of the ledger; empty: that of the configuration
	db          config.EventStoreDB
	sharedToken bool
	url         string // of the host's API; empty: for people to fill in
	within      string // the guest that the service runs in, as qemu/100
	pvesim      string // folder of a simulated cluster, which is the host
	person, key string // the first person and the file of their public key
	recycleBin  string // how long that person's removals wait
	keepsLedger bool   // an existing ledger gets new files, as after a purge of the package

	host config.Proxmox // how to reach the simulated cluster
}

func newInitCmd(a *app) *cobra.Command {
	var f initFlags
	cmd := &cobra.Command{
		Use:   "init [DIR]",
		Short: "Make a new ledger, with a configuration and a policy to fill in",
		Long: `Creates a folder with a new ledger, a configuration file and a policy that allows nothing yet.
Existing files are kept, except for the unchanged files of a package: writ init /etc/writ fills
them in and creates the ledger in /var/lib/writ.

The ledger gets a permanent random id. With the agent's name it forms the audience that every
signed file must name, so a writ for this ledger runs nowhere else.

With --key the policy lets the owner of the key approve alone. With --pvesim the host is a simulated
cluster (writ pvesim --dir). For a real host use writ setup, which also creates writ's users and
rights there.

With --eventstoredb the ledger is in that database (KurrentDB, formerly EventStoreDB), and several
services can share it: one leads, the others stand by.`,
		Example: `  writ init lab
  writ init lab --pvesim sim --person alice --key alice.key.pub`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := "."
			switch len(args) {
			case 0:
			case 1:
				dir = args[0]
			default:
				return console.Usagef("init takes one folder at most, got %d", len(args))
			}
			if err := console.NotEmpty(cmd, "pvesim", "key", "recycle-bin"); err != nil {
				return err
			}

			m, err := a.initialize(cmd.Context(), dir, f)
			if err != nil {
				return err
			}
			return a.Show(m, m.text)
		},
	}

	cmd.Flags().StringVar(&f.db.Connection, "eventstoredb", "",
		"make the ledger in this KurrentDB (EventStoreDB): kurrentdb://node:2113?tlsCAFile=ca.crt")
	cmd.Flags().StringVar(&f.db.Username, "eventstoredb-username", "", "user name for that database")
	cmd.Flags().StringVar(&f.db.PasswordFile, "eventstoredb-password-file", "", "file with the user's password alone")
	cmd.Flags().StringVar(&f.state, "state", "",
		"folder for the ledger and what belongs to it; default: DIR, or /var/lib/writ for a package's files")
	cmd.Flags().StringVar(&f.agent, "agent", "lab", "this agent's name, the first half of the audience")
	cmd.Flags().BoolVar(&f.sharedToken, "shared-token", false,
		"configure no service user: every request is sent with one API token, and more ops wait for people after a crash")
	cmd.Flags().StringVar(&f.key, "key", "", "public key of a person who may approve their own requests")
	cmd.Flags().StringVar(&f.person, "person", "", "with --key: their name in the policy (default: your login name)")
	cmd.Flags().StringVar(&f.recycleBin, "recycle-bin", "",
		"with --key: how long removed guests can be kept, such as 14d; as after setup, the role owner can skip that")
	cmd.Flags().StringVar(&f.pvesim, "pvesim", "",
		"act on the simulated cluster of this folder, and wait for it if it is just starting")
	return cmd
}

func (m initResult) text(w io.Writer) {
	fmt.Fprintf(w, "Made a new ledger.\n\n")
	if next := os.Getenv("STACK_AFTER_INIT"); next != "" { // set by docker-compose.yml
		fmt.Fprintf(w, "  ledger    %s\n  audience  %s\n\n%s\n", m.Ledger, m.Audience, next)
		return
	}
	fmt.Fprintf(w, "  ledger    %s\n  audience  %s\n  store     %s\n  config    %s\n  policy    %s\n\n",
		m.Ledger, m.Audience, m.Store, m.Config, m.Policy)
	if m.ordersAlone != "" {
		fmt.Fprintf(w, "%s\nTo require two signatures, follow the comments in %s. Do that before others rely on writ.\n\n", m.ordersAlone, m.Policy)
	}
	m.classesText(w)
	fmt.Fprintf(w, "Next:\n")
	for i, step := range m.next() {
		fmt.Fprintf(w, "  %d. %s\n", i+1, step)
	}
}
