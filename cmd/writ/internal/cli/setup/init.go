package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/signedop"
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

	ordersAlone string // the same in a sentence
	simulated   bool   // the host is simulated and ready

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

With --key the policy lets the owner of the key order alone. With --pvesim the host is a simulated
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
	cmd.Flags().StringVar(&f.key, "key", "", "public key of a person who may order alone")
	cmd.Flags().StringVar(&f.person, "person", "", "with --key: their name in the policy (default: your login name)")
	cmd.Flags().StringVar(&f.recycleBin, "recycle-bin", "",
		"with --key: how long removed guests can be kept, such as 14d; as after setup, the role owner can skip that")
	cmd.Flags().StringVar(&f.pvesim, "pvesim", "",
		"act on the simulated cluster of this folder, and wait for it if it is just starting")
	return cmd
}

// initialize creates the ledger, configuration and policy.
func (a *app) initialize(ctx context.Context, dir string, f initFlags) (m initResult, err error) {
	if err := signedop.CheckName(f.agent); err != nil {
		return m, console.Usagef("--agent: %v", err)
	}
	var first firstPerson
	if f.key != "" {
		if first, err = readFirstPerson(f.person, f.key, allGuests); err != nil {
			return m, err
		}
	} else if f.person != "" {
		return m, console.Usagef("--person: whose key? Add --key FILE.pub; writ keygen makes one")
	}
	switch first.stay, err = parseStay(cmp.Or(f.recycleBin, none)); {
	case err != nil:
		return m, console.Usagef("--recycle-bin: %v", err)
	case first.stay > 0 && (f.key == "" || f.sharedToken):
		return m, console.Usagef("--recycle-bin needs --key, and can't be combined with --shared-token")
	}
	m = initResult{Config: filepath.Join(dir, config.FileName), Policy: filepath.Join(dir, policyName)}
	write := files.WriteNew
	if f.state == "" && isShipped(m) {
		f.state = config.PackagedState
	}
	state := dir
	if f.state != "" {
		if f.state, err = filepath.Abs(f.state); err != nil {
			return m, err
		}
		state = f.state
	}
	m.Store = filepath.Join(state, config.LedgerFolder)
	// Check all first, so that a folder in use stays unchanged.
	taken := []string{m.Store, config.DefaultHighWater(m.Store)}
	m.ledgerWasThere = f.keepsLedger && files.Stat(m.Store) != nil
	if m.ledgerWasThere {
		taken = nil
	}
	if isShipped(m) {
		write = func(path string, data []byte, _ fs.FileMode) error { return files.Replace(path, data) }
	} else {
		taken = append([]string{m.Config, m.Policy}, taken...)
	}
	if err := files.CheckNew(taken...); err != nil {
		return m, err
	}
	if f.pvesim != "" {
		if f.host, err = simcluster.Await(ctx, f.pvesim, a.Say); err != nil {
			return m, err
		}
		f.url, m.simulated = f.host.URL, true
	}
	m.Host = f.url
	for _, d := range []string{dir, state} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			return m, files.Error("make", d, err)
		}
	}
	if f.state != "" {
		if err := files.MakeFolder(filepath.Join(dir, credentialsFolder)); err != nil {
			return m, err
		}
	}
	if m.ledgerWasThere {
		m.Ledger, err = readLedgerID(state)
	} else {
		m.Ledger, err = createLedger(ctx, state, f.db)
	}
	if err != nil {
		return m, err
	}
	m.Audience = f.agent + "/" + m.Ledger
	if f.db.Connection != "" {
		m.Store = "EventStoreDB"
	}
	fill := f.fill(m.Ledger)
	if err := write(m.Policy, []byte(fill.Replace(initPolicy)), 0o600); err != nil {
		return m, err
	}
	if f.key != "" {
		if err := first.enrol(m.Policy); err != nil {
			return m, err
		}
		m.Person, m.ordersAlone = first.name, first.ordersAlone()
	}
	return m, write(m.Config, []byte(fill.Replace(initConfig)), 0o600)
}

// createLedger creates a ledger with its high-water mark in the folder state, and returns its id.
func createLedger(ctx context.Context, state string, db config.EventStoreDB) (string, error) {
	var random [8]byte
	_, _ = rand.Read(random[:])
	id := hex.EncodeToString(random[:])
	if err := ledger.Create(ctx, filepath.Join(state, config.LedgerFolder), eventstore.LedgerID(id), db); err != nil {
		return "", err
	}
	made := []string{config.DefaultHighWater(config.LedgerFolder)}
	if db.Connection == "" {
		made = append(made, config.LedgerFolder)
	}
	return id, files.GiveToOwnerOf(state, made...)
}

// readLedgerID returns the id of the ledger in the folder state.
func readLedgerID(state string) (string, error) {
	store, err := ledger.OpenEmbedded(filepath.Join(state, config.LedgerFolder), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", fmt.Errorf("%w\nIf a service is running, stop it. "+
			"To begin with a new ledger, move what is in %s elsewhere", err, state)
	}
	id := string(store.LedgerID())
	return id, errors.Join(store.Close(), files.GiveToOwnerOf(state, config.LedgerFolder))
}

// isShipped reports whether both files are as the package shipped them.
func isShipped(m initResult) bool {
	return files.Holds(m.Config, config.Shipped) && files.Holds(m.Policy, config.ShippedPolicy)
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
		fmt.Fprintf(w, "%s\nBefore others rely on it, let two sign: the comments in %s say how.\n\n", m.ordersAlone, m.Policy)
	}
	fmt.Fprintf(w, "Next:\n")
	for i, step := range m.next() {
		fmt.Fprintf(w, "  %d. %s\n", i+1, step)
	}
}
