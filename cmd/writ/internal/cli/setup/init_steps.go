package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/durable"
)

// initialize creates the ledger, configuration and policy.
func (a *app) initialize(ctx context.Context, dir string, f initFlags) (initResult, error) {
	if err := signedop.CheckName(f.agent); err != nil {
		return initResult{}, console.Usagef("--agent: %v", err)
	}
	first, err := f.readPerson()
	if err != nil {
		return initResult{}, err
	}

	// Check all paths first, so that a folder in use stays unchanged.
	in, err := newInitializer(dir, f)
	if err != nil {
		return initResult{}, err
	}
	if err := in.findEmptyMark(ctx); err != nil {
		return initResult{}, err
	}
	if err := files.CheckNew(in.newPaths()...); err != nil {
		return initResult{}, err
	}

	if err := in.findHost(ctx, a.Say); err != nil {
		return initResult{}, err
	}

	if err := in.makeFolders(); err != nil {
		return initResult{}, err
	}
	if err := in.ensureLedger(ctx); err != nil {
		return initResult{}, err
	}
	if err := in.writeFiles(first); err != nil {
		return initResult{}, err
	}

	in.result.classes, err = allowedClasses(in.result.Policy)
	return in.result, err
}

// readPerson returns the person that --key, --person and --recycle-bin describe. Without --key, the result is empty.
func (f initFlags) readPerson() (first firstPerson, err error) {
	if f.key == "" && f.person != "" {
		return first, console.Usagef("--person: whose key? Add --key FILE.pub; writ keygen makes one")
	}
	if f.key != "" {
		first, err = readFirstPerson(f.person, f.key, allGuests)
		if err != nil {
			return first, err
		}
	}

	first.stay, err = parseStay(cmp.Or(f.recycleBin, none))
	if err != nil {
		return first, console.Usagef("--recycle-bin: %v", err)
	}
	if first.stay > 0 && (f.key == "" || f.sharedToken) {
		return first, console.Usagef("--recycle-bin needs --key, and can't be combined with --shared-token")
	}
	return first, nil
}

// An initializer holds what the steps of initialize share.
type initializer struct {
	flags     initFlags
	configDir string
	stateDir  string // holds the ledger
	shipped   bool   // configDir has a package's unchanged configuration, which may be replaced
	emptyMark bool   // an interrupted run has left the mark of a ledger without events
	result    initResult
}

// newInitializer decides where the files go. It writes nothing.
func newInitializer(dir string, f initFlags) (*initializer, error) {
	result := initResult{Config: filepath.Join(dir, config.FileName), Policy: filepath.Join(dir, policyName)}

	if f.state == "" && isShipped(result) {
		f.state = config.PackagedState
	}
	if f.state != "" {
		absolute, err := filepath.Abs(f.state)
		if err != nil {
			return nil, err
		}
		f.state = absolute
	}
	stateDir := cmp.Or(f.state, dir)

	if f.db.Connection != "" { // in the configuration, relative paths would start at its own folder
		working, err := filepath.Abs(".")
		if err != nil {
			return nil, err
		}
		f.db = f.db.ResolvedFrom(working)
	}

	result.Store = filepath.Join(stateDir, config.LedgerFolder)
	result.ledgerWasThere = f.keepsLedger && files.Stat(result.Store) != nil
	return &initializer{flags: f, configDir: dir, stateDir: stateDir, shipped: isShipped(result), result: result}, nil
}

// findEmptyMark looks for the high-water mark that an interrupted run has left. That run may have made its ledger in a database.
//
// A new ledger never gets the mark's id. If store.high_water was moved, the old file stays empty while its ledger runs writs.
func (in *initializer) findEmptyMark(ctx context.Context) error {
	mark, marked, _ := highwater.At(config.DefaultHighWater(in.result.Store)).Seen(ctx) // newPaths rejects a damaged file
	in.emptyMark = marked && mark.Position == 0
	if !in.emptyMark || in.flags.db.Connection == "" {
		return nil
	}

	id, err := ledger.IDIn(ctx, in.flags.db)
	switch {
	case err != nil:
		return fmt.Errorf("--eventstoredb: %w", err)
	case id == mark.Ledger && in.flags.keepsLedger:
		in.result.Ledger, in.result.ledgerWasThere = string(id), true
	case id != "":
		in.emptyMark = false // no ledger can be made there, so the mark must stay
	}
	return nil
}

// newPaths returns the paths that must not exist yet.
func (in *initializer) newPaths() []string {
	var paths []string
	if !in.shipped {
		paths = append(paths, in.result.Config)
	}
	if !isTemplate(in.result.Policy) {
		paths = append(paths, in.result.Policy)
	}
	if !in.result.ledgerWasThere {
		paths = append(paths, in.result.Store)
	}
	if !in.result.ledgerWasThere && !in.emptyMark {
		paths = append(paths, config.DefaultHighWater(in.result.Store))
	}
	return paths
}

// findHost determines the host's address. It waits for a simulated cluster to answer.
func (in *initializer) findHost(ctx context.Context, say func(format string, args ...any)) error {
	if in.flags.pvesim != "" {
		host, err := simcluster.Await(ctx, in.flags.pvesim, say)
		if err != nil {
			return err
		}
		in.flags.host = host
		in.flags.url = host.URL
		in.result.simulated = true
	}

	in.result.Host = in.flags.url
	return nil
}

func (in *initializer) makeFolders() error {
	for _, dir := range []string{in.configDir, in.stateDir} {
		if err := durable.MakeOwnFolder(dir); err != nil {
			return files.Error("make", dir, err)
		}
	}

	if in.flags.state == "" {
		return nil
	}
	return files.MakeFolder(filepath.Join(in.configDir, credentialsFolder))
}

// ensureLedger creates the ledger, or reads the id of the one that is kept.
func (in *initializer) ensureLedger(ctx context.Context) (err error) {
	switch {
	case in.result.Ledger != "": // findEmptyMark has found it
	case in.result.ledgerWasThere:
		in.result.Ledger, err = readLedgerID(in.stateDir)
	default:
		in.result.Ledger, err = createLedger(ctx, in.stateDir, in.flags.db)
	}
	if err != nil {
		return err
	}

	in.result.Audience = in.flags.agent + "/" + in.result.Ledger
	if in.flags.db.Connection != "" {
		in.result.Store = "EventStoreDB"
	}
	return nil
}

// writeFiles writes the policy with its first person, if there is one, and then the configuration.
func (in *initializer) writeFiles(first firstPerson) error {
	fill := in.flags.fill(in.result.Ledger)
	isBlank := files.Missing(in.result.Policy) || files.Holds(in.result.Policy, config.ShippedPolicy)
	if isBlank { // another empty policy is an interrupted run's, or has people's comments
		if err := files.Replace(in.result.Policy, []byte(fill.Replace(initPolicy))); err != nil {
			return err
		}
	}

	if in.flags.key != "" {
		if err := first.enrol(in.result.Policy); err != nil {
			return err
		}
		in.result.Person = first.name
		in.result.ordersAlone = first.ordersAlone()
	}

	text := []byte(fill.Replace(initConfig))
	if in.shipped {
		return files.Replace(in.result.Config, text)
	}
	return files.WriteNew(in.result.Config, text, 0o600)
}

// createLedger creates a ledger with its high-water mark in the folder state, and returns its id.
func createLedger(ctx context.Context, state string, db config.EventStoreDB) (string, error) {
	var random [8]byte
	_, _ = rand.Read(random[:])
	id := hex.EncodeToString(random[:])
	return id, ledger.Create(ctx, filepath.Join(state, config.LedgerFolder), eventstore.LedgerID(id), db)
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

// isShipped reports whether the configuration is as the package shipped it, and the policy still empty. An interrupted run may have
// replaced the policy with its own template.
func isShipped(m initResult) bool {
	return files.Holds(m.Config, config.Shipped) && isTemplate(m.Policy)
}

func isTemplate(policyPath string) bool {
	policy, err := config.ReadPolicy(policyPath)
	return err == nil && policy.Document.IsTemplate()
}
