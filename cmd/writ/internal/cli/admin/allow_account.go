package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
)

type allowFlags struct {
	config, administrator, passwordFile string
	readers                             []string
	alone, aloneGiven                   bool
}

// An allowAccountResult is the output of store allow-account.
type allowAccountResult struct {
	Account string `json:"account"`
	Alone   bool   `json:"alone"` // no other account may change the ledger's streams
	// Readers are the other accounts that the access list of $all names.
	Readers []string `json:"readers,omitzero"`
	// Projections reports that every account can still read the events, through the links of system projections.
	Projections bool `json:"projections,omitzero"`
}

func newAllowAccountCmd(a *app) *cobra.Command {
	var f allowFlags
	cmd := &cobra.Command{
		Use:   "allow-account",
		Short: "Let the service's account read all of EventStoreDB",
		Long: `For a ledger in EventStoreDB. The service reads the whole database, which only administrators may
do by default. This command adds the configured account (store.eventstoredb.username) to the
access list of $all, as an administrator. Create the account first with the database's own tools.

An empty database is fine, such as the target of writ store copy.

A database lets every account read, write, truncate and delete streams. With --alone only this
account and administrators can, except for streams with their own access list or a name that
begins with $. That is the default if the database has no other application's streams, no access
list in $settings, and no other ordinary account in the list of $all. Accounts in that list can
still read the streams. If the database runs system projections, every account can read all
events through their streams, and the command warns about that.`,
		Example: `  writ store allow-account --administrator-password-file admin.password
  writ store allow-account --administrator-password-file admin.password --reader billing`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.aloneGiven = cmd.Flags().Changed("alone")
			return a.allowAccount(cmd.Context(), f)
		},
	}
	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.administrator, "administrator", "admin", "an administrator of the database")
	fl.StringVar(&f.passwordFile, "administrator-password-file", "", "file with the administrator's password (required)")
	fl.BoolVar(&f.alone, "alone", false, "lock other accounts out (the default unless others use the database; --alone=false declines)")
	fl.StringArrayVar(&f.readers, "reader", nil, "an account that may read the whole ledger, such as a subscriber's; can be repeated")
	return cmd
}

func (a *app) allowAccount(ctx context.Context, f allowFlags) error {
	if f.passwordFile == "" {
		return console.Usagef("--administrator-password-file is missing: name the file with the password of %s", f.administrator)
	}

	if slices.Contains(f.readers, "") {
		return console.Usagef("--reader is empty: name an account of the database")
	}

	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}
	account := c.Store.EventStoreDB.Username
	switch {
	case !c.Store.Remote():
		return fmt.Errorf("%s: the ledger is in a folder, which has no accounts", f.config)
	case account == "":
		return fmt.Errorf("%s: store.eventstoredb.username is missing: name the account of the service", f.config)
	}

	log := service.NewLogger("warn", "text", a.Err)
	own, err := ledger.DatabaseOptions(c.Store.EventStoreDB, log)
	if err != nil {
		return err
	}
	password, err := files.ReadSecret(f.passwordFile)
	if err != nil {
		return fmt.Errorf("--administrator-password-file: %w", err)
	}
	admin := own
	admin.Username, admin.Password, admin.PasswordSource = f.administrator, esdb.Secret(password), nil

	wanted := esdb.Access{Account: account, Readers: f.readers, Alone: f.alone}
	if !f.aloneGiven {
		a.Say("Checking whether others use the database.")
		if wanted.Alone, err = esdb.IsUnshared(ctx, admin, wanted, catalog.IsForeign); err != nil {
			return fmt.Errorf("check as %s whether others use the database: %w", f.administrator, err)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	got, err := esdb.Grant(ctx, admin, wanted)
	if err != nil {
		return err
	}

	done := allowAccountResult{Account: account, Alone: got.Alone, Readers: got.Readers}
	if done.Projections, err = tryAccount(ctx, own); err != nil {
		return fmt.Errorf("the access list names %s, but it can't use the ledger yet: %w", account, err)
	}
	return a.Show(done, func(w io.Writer) { done.text(console.SafeWriter{W: w}) })
}

func (r allowAccountResult) text(w io.Writer) {
	fmt.Fprintf(w, "%s may read the whole database.\n", r.Account)
	if len(r.Readers) > 0 {
		fmt.Fprintf(w, "So may these readers: %s.\n", strings.Join(r.Readers, ", "))
	}

	if r.Alone {
		fmt.Fprintf(w, "Only %s and administrators may change its streams.\n", r.Account)
	} else {
		fmt.Fprintf(w, "Warning: %s.\nTo prevent that, %s.\n", ledger.OpenRisk, ledger.OpenRemedy)
	}
	if r.Projections {
		fmt.Fprintf(w, "Warning: %s.\nTo keep writs private, %s.\n", ledger.ProjectionsRisk, ledger.ProjectionsRemedy)
	}
}

// tryAccount reads the ledger with the service's account, and reports whether system projections link to it.
func tryAccount(ctx context.Context, o esdb.Options) (hasProjections bool, _ error) {
	o.Unfinished = true // a copy can't finish until the account has this access
	store, err := esdb.Open(ctx, o)
	if errors.Is(err, esdb.ErrNoLedger) { // the database has accepted the account
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = store.Close() }() // it is only read

	if err := awaitAccess(ctx, store); err != nil {
		return false, err
	}
	return store.HasProjections(ctx)
}

// awaitAccess waits until the database applies its new access list.
func awaitAccess(ctx context.Context, store *esdb.Store) error {
	for tries := 1; ; tries++ {
		err := error(nil)
		for _, err = range store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
			break
		}
		if err == nil || tries == 5 {
			return err
		}
		if wait := (clock.System{}).Wait(ctx, time.Second); wait != nil {
			return err
		}
	}
}
