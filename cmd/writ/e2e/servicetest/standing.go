package servicetest

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// AllowOwn adds a standing order for the tool's own guests.
func (w *World) AllowOwn(limit int, classes ...op.Class) {
	w.T.Helper()
	w.Allow(signedop.On{}, signedop.Only{Own: true}, limit, classes...)
}

func (w *World) Allow(on signedop.On, only signedop.Only, limit int, classes ...op.Class) {
	w.T.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: NewNonce(), Audience: w.Service.Audience, Client: "terraform@pve!tf",
		Classes: classes, On: on, Only: only, Limits: []signedop.Limit{{Ops: limit, Per: "1h"}},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "CI",
	}, w.Bob)
	if err != nil {
		w.T.Fatal(err)
	}
	if _, err := w.Service.StandingDesk.Add(w.T.Context(), "laptop", "", raw); err != nil {
		w.T.Fatalf("add the standing order: %v", err)
	}
}

func NewNonce() op.Nonce {
	var c op.Claim
	_, _ = rand.Read(c[:]) // never fails
	return op.NonceOf(c)
}

// AlreadyCanceled returns a context that has ended, to stop something at once.
func AlreadyCanceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// NewUndoWorld returns a world whose policy only allows standing orders with undo.
func NewUndoWorld(t *testing.T) *World {
	t.Helper()
	w := NewSite(t)
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		withUndo := strings.Replace(string(policy), "standing: true", "undo: 1s, standing_undo: true", 1)
		err = os.WriteFile(w.Conf.Policy.Path, []byte(withUndo), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	w.Start()
	return w
}

// AllowRemovals adds a standing order with undo for a client.
func (w *World) AllowRemovals(client, undo string) {
	w.T.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: NewNonce(), Audience: w.Service.Audience, Client: client, Classes: []op.Class{op.GuestDestroy},
		On: signedop.On{VMIDs: []string{"100-9999"}}, Undo: undo, Limits: []signedop.Limit{{Ops: 20, Per: "1d"}},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "the bin empties itself",
	}, w.Bob)
	if err == nil {
		_, err = w.Service.StandingDesk.Add(w.T.Context(), "laptop", "", raw)
	}
	if err != nil {
		w.T.Fatal(err)
	}
}
