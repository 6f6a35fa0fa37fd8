// Package standingtest simulates programs with standing orders: a ledger, a host with guests, and services with the
// real engine. Use it in a bubble of testing/synctest.
package standingtest

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

const (
	// Ledger is the id of the ledger.
	Ledger = eventstore.LedgerID("3f9c2ab41d6e4a70")
	// Client is the name of the program that has standing orders.
	Client = "terraform"
)

// A World is a ledger and a host, and the services that share them.
type World struct {
	tb     testing.TB
	Memory *storetest.Memory // what is recorded
	Host   *hosttest.Host
	Policy gate.PolicyDocument

	mu    sync.Mutex // guards drawn
	drawn uint64
}

// A Service is one process. It crashes when its store is cut off.
type Service struct {
	Store    *storetest.Faulty
	Policies *engine.PolicyBook
	Engine   *engine.Engine
	Desk     *standing.Desk
	Clients  *client.Book
}

// New returns an empty world.
func New(tb testing.TB) *World {
	tb.Helper()
	return &World{tb: tb, Memory: storetest.NewMemory(Ledger), Host: hosttest.New(), Policy: Policy()}
}

// Site identifies all services.
func Site() gate.Site { return gate.Site{Agent: "lab", Ledger: string(Ledger)} }

// Start runs a service. With a lease, several can run at once.
func (w *World) Start(instance string, lease time.Duration) *Service {
	w.tb.Helper()
	s := &Service{Store: storetest.NewFaulty(w.Memory)}
	who := journal.Identity{Site: Site(), Instance: instance}
	s.Policies = engine.NewPolicyBook(s.Store, who, clocktest.Clock{})
	book := standing.NewBook(s.Store, clocktest.Clock{})

	var err error
	pending := func(ctx context.Context) ([]op.Nonce, error) { return hosttest.Pending(ctx, w.Memory) }
	s.Engine, err = engine.New(context.Background(), engine.Config{
		Identity: who, Store: s.Store, Policies: s.Policies, Host: w.Host,
		Executors: w.Host.Executors(), Clock: clocktest.Clock{}, Random: w.Random,
		Log:   slog.New(slog.DiscardHandler),
		Lease: lease, RecoverEvery: 30 * time.Second,
		OnLead: func(ctx context.Context) error {
			_, err := s.Policies.Enforce(ctx, w.Policy, op.Digest{})
			return err
		},
	}, pending, request.Stored{Ledger: s.Store}, w.Host, book)
	if err != nil {
		w.tb.Fatalf("start the engine: %v", err)
	}

	s.Clients = client.NewBook(who, s.Store, clocktest.Clock{}, func() uint64 { return s.Engine.Leadership().Epoch })
	s.Desk = standing.NewDesk(who, s.Store, clocktest.Clock{}, s.Policies, s.Engine, w.Host, book, requesttest.HealthyService{})
	return s
}

// Stop stops a service.
func (s *Service) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = s.Engine.Stop(ctx)
}

// Kill stops a service whose store is cut off.
func (s *Service) Kill() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.Engine.Stop(ctx)
}

// Random returns the next of a fixed series of random numbers.
func (w *World) Random() op.Claim {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drawn++
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(nil, w.drawn))
	return op.Claim(sum[:16])
}

// Signer returns a person's key.
func Signer(name string) signedop.Signer {
	seed := sha256.Sum256([]byte(name))
	s, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		panic(err)
	}
	return s
}

// Policy lets two of three operators sign standing orders, and a chief end a freeze.
func Policy() gate.PolicyDocument {
	doc := gate.PolicyDocument{Version: 1, People: make(map[string]gate.Person)}
	for _, name := range []string{"alice", "bob", "carol"} {
		k := Signer(name).Key()
		line := k.Public.Type() + " " + base64.StdEncoding.EncodeToString(k.Public.Marshal())
		doc.People[name] = gate.Person{Keys: []gate.Key{{Key: line, Format: k.Format.String()}}}
	}
	holders := []string{"alice", "bob", "carol"}
	doc.Roles = map[string]gate.Role{
		"operator": {
			Holders: holders, Quorum: 2, MaxLifetime: "24h", MaxStandingLifetime: "90d",
			Allow: []gate.Rule{
				{Classes: []op.Class{op.GuestDestroy, op.GuestStop}, On: gate.On{VMIDs: []string{"100-199"}}, Standing: true},
			},
		},
		"chief": {Holders: holders, Quorum: 1, MaxLifetime: "24h", Unfreeze: true},
	}
	return doc
}

// Order returns a standing order for the client's own guests, valid for a week.
func (w *World) Order(change ...func(*signedop.StandingOrder)) signedop.StandingOrder {
	now := time.Now().UTC().Truncate(time.Second)
	s := signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(w.Random()), Audience: Site().Audience(), Client: Client, Classes: []op.Class{op.GuestDestroy},
		Only: signedop.Only{Own: true}, Limits: []signedop.Limit{{Ops: 3, Per: "1h"}, {Ops: 100}}, Role: "operator", RequestedBy: "carol",
		NotBefore: now, ExpiresAt: now.Add(7 * 24 * time.Hour), Reason: "nightly CI",
	}
	for _, c := range change {
		c(&s)
	}
	return s
}

// Sign signs a standing order as alice and bob.
func Sign(tb testing.TB, s signedop.StandingOrder) []byte {
	tb.Helper()
	raw, err := signedop.SealStandingOrder(s, Signer("alice"), Signer("bob"))
	if err != nil {
		tb.Fatalf("sign a standing order: %v", err)
	}
	return raw
}

// SignUnfreeze signs the end of a freeze as alice.
func (w *World) SignUnfreeze(number uint64) []byte {
	w.tb.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealUnfreeze(signedop.Unfreeze{
		Version: 1, Nonce: op.NonceOf(w.Random()), Audience: Site().Audience(), Freeze: number, Role: "chief", RequestedBy: "carol",
		NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "all is well",
	}, Signer("alice"))
	if err != nil {
		w.tb.Fatalf("sign the end of a freeze: %v", err)
	}
	return raw
}

// Make creates a guest, and records it as the client's own.
func (w *World) Make(s *Service, vmid int) (standing.OwnGuest, error) {
	seen := w.Host.Make(vmid)
	err := s.Clients.Record(context.Background(), Client, func(*client.History) (client.Event, error) {
		return &client.MadeGuest{Guest: client.GuestOf(seen), Node: seen.Node, UPID: "UPID:pve1:" + seen.SMBIOSUUID}, nil
	})
	if err != nil {
		return standing.OwnGuest{}, err
	}
	made, err := s.Clients.Own(context.Background(), Client, seen)
	if err != nil {
		return standing.OwnGuest{}, err
	}
	return standing.OwnGuest{Stream: made.Stream, Revision: made.Revision}, nil
}

// Destroy returns the client's order to destroy a guest.
func (w *World) Destroy(vmid int, own *standing.OwnGuest) standing.ClientOp {
	seen := w.Host.See(vmid)
	return standing.ClientOp{
		Client: Client, Nonce: op.NonceOf(w.Random()), Seen: seen, Own: own,
		Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}},
	}
}
