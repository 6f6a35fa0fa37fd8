//go:build slow || long

package service

import (
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/porttest"
	"github.com/writ-pve/writ/projections/viewtest"
)

// testConfig configures a service with a new ledger and a simulated cluster.
func testConfig(t *testing.T) *config.Config {
	t.Helper()
	c, err := config.Load(sitetest.New(t, filepath.Join(t.TempDir(), "w")), sitetest.Cluster(t))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// startTest starts a service, and waits until it is ready.
func startTest(t *testing.T, c *config.Config) (*Service, error) {
	t.Helper()
	s, err := startUnready(t, c)
	if err == nil {
		sitetest.AwaitReady(t, s)
	}
	return s, err
}

// startUnready starts a service that may never become ready.
func startUnready(t *testing.T, c *config.Config) (*Service, error) {
	t.Helper()
	return Start(t.Context(), Options{Config: c, Log: slog.New(slog.DiscardHandler), Version: "test"})
}

func TestFailedStartReleasesEverything(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	good := testConfig(t)
	// The last start needs these ports again.
	good.Serve.ProxmoxListen, good.Serve.EventsListen = porttest.Free(t), porttest.Free(t)
	for name, breakConfig := range map[string]func(c *config.Config){
		"policy":  func(c *config.Config) { c.Policy.Path += ".none" },
		"host":    func(c *config.Config) { c.Host.Proxmox.URL = "http://pve.example:8006" },
		"secret":  func(c *config.Config) { c.Host.Proxmox.TokenSecretFile += ".none" },
		"views":   func(c *config.Config) { c.Store.Views = filepath.Dir(c.Policy.Path) },
		"address": func(c *config.Config) { c.Listen = busy.Addr().String() },
		"gateway": func(c *config.Config) { c.Serve.ProxmoxListen = busy.Addr().String() },
		"events":  func(c *config.Config) { c.Serve.EventsListen = busy.Addr().String() },
		"tls":     func(c *config.Config) { c.TLS = config.TLS{CertFile: "none", KeyFile: "none"} },
	} {
		bad := *good
		breakConfig(&bad)
		if s, err := startTest(t, &bad); err == nil {
			t.Errorf("%s: the service started", name)
			sitetest.Stop(t, s)
		}
		sitetest.LedgerIsFree(t, good.Store.Embedded.Path)
	}
	s, err := startTest(t, good)
	if err != nil {
		t.Fatalf("with the right configuration: %v", err)
	}
	sitetest.Stop(t, s)
	sitetest.LedgerIsFree(t, good.Store.Embedded.Path)
}

func TestFailedReloadKeepsPolicy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		if err := os.WriteFile(c.Policy.Path, []byte("version: 2\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.ReloadPolicy(t.Context()); err == nil || !strings.Contains(err.Error(), "policy.yaml:1: version") {
			t.Errorf("reload: %v, want an error at line 1", err)
		}
		if p, err := s.policies.Current(t.Context()); err != nil || p.Serial() != 1 {
			t.Errorf("in force: serial %d, %v; want 1", p.Serial(), err)
		}
		if rec, err := s.Store.Head(t.Context(), gate.PolicyStream); err != nil || rec.Revision != 0 {
			t.Errorf("on record: revision %d, %v; want the first alone", rec.Revision, err)
		}
		if err := os.WriteFile(c.Policy.Path, []byte("version: 1\npeople: {}\nroles: {}\nclock_skew: 10s\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.ReloadPolicyFile(t.Context(), op.DigestOf([]byte("another file"))); err == nil ||
			!strings.Contains(err.Error(), "has changed") {
			t.Errorf("reload another file: %v", err)
		}
		if p, err := s.ReloadPolicy(t.Context()); err != nil || p.Serial() != 2 {
			t.Errorf("reload: serial %d, %v; want 2", p.Serial(), err)
		}
	})
}

// A start recovers what was in flight. A corrupt stream blocks only its own op.
func TestServiceRecoversOpsAtStart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		store, err := pebblestore.Open(c.Store.Embedded.Path, pebblestore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		claimed, corrupt := viewtest.NewStory(t, store, viewtest.Nonce(1)), viewtest.NewStory(t, store, viewtest.Nonce(2))
		claimed.Started()
		corrupt.Started()
		corrupt.Write("OpTeleported", []byte(`{}`))
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}

		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		select {
		case <-s.Engine.Ready():
		case <-time.After(time.Minute):
			t.Fatal("recovery has not finished")
		}
		a := s.Engine.Wait(t.Context(), claimed.Op.Nonce)
		if a.Outcome != job.Failed || a.Failure.Kind != op.KindInterrupted || a.Failure.Effect != op.EffectNone {
			t.Errorf("claimed op: got %+v, want it interrupted without effect", a)
		}
		var list ops.Recovery
		for {
			resp, err := http.Get(s.URL + "/v1/recovery") //nolint:noctx // the service ends with the test
			if err != nil {
				t.Fatal(err)
			}
			err = json.NewDecoder(resp.Body).Decode(&list)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("recovery: status %d, %v", resp.StatusCode, err)
			}
			if len(list.Ops) == 1 {
				break
			}
		}
		if it := list.Ops[0]; it.Nonce != string(corrupt.Op.Nonce) || it.Corrupt == "" || it.Revision != nil {
			t.Errorf("recovery: got %+v, want only the corrupt op, without a revision", it)
		}
		if left := s.Engine.Unresolved(); len(left) != 1 || left[0].Nonce != corrupt.Op.Nonce || left[0].Outcome != job.Corrupt {
			t.Errorf("in flight: got %+v, want only the corrupt op", left)
		}
	})
}
