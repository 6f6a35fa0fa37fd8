package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

// A storeVerifyResult is the output of store verify.
type storeVerifyResult struct {
	Ledger  string   `json:"ledger"`
	Events  uint64   `json:"events"`
	Streams uint64   `json:"streams"`
	Broken  []string `json:"broken"` // problems with the chains of streams
	OK      bool     `json:"ok"`
}

func newStoreVerifyCmd(a *app) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check the store for damage",
		Long: `Checks the checksum of every block of an embedded store, and the hash chains of all streams. Use
writ audit verify to check signatures and decisions.

For an embedded ledger, stop the service first, or use a configuration that names a backup.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.verifyStore(cmd.Context(), path) },
	}
	config.RegisterFlag(cmd.Flags(), &path)
	return cmd
}

func (a *app) verifyStore(ctx context.Context, path string) (err error) {
	c, err := config.Load(path, os.Environ())
	if err != nil {
		return err
	}
	store, err := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	if store.Embedded != nil {
		if err := store.Embedded.Verify(ctx); err != nil {
			return err
		}
	}
	chains, err := ledger.CheckChains(ctx, store)
	if err != nil {
		return err
	}

	v := storeVerifyResult{
		Ledger:  string(store.LedgerID()),
		Events:  chains.Events,
		Streams: chains.Streams,
		Broken:  chains.Broken,
		OK:      len(chains.Broken) == 0,
	}
	return a.ShowCheck(v, v.OK, v.text)
}

func (v storeVerifyResult) text(w io.Writer) {
	if v.OK {
		fmt.Fprintf(w, "Ledger %s is whole: %d events in %d streams, every chain holds.\n", v.Ledger, v.Events, v.Streams)
		return
	}
	fmt.Fprintf(w, "Ledger %s is NOT whole: %d events in %d streams, and these chains do not hold:\n",
		v.Ledger, v.Events, v.Streams)
	for _, why := range v.Broken {
		fmt.Fprintln(w, "  "+why)
	}
}
