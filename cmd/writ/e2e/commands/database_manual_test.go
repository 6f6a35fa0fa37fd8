//go:build slow || long

package commands

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/porttest"
)

// An operator follows the manual on a strict database, in a folder with the files that the manual names.
type operator struct {
	t       *testing.T
	docs    string
	address string
}

func newOperator(t *testing.T) operator {
	t.Helper()
	docs, err := filepath.Abs(filepath.Join(repository, "docs"))
	must(t, err)
	connection, _, password, administrator := strictDatabase(t, false)
	database, err := url.Parse(connection)
	must(t, err)

	t.Setenv(config.EnvPrefix+"HOST_PROXMOX_URL", "https://"+porttest.Refusing(t))
	t.Chdir(t.TempDir())
	for name, from := range map[string]string{
		"ca.crt": database.Query().Get("tlsCAFile"), "writ.password": password, "admin.password": administrator,
	} {
		must(t, os.WriteFile(name, []byte(contentOf(t, from)), 0o600))
	}
	return operator{t, docs, database.Host}
}

// block returns the code block of a page that contains a text, with the database's address in place of the manual's.
func (o operator) block(page, text string) string {
	o.t.Helper()
	for _, found := range regexp.MustCompile("(?s)```[a-z]*\n(.*?)```").FindAllStringSubmatch(contentOf(o.t, filepath.Join(o.docs, page)), -1) {
		if strings.Contains(found[1], text) {
			return strings.ReplaceAll(found[1], "node1:2113,node2:2113,node3:2113", o.address)
		}
	}
	o.t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// follow runs the commands of a block, and answers their questions with yes.
func (o operator) follow(page, text string) (said string) {
	o.t.Helper()
	for line := range strings.Lines(strings.NewReplacer("\\\n", "", `"`, "").Replace(o.block(page, text))) {
		switch words := strings.Fields(line); {
		case words[0] == "mv":
			must(o.t, os.Rename(words[1], words[2]))
		case strings.HasPrefix(line, "writ store copy"):
			said += mustRun(o.t, append(words[1:], "--yes")...)
		default:
			said += mustRun(o.t, words[1:]...)
		}
	}
	return said
}

// rightsOf tries what an ordinary account may do.
func (o operator) rightsOf(account string) string {
	o.t.Helper()
	ctx := o.t.Context()
	store, err := esdb.Open(ctx, esdb.Options{
		Connection: esdb.Secret("esdb://" + o.address + "?tlsCAFile=ca.crt"), Username: account, Password: "ordinary",
	})
	if err != nil { // it reads the ledger's own stream
		return "none"
	}
	defer store.Close()

	rights := "streams"
	if _, err := store.Newest(ctx); err == nil {
		rights += " $all"
	}
	event := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "Tried", Data: []byte("{}")}
	_, err = store.Append(ctx, eventstore.StreamID("try-"+account), eventstore.NoStream(), event)
	if _, conflicts := errors.AsType[*eventstore.WrongRevisionError](err); err == nil || conflicts {
		rights += " write"
	}
	return rights
}

func (o operator) wantRights(account, want string) {
	o.t.Helper()
	if got := o.rightsOf(account); got != want {
		o.t.Errorf("the rights of %s: got %q, want %q", account, got, want)
	}
}

func (o operator) wantWarning(want bool, args ...string) {
	o.t.Helper()
	said, _ := runs(o.t, args...)
	if got := strings.Contains(strings.Join(strings.Fields(said), " "), ledger.OpenRisk); got != want {
		o.t.Errorf("writ %s warns of other accounts: got %t, want %t\n%s", strings.Join(args, " "), got, want, said)
	}
}

func TestManualCreatesLedgerInDatabaseAsPrinted(t *testing.T) {
	o := newOperator(t)
	o.follow("high-availability.md", "writ init lab")
	o.wantRights("other", "none")

	path, err := filepath.Abs("lab/writ.yaml")
	must(t, err)
	t.Chdir(t.TempDir())
	mustRun(t, "store", "verify", "--config", path)
	o.wantWarning(false, "doctor", "--config", path)
}

func TestManualMovesLedgerAndAddsSubscriberAsPrinted(t *testing.T) {
	o := newOperator(t)
	mustRun(t, "init", ".")
	embedded := regexp.MustCompile(`(?ms)^store:$.*?^    path: ledger\n`)
	moved := embedded.ReplaceAllLiteralString(contentOf(t, "writ.yaml"), o.block("high-availability.md", "password_file: writ.password"))
	must(t, os.WriteFile("new.yaml", []byte(moved), 0o600))

	wantSaid(t, o.follow("high-availability.md", "writ store copy"), "is in kurrentdb://"+o.address+" now")
	o.wantRights("billing", "none")

	o.follow("subscribers.md", "--reader")
	o.wantRights("billing", "streams $all")
	o.follow("security.md", "writ store allow-account")
	o.wantRights("billing", "streams $all")
	o.wantRights("other", "none")

	path, err := filepath.Abs("writ.yaml")
	must(t, err)
	t.Chdir(t.TempDir())
	mustRun(t, "store", "verify", "--config", path)
}

func TestCommandsWarnWhileOtherAccountsCanTruncateLedger(t *testing.T) {
	o := newOperator(t)
	mustRun(t, "init", "--eventstoredb", "esdb://"+o.address+"?tlsCAFile=ca.crt", "--eventstoredb-username", "writ",
		"--eventstoredb-password-file", "writ.password")
	allow := writtest.Words("store allow-account --administrator-password-file admin.password")

	wantSaid(t, mustRun(t, append(allow, "--alone=false")...), ledger.OpenRisk)
	o.wantRights("other", "streams write") // which leaves another application's stream

	wantSaid(t, mustRun(t, allow...), ledger.OpenRisk)
	o.wantRights("other", "streams write")
	o.wantWarning(true, "doctor")

	o.wantWarning(false, append(allow, "--alone")...)
	o.wantWarning(false, allow...)
	o.wantWarning(false, "doctor")
	o.wantRights("other", "none")
}
