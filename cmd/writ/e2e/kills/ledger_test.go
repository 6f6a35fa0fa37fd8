//go:build slow || long

package kills_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/writ-pve/writ/internal/porttest"
)

var ledgerKills = flag.Int("ledgerkills", 2, "how often TestLedgerKilled kills the ledger's own process")

// A remoteLedger is a writ eventstore process.
type remoteLedger struct {
	t       *testing.T
	program string
	dir     string
	addr    string
	process *process
}

// newRemoteLedger creates a ledger with a fixed address.
func newRemoteLedger(t *testing.T, program string) *remoteLedger {
	t.Helper()
	l := &remoteLedger{t: t, program: program, dir: t.TempDir(), addr: porttest.Free(t)}
	l.start("--create")
	return l
}

func (l *remoteLedger) start(more ...string) {
	l.t.Helper()
	address := l.dir + "/address"
	if err := os.RemoveAll(address); err != nil {
		l.t.Fatal(err)
	}
	args := append([]string{"eventstore", "--store", l.folder(), "--writable", "--listen", l.addr, "--address-file", address}, more...)
	l.process = run(l.t, l.program, nil, args...)
	if _, ok := l.process.address(address, 30*time.Second); !ok {
		l.process.kill()
		l.t.Fatalf("the ledger does not start:\n%s", l.process.log.text())
	}
}

func (l *remoteLedger) folder() string { return l.dir + "/events" }

// stop ends it in order.
func (l *remoteLedger) stop() {
	l.t.Helper()
	if err := l.process.cmd.Process.Signal(os.Interrupt); err != nil {
		l.t.Fatal(err)
	}
	<-l.process.ended
}

// The ledger is killed while the service continues. Acknowledged events survive, and the service
// finds out about the others.
func TestLedgerKilled(t *testing.T) {
	t.Parallel()
	program := build(t)
	ledger := newRemoteLedger(t, program)
	s := newSite(t, program, "--eventstoredb", fmt.Sprintf("esdb://%s?tls=false", ledger.addr))
	s.events, s.quick = ledger.folder(), *ledgerKills < few
	ctx, cancel := context.WithCancel(t.Context())
	s.load.run(ctx, callers)
	s.start()
	base := s.answers()
	for range *ledgerKills {
		s.load.serve(base, 4+s.rng.IntN(8))
		s.pause(time.Duration(s.rng.Int64N(int64(700 * time.Millisecond))))
		if !ledger.process.kill() {
			t.Fatalf("the ledger exited unexpectedly:\n%s", ledger.process.log.text())
		}
		s.pause(time.Duration(s.rng.Int64N(int64(300 * time.Millisecond))))
		ledger.start()
		s.load.fall()
	}
	cancel()
	s.load.calls.Wait()
	t.Logf("the ledger was killed %d times", *ledgerKills)
	s.stop()

	left := s.settle()
	s.verifyAudit(left, "--url", s.load.base, "--token-file", s.token)
	s.stop()
	ledger.stop()
	s.processes = append(s.processes, ledger.process)
	s.account(left)
	s.report()
}
