//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/request"
)

func TestKeepWorksWithoutPorts(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		s.configure("listen: 127.0.0.1:0", "listen: 127.0.0.1:7420\nserve: {proxmox_listen: '127.0.0.1:7421'}")
		t.Setenv(config.PathVariable, s.Config)
		opened := s.open(inprocess.Options{Executor: forbidden(t)})
		for _, address := range []string{"127.0.0.1:7420", "127.0.0.1:7421"} {
			if _, err := localenv.Dial(t.Context(), "tcp", address); err == nil {
				t.Errorf("%s is open", address)
			}
		}
		c := must(apiclient.LocalAs(must(config.Load(s.Config, nil)), "robot")).API()
		removal := client.Removal("qemu", 101, "db-1", "retired")
		made := must(c.Request(t.Context(), removal))
		must(c.Sign(t.Context(), made, removal, must(client.ReadKey(filepath.Join(s.dir, "robot.pem")))))

		if code, said := writtest.Run(t, approvals.Commands, "keep", "101"); code != console.ExitOK {
			t.Fatalf("writ keep: got exit code %d: %s", code, said)
		}
		if got, err := c.Wait(t.Context(), made.Nonce, nil); got.Outcome != request.OutcomeKept || err == nil {
			t.Errorf("got %s and error %v, want kept with an error", got.Outcome, err)
		}
		s.wantSound(opened)
	})
}

func TestOpenFailsWithoutSocket(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		sitetest.NoError(t, os.Mkdir(filepath.Join(s.dir, "ledger.sock"), 0o700))
		s.wantNotOpened()
		sitetest.LedgerIsFree(t, filepath.Join(s.dir, "ledger"))
	})
}

func (s *site) wantNotOpened() {
	s.t.Helper()
	opened, err := inprocess.Open(s.t.Context(), s.Config, inprocess.Options{Log: io.Discard})
	if err == nil {
		s.t.Fatalf("Open succeeded (Close: %v)", opened.Close())
	}
	s.t.Log(err)
}

func TestOpenFailsBesideRunningService(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		running := s.open(inprocess.Options{})
		s.wantNotOpened()
		sitetest.NoError(t, os.Remove(filepath.Join(s.dir, "ledger.sock")))
		s.wantNotOpened()
		s.run(running, job.Succeeded)
	})
}

func TestOpenFailsBesideLeaderOfSharedDatabase(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		a, b := newSite(t), newSite(t)
		connection := bubbletest.ShareDatabase(t, a.ledgerID())
		a.useDatabase(connection, "a")
		b.useDatabase(connection, "b")
		sitetest.NoError(t, os.WriteFile(filepath.Join(a.dir, "policy.yaml"), must(os.ReadFile(filepath.Join(b.dir, "policy.yaml"))), 0o600))
		leader := a.open(inprocess.Options{})
		b.wantNotOpened()
		sitetest.NoError(t, leader.Close())
		b.run(b.open(inprocess.Options{}), job.Succeeded)
	})
}

func TestOpenFailsOnOldCopyOfLedger(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		ledger, old := filepath.Join(s.dir, "ledger"), filepath.Join(s.dir, "old")
		sitetest.NoError(t, os.CopyFS(old, os.DirFS(ledger)))
		opened := s.open(inprocess.Options{})
		s.run(opened, job.Succeeded)
		sitetest.NoError(t, errors.Join(opened.Close(), os.RemoveAll(ledger), os.Rename(old, ledger)))
		s.wantNotOpened()
		sitetest.LedgerIsFree(t, ledger)
	})
}

func TestCloseLetsOpEndAndRejectsLaterCalls(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, returned := newSite(t), make(chan struct{})
		var opened *inprocess.Service
		opened = s.open(inprocess.Options{Executor: func(ctx context.Context, call inprocess.Call) (string, error) {
			go opened.Close()
			<-returned
			return send(ctx, call)
		}})
		s.run(opened, job.InFlight)
		close(returned)
		sitetest.NoError(t, opened.Close())
		s.run(opened, job.Unavailable)
		if _, err := opened.RecoveryQueue(t.Context()); err == nil {
			t.Error("RecoveryQueue works after Close")
		}
		s.run(s.open(inprocess.Options{}), job.AlreadyApplied)
	})
}

func TestRunSignedJobReadsWritAsEditorsSaveIt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		opened := s.open(inprocess.Options{})
		for _, saved := range writtest.SavedAs(string(s.writ) + "\n") {
			s.writ = []byte(saved)
			s.run(opened, job.Succeeded, job.AlreadyApplied)
		}
		s.wantDestroys(1)
	})
}
