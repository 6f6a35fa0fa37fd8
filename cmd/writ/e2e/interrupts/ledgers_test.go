//go:build slow || long

package interrupts_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/standing"
)

// This file has the histories for the commands that replace a ledger, and the laws that must hold after them.

const acceptRollback = "store accept-rollback --config $/database.yaml --yes --reason lost"

func callAsAdministrator(s site, method, path string) {
	r := httptest.NewRequestWithContext(s.T.Context(), method, "/api2/json"+path, nil)
	r.Header.Set("Authorization", "PVEAPIToken=root@pam!admin=secret")
	reply := httptest.NewRecorder()

	s.Sim.Handler().ServeHTTP(reply, r)
	if reply.Code != http.StatusOK {
		s.T.Fatalf("%s %s: %d", method, path, reply.Code)
	}
}

func spendWrit(s site) {
	mustRun(s, signRollback+"$/spent.writ")
	mustRun(s, "submit -s $/spent.writ")
}

// writRanOnce submits the spent writ again.
func writRanOnce(s site) {
	_, said := run(s, "submit -s $/spent.writ")

	runs := 0
	for _, e := range s.Sim.Effects() {
		if e.Kind == "guest-rolled-back" {
			runs++
		}
	}
	if runs != 1 {
		s.T.Fatalf("the writ has run %d times:\n%s", runs, said)
	}
}

// writRunsOnceIfServed reports whether a service starts with a configuration.
func writRunsOnceIfServed(s site, name string) bool {
	defer s.Stop()
	if tryServing(s, name) != nil {
		return false
	}

	writRanOnce(s)
	return true
}

func beforeMove(s site) {
	served(s)
	spendWrit(s)
	write(s, "new.yaml", strings.Replace(read(s, "writ.yaml"), "path: ledger", "path: moved", 1))
}

func writRunsOnceInEitherStore(s site, _ interruption) {
	if writRunsOnceIfServed(s, "writ.yaml") && writRunsOnceIfServed(s, "new.yaml") {
		s.T.Error("both stores accept a service")
	}
}

// copyFiles stops the service, and returns a function that puts the ledger and some files back as they are now.
func copyFiles(s site, names ...string) (putBack func()) {
	s.Stop()
	copied := s.T.TempDir()
	sitetest.NoError(s.T, os.CopyFS(copied, os.DirFS(s.Path("ledger"))))
	texts := make(map[string]string)
	for _, name := range names {
		texts[name] = read(s, name)
	}

	return func() {
		s.Stop()
		remove(s, "ledger")
		sitetest.NoError(s.T, os.CopyFS(s.Path("ledger"), os.DirFS(copied)))
		for name, text := range texts {
			write(s, name, text)
		}

		database := "eventstoredb: {connection: 'esdb://127.0.0.1:1?tls=false', username: " + s.Path("ledger") + ", password_file: secret}, " +
			"views: ledger-views, high_water: ledger-highwater"
		write(s, "database.yaml", strings.Replace(read(s, "writ.yaml"), "embedded: {path: ledger}", database, 1))
	}
}

func rollBackLedgerAndMark(s site) {
	served(s)
	putBack := copyFiles(s, "ledger-highwater")
	serve(s)
	spendWrit(s)
	putBack()
}

// beforeNoes starts a service with guest 101 in the recycle bin.
func beforeNoes(s site) {
	plain(s)
	addRecycleBin(s)
	serve(s)
	mustRun(s, "request -s --lxc 101 --reason retired")
}

// sayNoes spends a writ, keeps the guest, freezes, and revokes bob's key.
func sayNoes(s site) {
	spendWrit(s)
	mustRun(s, "keep 101 -s --reason needed")
	mustRun(s, "freeze -s --reason incident")
	mustRun(s, "people revoke bob -c --yes")
	s.Stop()
}

func rollBackAfterNoes(s site) {
	beforeNoes(s)
	putBack := copyFiles(s, "policy.yaml")
	serve(s)
	sayNoes(s)
	putBack()
}

func loseMachineAfterNoes(s site) {
	beforeNoes(s)
	mustRun(s, "backup $/backup.tar.gz -c")
	sayNoes(s)
	remove(s, "ledger", "ledger-views", "ledger-highwater", "writ.yaml", "policy.yaml", "policy-versions", "secret", "password")
}

func noesHold(s site) {
	serve(s)
	writRanOnce(s)
	bobIsOut(s)

	if g := sitetest.LoadWait(s.T, s.Service.Store, 101); len(g.Keeps) == 0 {
		s.T.Error("the keep is lost")
	}
	if at, err := standing.NewBook(s.Service.Store, clock.System{}).FrozenAt(s.T.Context()); err != nil || at.IsZero() {
		s.T.Errorf("the freeze is lost: %v", err)
	}
}
