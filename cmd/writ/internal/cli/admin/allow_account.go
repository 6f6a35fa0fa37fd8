package admin

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
)

type allowFlags struct {
	config, administrator, passwordFile string
	alone                               bool
}

// An allowAccountResult is the output of store allow-account.
type allowAccountResult struct {
	Account string `json:"account"`
	Alone   bool   `json:"alone"` // no other account may read or write the ledger's streams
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

By default every account can read, write, truncate and delete streams. With --alone only this
account and administrators can, except for streams with their own access list or a name that
begins with $. If the database runs system projections, every account can still read all events
through their streams, and the command warns about that.`,
		Example: `  writ store allow-account --administrator-password-file admin.password --alone`,
		Args:    console.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.allowAccount(cmd.Context(), f) },
	}
	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.administrator, "administrator", "admin", "an administrator of the database")
	fl.StringVar(&f.passwordFile, "administrator-password-file", "", "file with the administrator's password (required)")
	fl.BoolVar(&f.alone, "alone", false, "let no other account use the database's streams")
	return cmd
}

func (a *app) allowAccount(ctx context.Context, f allowFlags) error {
	if f.passwordFile == "" {
		return console.Usagef("--administrator-password-file is missing: name the file with the password of %s", f.administrator)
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
	admin.Username, admin.Password = f.administrator, esdb.Secret(password)

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := esdb.Allow(ctx, admin, account, f.alone); err != nil {
		return err
	}

	own.Unfinished = true // a copy can't finish until the account has this access
	store, err := esdb.Open(ctx, own)
	if err == nil {
		defer func() { _ = store.Close() }() // it is only read
		err = awaitAccess(ctx, store)
	}
	if err != nil {
		return fmt.Errorf("the access list names %s, but it can't use the ledger yet: %w", account, err)
	}

	projections, err := store.HasProjections(ctx)
	if err != nil {
		return err
	}
	return a.Show(allowAccountResult{account, f.alone, projections}, func(w io.Writer) {
		fmt.Fprintf(w, "%s may read the whole database.\n", account)
		switch {
		case f.alone && projections:
			fmt.Fprintln(w, "No other account but administrators may change its streams.")
		case f.alone:
			fmt.Fprintln(w, "No other account but administrators may use its streams.")
		}
		if projections {
			fmt.Fprintf(w, "Warning: %s.\nTo keep writs private, %s.\n", ledger.ProjectionsRisk, ledger.ProjectionsRemedy)
		}
	})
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
