package admin

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/durable"
)

type eventstoreFlags struct {
	store, listen, addressFile string
	create, writable           bool
	access                     config.EventAccess
	importFile                 string
	grace                      time.Duration
}

// An eventstoreResult is what eventstore prints once it answers.
type eventstoreResult struct {
	URL      string `json:"url"` // a connection string, without credentials
	Ledger   string `json:"ledger"`
	Store    string `json:"store"`
	Writable bool   `json:"writable"`
}

func newEventstoreCmd(a *app) *cobra.Command {
	var f eventstoreFlags
	cmd := &cobra.Command{
		Use:   "eventstore",
		Short: "Serve an embedded store alone, over EventStoreDB's protocol",
		Long: `Serves the ledger in a folder to EventStoreDB clients until it is interrupted: reads, catch-up
subscriptions and, with --writable, appends, deletes and tombstones. There are no persistent
subscriptions and no projections.

Meanwhile the folder is locked, also for writ serve. Without --writable it is read-only. --writable
rejects ledgers that writ init has created, because only writ serve may write to them; create
another one with --create.

Clients see complete writs, so only give access to people whom you trust with these.

Without --user everyone who can connect has access, so it only listens on loopback addresses,
unless --insecure confirms that something else restricts access. Clients only send credentials over
TLS.`,
		Example: `  writ eventstore --store events --create --writable
  writ eventstore --store ledger --listen 0.0.0.0:2113 --tls-cert node.crt --tls-key node.key \
    --user reader --password-file reader.password`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.eventstore(cmd.Context(), f) },
	}

	fl := cmd.Flags()
	fl.StringVar(&f.store, "store", "", "folder with the ledger (required)")
	fl.BoolVar(&f.create, "create", false, "make a new ledger in the folder, which must not exist yet or be empty")
	fl.StringVar(&f.listen, "listen", "127.0.0.1:2113", "address and port; port 0 takes a free one")
	fl.BoolVar(&f.writable, "writable", false, "let clients append and delete")
	fl.StringVar(&f.access.Cert, "tls-cert", "", "certificate chain of the server, PEM")
	fl.StringVar(&f.access.Key, "tls-key", "", "its private key, PEM")
	fl.StringVar(&f.access.User, "user", "", "the name with which clients sign in")
	fl.StringVar(&f.access.PasswordFile, "password-file", "", "file with the password, on its first line")
	fl.BoolVar(&f.access.Insecure, "insecure", false, "listen on other than loopback addresses without --user or without TLS")
	fl.StringVar(&f.addressFile, "address-file", "",
		"write address and port to this file as soon as it answers, for scripts that listen on port 0")
	fl.DurationVar(&f.grace, "grace", 5*time.Second, "how long to wait for appends in flight before exiting")
	fl.StringVar(&f.importFile, "import", "", "fill the ledger that --create makes with events from a file of test data")
	_ = fl.MarkHidden("import") // can't fail
	return cmd
}

func (a *app) eventstore(ctx context.Context, f eventstoreFlags) (err error) {
	switch {
	case f.store == "":
		return console.Usagef("--store is missing: name the folder with the ledger")
	case f.importFile != "" && !f.create:
		return console.Usagef("--import fills a new ledger only: give --create too")
	}
	if err := f.access.Check(f.listen); err != nil {
		return err
	}
	log := service.NewLogger("info", "text", a.Err)
	store, err := f.open(pebblestore.Options{Logger: log})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	cfg := esdbserver.Config{Store: store, Log: log, Clock: a.Now}
	if f.writable {
		cfg.Writer = store
	}
	s, err := eventserver.Start(f.listen, cfg, f.access)
	if err != nil {
		return err
	}
	defer func() {
		stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), f.grace)
		defer cancel()
		err = errors.Join(err, s.Stop(stop))
	}()
	if err := a.showServingEvents(s, store.LedgerID(), f); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-store.Halted():
		return store.HaltReason()
	case err := <-s.Failed:
		return err
	}
}

// open opens the ledger, and creates it first with --create.
func (f eventstoreFlags) open(o pebblestore.Options) (*pebblestore.Store, error) {
	o.SystemStreams = f.writable
	if f.create {
		if err := f.createLedger(o); err != nil {
			return nil, err
		}
	} else if f.writable {
		if _, err := os.Lstat(config.DefaultHighWater(f.store)); err == nil {
			return nil, fmt.Errorf(
				"serve %s: the ledger belongs to writ serve (%s is beside it), which alone may write to it: "+
					"omit --writable, or make another with --create",
				f.store, config.DefaultHighWater(f.store))
		}
	}
	return pebblestore.Open(f.store, o)
}

// createLedger creates a ledger, empty or with imported events.
func (f eventstoreFlags) createLedger(o pebblestore.Options) error {
	var id [8]byte
	_, _ = rand.Read(id[:])
	ledger := eventstore.LedgerID(hex.EncodeToString(id[:]))
	// Private. The store checks that it is empty.
	if err := durable.MakeOwnFolder(f.store); err != nil {
		return files.Error("make", f.store, err)
	}
	if f.importFile != "" {
		return pebblestore.Import(f.store, ledger, o, importedEvents(f.importFile))
	}
	return pebblestore.Create(f.store, ledger, o)
}

func (a *app) showServingEvents(s *eventserver.Server, ledger eventstore.LedgerID, f eventstoreFlags) error {
	if f.addressFile != "" {
		// Atomically, for scripts that wait for the file.
		if err := files.Replace(f.addressFile, []byte(s.Addr+"\n")); err != nil {
			return err
		}
	}
	v := eventstoreResult{URL: s.URL, Ledger: string(ledger), Store: f.store, Writable: f.writable}
	return a.Show(v, func(w io.Writer) {
		mode := "read-only"
		if v.Writable {
			mode = "writable"
		}
		fmt.Fprintf(w, "writ serves the events of ledger %s, %s, at %s\n", v.Ledger, mode, v.URL)
	})
}
