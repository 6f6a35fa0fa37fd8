//go:build slow || long

package interrupts_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/backup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	if err := os.Setenv("WRIT_LISTEN", "127.0.0.1:0"); err != nil {
		panic(err)
	}
	ledger.OpenDatabase = openFolderAsDatabase
	m.Run()
}

// onStep runs before each append to a database, and before each change on the host. So the tests can't be parallel.
var onStep atomic.Pointer[func(step string)]

func step(name string) {
	if f := onStep.Load(); f != nil {
		(*f)(name)
	}
}

// A folderDatabase is a site's ledger, opened through the configuration of a database. That makes its appends steps.
type folderDatabase struct{ *pebblestore.Store }

func openFolderAsDatabase(ctx context.Context, o esdb.Options) (ledger.Database, error) {
	store, err := pebblestore.Open(o.Username, pebblestore.Options{})
	if err != nil {
		return nil, err
	}

	// A service only resigns on a database. Without that, each command would listen for its heartbeats for a whole lease.
	last, err := leader.OnRecord(ctx, store, "lab")
	if err == nil && last != "" && last != leader.ByAcceptRollback {
		err = leader.Vacate(ctx, store, journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: last}, clock.System{})
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return folderDatabase{store}, nil
}

func (folderDatabase) Name() string                 { return ledger.EmbeddedName }
func (folderDatabase) Health(context.Context) error { return nil }

func (d folderDatabase) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	step("append to " + string(stream))
	return d.Store.Append(ctx, stream, expected, events...)
}

type site = *servicetest.World

// newStockSite returns a cluster, and a folder with alice's key.
func newStockSite(t *testing.T) site {
	o := pvesim.Options{OnRequest: func(r pvesim.Request) {
		if r.Method != "GET" {
			step(r.Method + " " + r.Path)
		}
	}}
	s := servicetest.NewStockSite(t, o, pvesim.Listen{})
	mustRun(s, "keygen --out $/alice.key --person alice --no-passphrase")
	return s
}

const labConfig = `agent: lab
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
%s
serve: {url: "http://localhost:7420"}
host:
  proxmox:
    url: %s
    fingerprints: [%q]
    token_id: writ@pve!writ
    token_secret_file: secret
`

const labPolicy = `version: 1
people:
  alice: {keys: [{key: %s, format: ssh}]}
  bob: {keys: [{key: %s, format: ssh}]}
roles:
  operator:
    holders: [alice, bob]
    quorum: 1
    requester_counts: true
    max_lifetime: 24h
    allow:
      - {classes: [snapshot-rollback], on: {vmids: [100-199]}}
`

// install makes an installation without a service user, in which alice and bob can each roll back container 100.
func install(s site, moreConfig string) {
	sitetest.New(s.T, s.Dir())
	s.AddServiceToken()
	write(s, "secret", "secret\n")
	write(s, "writ.yaml", fmt.Sprintf(labConfig, moreConfig, s.Host, s.Cluster.Fingerprints["pve1"]))

	mustRun(s, "keygen --out $/bob.key --person bob --no-passphrase")
	write(s, "policy.yaml", fmt.Sprintf(labPolicy, strings.TrimSpace(read(s, "alice.key.pub")), strings.TrimSpace(read(s, "bob.key.pub"))))

	for _, vmid := range []int{100, 101} {
		_, err := s.Sim.AddGuest(pvesim.Guest{
			Kind: pvesim.LXC, VMID: vmid, Name: fmt.Sprint("shop-", vmid), Disks: []string{"local-lvm:1"}, MACs: []string{""},
		})
		sitetest.NoError(s.T, err)
	}
	s.Sim.AddSnapshot(100, "old", "")
}

// addRecycleBin also adds the service user, with which the host remembers what an old copy of the ledger lacks.
func addRecycleBin(s site) {
	write(s, "password", simcluster.AddServiceUser(s.Sim)+"\n")
	write(s, "writ.yaml", read(s, "writ.yaml")+"    user: "+simcluster.ServiceUser+"\n    password_file: password\n")
	write(s, "policy.yaml", read(s, "policy.yaml")+"      - {classes: [guest-destroy], on: {vmids: [100-199]}, undo: 14d}\n")
}

func serve(s site) {
	s.T.Helper()
	sitetest.NoError(s.T, tryServing(s, "writ.yaml"))
}

// tryServing starts a service, and waits until it is ready or has given up.
func tryServing(s site, configName string) error {
	s.Load(s.Path(configName), os.Environ()...)
	if err := s.TryStart(); err != nil {
		return err
	}

	select {
	case <-s.Service.Ready():
		return nil
	case err := <-s.Service.Failed:
		return err
	case <-time.After(time.Minute):
		s.T.Fatal("the service neither becomes ready nor ends")
		return nil
	}
}

func allCommands(c *console.Console) []*cobra.Command {
	return slices.Concat(apiclient.Commands(c), approvals.Commands(c), signing.Commands(c), ops.Commands(c),
		setup.Commands(c), people.Commands(c), backup.Commands(c), admin.Commands(c))
}

type withContext struct {
	testing.TB

	ctx context.Context
}

func (w withContext) Context() context.Context { return w.ctx }

// runUntil runs a command line. In it, $ is the site's folder. -c names its configuration, -s its service, and -remote another
// site's service. -admin signs in to its host.
func runUntil(ctx context.Context, s site, line string) (ok bool, said string) {
	s.T.Helper()
	var args []string
	for word := range strings.FieldsSeq(line) {
		switch word {
		case "-c":
			args = append(args, "--config", s.Path("writ.yaml"))
		case "-s":
			args = append(args, "--url", s.Service.URL)
		case "-remote":
			args = append(args, read(s, "remote-url"))
		case "-admin":
			args = append(args, "--url", s.Host, "--fingerprint", s.Cluster.Fingerprints["pve1"],
				"--admin-password-file", s.Path(servicetest.RootPasswordFile))
		default:
			args = append(args, strings.ReplaceAll(word, "$", s.Dir()))
		}
	}

	code, said := writtest.Run(withContext{s.T, ctx}, allCommands, args...)
	if strings.Contains(said, " --help") {
		s.T.Errorf("writ %s is no valid command:\n%s", line, said)
	}
	return code == 0, said
}

func run(s site, line string) (ok bool, said string) {
	s.T.Helper()
	return runUntil(s.T.Context(), s, line)
}

func mustRun(s site, line string) string {
	s.T.Helper()
	ok, said := run(s, line)
	if !ok {
		s.T.Fatalf("writ %s:\n%s", line, said)
	}
	return said
}

// read returns "" for a missing file.
func read(s site, name string) string {
	text, _ := os.ReadFile(s.Path(name))
	return string(text)
}

func write(s site, name, text string) {
	s.T.Helper()
	sitetest.NoError(s.T, os.WriteFile(s.Path(name), []byte(text), 0o600))
}

func remove(s site, names ...string) {
	s.T.Helper()
	for _, name := range names {
		sitetest.NoError(s.T, os.RemoveAll(s.Path(name)))
	}
}

func wantText(s site, got, want string) {
	s.T.Helper()
	if !strings.Contains(got, want) {
		s.T.Errorf("want %q in:\n%s", want, got)
	}
}
