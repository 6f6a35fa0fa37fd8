package inprocess_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/internal/exampletest"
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

// A site is the examples' installation.
type site struct {
	t           *testing.T
	sim         *pvesim.Sim
	dir, config string
	writ        []byte
}

// newSite makes a site. Each hook sees a request before the host does, and returns false to drop it.
func newSite(t *testing.T, hooks ...func(*http.Request) bool) *site {
	s := &site{t: t, sim: exampletest.Cluster(), dir: must(os.MkdirTemp("", "writ"))} //nolint:usetesting // a socket needs a short path
	t.Cleanup(func() { sitetest.NoError(t, os.RemoveAll(s.dir)) })
	t.Cleanup(s.sim.Close)
	host := s.sim.Handler()
	server := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, passes := range hooks {
			if !passes(r) {
				return
			}
		}
		host.ServeHTTP(w, r)
	}))
	exampletest.WriteFiles(s.dir, s.sim, server.URL)
	s.config, s.writ = filepath.Join(s.dir, "writ.yaml"), must(os.ReadFile(filepath.Join(s.dir, "web-1.writ")))
	return s
}

func (s *site) configure(old, with string) {
	text := strings.Replace(string(must(os.ReadFile(s.config))), old, with, 1)
	sitetest.NoError(s.t, os.WriteFile(s.config, []byte(text), 0o600))
}

func (s *site) open(o inprocess.Options) *inprocess.Service {
	s.t.Helper()
	o.Log = cmp.Or(o.Log, io.Discard)
	opened, err := inprocess.Open(s.t.Context(), s.config, o)
	sitetest.NoError(s.t, err)
	s.t.Cleanup(func() { sitetest.NoError(s.t, opened.Close()) })
	return opened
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
	for _, r := range s.sim.Requests() {
		if r.Method == http.MethodDelete && strings.HasSuffix(r.Path, "/qemu/100") && r.Status != http.StatusUnauthorized {
			got++
		}
	}
	if _, exists := s.sim.Guest(100); got != want || exists != (want == 0) {
		s.t.Errorf("got %d destroys (the guest exists: %v), want %d", got, exists, want)
	}
}

// wantSound closes the installation, starts it as writ serve does, and audits its ledger.
func (s *site) wantSound(opened *inprocess.Service) {
	s.t.Helper()
	sitetest.NoError(s.t, opened.Close())
	served := must(service.Start(s.t.Context(), service.Options{Config: must(config.LoadToServe(s.config)), Log: slog.New(slog.DiscardHandler)}))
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
