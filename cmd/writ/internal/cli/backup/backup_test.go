//go:build slow || long

package backup

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

func TestBackupNamesTransientCauseOfUnreadablePolicy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, err := config.Load(sitetest.New(t, t.TempDir()), nil)
		must(t, err)
		must(t, os.WriteFile(c.Policy.Path, []byte("version: 1\npeople: {alice: {keys: []}}\nroles: {}\n"), 0o600))

		// Only the first attempt to open the ledger fails.
		c.Store.EventStoreDB.Connection = bubbletest.ShareDatabase(t, "3f9c2ab41d6e4a70")
		open, cause := ledger.OpenDatabase, errors.New("the store is busy")
		ledger.OpenDatabase = func(context.Context, esdb.Options) (ledger.Database, error) {
			ledger.OpenDatabase = open
			return nil, cause
		}

		if _, err := new(app).withPolicyInForce(t.Context(), c, nil); !errors.Is(err, cause) {
			t.Errorf("got the error %v, want its cause: %v", err, cause)
		}
	})
}
