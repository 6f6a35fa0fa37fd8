//go:build slow || long

package inprocess_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/exampletb"
	"github.com/writ-pve/writ/projections/audit"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	if moment := os.Getenv(killVariable); moment != "" {
		runUntilKilled(moment)
		return
	}
	m.Run()
}

// install changes to the folder of a new installation, in which web-1.writ destroys web-1.
func install() (remove func()) {
	t := new(exampletb.T)
	s := inprocesstest.New(t)
	t.Chdir(filepath.Dir(s.Config))
	t.Check(os.WriteFile("web-1.writ", s.Sign(destroy(100)), 0o600))
	return t.End
}

func destroy(vmid int) op.Intent {
	return op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
}

// A site has a writ that destroys web-1.
type site struct {
	*inprocesstest.Site

	t    *testing.T
	dir  string
	writ []byte
}

func newSite(t *testing.T) *site {
	s := inprocesstest.New(t)
	return &site{Site: s, t: t, dir: filepath.Dir(s.Config), writ: s.Sign(destroy(100))}
}

// withService runs a test on an open installation in a bubble, and then audits its ledger.
func withService(t *testing.T, test func(*testing.T, *site, *inprocess.Service)) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		opened := s.open(inprocess.Options{Executor: forbidden(t)})
		test(t, s, opened)
		s.wantSound(opened)
	})
}

// intercept lets a function see each request before the host does. It returns false to drop the request.
func (s *site) intercept(passes func(*http.Request) bool) {
	host := s.Sim.Handler()
	proxy := bubbletest.Serve(s.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if passes(r) {
			host.ServeHTTP(w, r)
		}
	}))
	s.configure(must(config.Load(s.Config, nil)).Host.Proxmox.URL, proxy.URL)
}

func (s *site) faultInDestroy(f cluster.Fault) *cluster.InjectedFault {
	f.Method, f.Path = http.MethodDelete, "/nodes/*/qemu/100"
	return must(s.Sim.Inject(f))
}

func (s *site) ledgerID() eventstore.LedgerID {
	return eventstore.LedgerID(strings.TrimPrefix(must(signedop.Parse(s.writ)).UnverifiedDocument().Audience, "lab/"))
}

func (s *site) useDatabase(connection, instance string) {
	s.configure("{embedded: {path: ledger}}", fmt.Sprintf("{eventstoredb: {connection: %q}}\ninstance: %s", connection, instance))
}

// watchLedger moves the ledger into a database that the test can read. appended, if set, gets the type of each new event.
func (s *site) watchLedger(appended func(eventType string)) eventstore.Store {
	s.useDatabase(bubbletest.ShareDatabase(s.t, s.ledgerID()), "a")
	store := storetest.NewMemory(s.ledgerID())
	ledger.OpenDatabase = func(context.Context, esdb.Options) (ledger.Database, error) { // until the bubble ends
		connection := storetest.NewFaulty(store)
		if appended != nil {
			connection.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) { appended(c.Events[0].Type) }
		}
		return bubbletest.Database{Faulty: connection}, nil
	}
	return store
}

func (s *site) configure(old, with string) { s.edit("writ.yaml", old, with) }

func (s *site) edit(name, old, with string) {
	path := filepath.Join(s.dir, name)
	sitetest.NoError(s.t, os.WriteFile(path, []byte(strings.Replace(string(must(os.ReadFile(path))), old, with, 1)), 0o600))
}

func (s *site) open(o inprocess.Options) *inprocess.Service {
	s.t.Helper()
	o.Log = cmp.Or(o.Log, io.Discard)
	return s.Open(o)
}

func (s *site) run(opened *inprocess.Service, want ...job.Outcome) job.Answer {
	s.t.Helper()
	got, err := opened.RunSignedJob(s.t.Context(), s.writ)
	if tookEffect := got.Outcome == job.Succeeded || got.Outcome == job.AlreadyApplied; !slices.Contains(want, got.Outcome) || tookEffect != (err == nil) {
		s.t.Fatalf("got %s and error %v, want %s", got.Outcome, err, want)
	}
	return got
}

func (s *site) wantDestroys(want int) {
	s.t.Helper()
	got := 0
	for _, r := range s.Sim.Requests() {
		if r.Method == http.MethodDelete && strings.HasSuffix(r.Path, "/qemu/100") && r.Status != http.StatusUnauthorized {
			got++
		}
	}
	if _, exists := s.Sim.Guest(100); got != want || exists != (want == 0) {
		s.t.Errorf("got %d destroys (the guest exists: %v), want %d", got, exists, want)
	}
}

// wantSound closes the installation, starts it as writ serve does, and audits its ledger.
func (s *site) wantSound(opened *inprocess.Service) {
	s.t.Helper()
	sitetest.NoError(s.t, opened.Close())
	served := must(service.Start(s.t.Context(), service.Options{Config: must(config.LoadToServe(s.Config)), Log: slog.New(slog.DiscardHandler)}))
	defer sitetest.Stop(s.t, served)

	sitetest.NoError(s.t, served.Engine.AwaitLeadership(s.t.Context()))

	if report := must(audit.Verify(s.t.Context(), audit.NewStoreReader(served.Store), audit.Options{})); !report.Sound {
		s.t.Errorf("the audit found %+v", report.Findings)
	}
}

// send is a correct executor.
func send(ctx context.Context, call inprocess.Call) (string, error) {
	req := must(http.NewRequestWithContext(ctx, call.Method, call.URL, nil))
	req.Header.Set("Authorization", "PVEAPIToken="+call.TokenID+"="+call.Secret)
	resp, err := writtest.Client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	var reply struct{ Data string }
	err = json.NewDecoder(resp.Body).Decode(&reply)
	return reply.Data, err
}
