//go:build slow || long

package service

import (
	"bytes"
	"context"
	"flag"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/viewtest"
)

var benignOps = flag.Int("benign", 40, "ops in TestUnsignedOpsLeaveOneToken; 10000 take ten minutes")

func TestUnsignedOpsLeaveOneToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sleep(time.Until(time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)))
		w := &faultWorld{t: t, store: storetest.NewMemory(faultLedger)}
		w.startCluster(pvesim.QEMU)
		w.sim.AddRole("WritAttempt-VM.PowerMgmt", "VM.PowerMgmt")
		w.sim.AddRole("WritService", "VM.Allocate", "VM.Config.Options", "VM.PowerMgmt")
		before := w.sim.UserConfigSize()
		w.startStarter()

		most := 0
		for range *benignOps {
			a := w.engine.RunSignedJob(t.Context(),
				job.Submission{Intent: op.Intent{Class: op.GuestStart, Target: w.target()}, SubmittedBy: "ci"})
			if a = w.engine.Wait(t.Context(), a.Nonce); a.Outcome != job.Succeeded {
				t.Fatalf("got %s: %s", a.Outcome, a.Detail)
			}
			w.sim.PowerGuest(faultVMID, false)
			most = max(most, w.sim.UserConfigSize())
		}
		sleep(5 * time.Minute)
		text := w.sim.UserConfig()
		left := strings.Count(text, "\ntoken:"+launcher+"!w-")
		if named := strings.Count(text, launcher+"!w-"); left != 1 || named > 2 {
			t.Errorf("after %d ops: got %d tokens, named %d times in user.cfg, want one, with its rights:\n%s",
				*benignOps, left, named, text)
		}
		if after := w.sim.UserConfigSize(); after > before+400 || most > access.UserConfigWarn {
			t.Errorf("user.cfg: got %d bytes before, %d after, and %d at most", before, after, most)
		}
		t.Logf("%d ops; user.cfg had %d bytes at most, and has %d", *benignOps, most, w.sim.UserConfigSize())
	})
}

// Older releases left their tokens on the host. If they fill user.cfg, the service removes them and soon
// launches again.
func TestTokensOfOlderReleaseAreRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sleep(time.Until(time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)))
		w := &faultWorld{t: t, store: storetest.NewMemory(faultLedger)}
		w.startCluster(pvesim.QEMU)
		w.sim.AddRole("WritAttempt-VM.PowerMgmt", "VM.PowerMgmt")
		w.sim.AddRole("WritService", "VM.Allocate", "VM.Config.Options", "VM.PowerMgmt")
		start := func() job.Answer {
			a := w.engine.RunSignedJob(t.Context(),
				job.Submission{Intent: op.Intent{Class: op.GuestStart, Target: w.target()}, SubmittedBy: "ci"})
			if a.Outcome == job.InFlight {
				a = w.engine.Wait(t.Context(), a.Nonce)
			}
			w.sim.PowerGuest(faultVMID, false)
			return a
		}
		w.startStarter(func(c *engine.Config) { c.RollbackDetection.Register, c.RollbackDetection.HostFull = nil, nil })
		const old = 60
		for range old {
			if a := start(); a.Outcome != job.Succeeded {
				t.Fatalf("got %s: %s", a.Outcome, a.Detail)
			}
		}
		w.must(w.engine.Stop(t.Context()))
		w.sim.FillUserConfig(access.UserConfigMax/4 - 8_000)

		var log bytes.Buffer
		w.startStarter(func(c *engine.Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		sleep(time.Second)
		if a := start(); a.Outcome != job.Unavailable || !strings.Contains(a.Detail, "user.cfg") {
			t.Errorf("at first: got %s: %s, want user.cfg in the reason", a.Outcome, a.Detail)
		}
		began := time.Now()
		for w.engine.Suspended() != nil && time.Since(began) < time.Hour {
			sleep(time.Second)
		}
		t.Logf("launching resumed after %s", time.Since(began))
		if took := time.Since(began); took > 3*time.Minute {
			t.Errorf("launching resumed after %s, want 3 minutes at most", took)
		}
		for range 20 {
			if a := start(); a.Outcome != job.Succeeded {
				t.Errorf("got %s: %s", a.Outcome, a.Detail)
			}
			sleep(30 * time.Second)
		}
		if n := strings.Count(w.sim.UserConfig(), "\ntoken:"+launcher+"!w-"); n != 1 {
			t.Errorf("got %d tokens, want one", n)
		}
		_ = w.engine.Stop(canceledContext())
		if n := strings.Count(log.String(), "ALARM"); n != 1 {
			t.Errorf("alarms: got %d, want one\n%s", n, log.String())
		}
	})
}

// startStarter starts an engine that lets the caller ci start guests without a signature, with the service's
// view of announced attempts.
func (w *faultWorld) startStarter(change ...func(*engine.Config)) {
	w.t.Helper()
	w.who = journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(faultLedger)}, Instance: "a"}
	w.startQueue()
	log := slog.New(slog.DiscardHandler)
	view := viewtest.NewMemory()
	announced := attempts.New(view)
	runner := projections.New(w.store, "memory", view, announced, log)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = runner.Run(ctx)
	}()
	w.t.Cleanup(func() { cancel(); <-ended })

	host, err := proxmox.New(w.conf, nil)
	w.must(err)
	w.host = host
	w.t.Cleanup(host.Close)
	w.book = engine.NewPolicyBook(w.store, w.who, clock.System{})
	p := faultPolicy(faultSigner())
	p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"100-199"}}}}
	_, err = w.book.Enforce(w.t.Context(), p, op.Digest{})
	w.must(err)
	byName := map[string]*projections.Runner{announced.Name(): runner}
	s := &Service{Host: host, views: views{byName: byName, announcedAttempts: announced}, opts: Options{Log: log}}
	s.userConfig.service = s
	c := engine.Config{
		Identity: w.who, Store: w.store, Policies: w.book, Host: host, Executors: host.Executors(),
		Clock: clock.System{}, Random: newClaim, Log: log,
		RollbackDetection: leader.Detection{
			Register: host.Register(), Announced: rollbackChecks{s}.announcedAt,
			Foreign: rollbackChecks{s}.foreignAttempts, HostTime: host.Time, HostFull: s.userConfig.check,
		},
	}
	for _, f := range change {
		f(&c)
	}
	w.engine, err = engine.New(w.t.Context(), c, w.pending, enginetest.NoRequests{}, host, enginetest.NoStandingOrders{})
	w.must(err)
	w.t.Cleanup(func() { _ = w.engine.Stop(canceledContext()) })
}
