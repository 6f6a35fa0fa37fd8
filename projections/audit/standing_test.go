package audit_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

func TestVerifyStandingOrders(t *testing.T) {
	slowtest.OnlyInCI(t)
	uses, claims := uint64(0), uint64(0)
	for seed := range uint64(3) {
		var w *standingtest.World
		synctest.Test(t, func(t *testing.T) { w = standingtest.Live(t, seed) })
		report := verify(t, w.Memory, audit.Options{})
		if !report.Sound {
			t.Errorf("life %d: %+v, want it sound", seed, report.Findings)
		}
		uses, claims = uses+report.Counts.StandingUses, claims+report.Counts.Claims
	}
	if uses == 0 || claims == 0 {
		t.Errorf("%d uses and %d claims: too little has happened", uses, claims)
	}
}

// An intruder can write to the ledger, and lets a program exceed its standing order.
type intruder struct {
	*standingtest.World

	t     *testing.T
	s     *standingtest.Service
	order signedop.StandingOrder
	used  *standing.Used // by an op that has run
}

// newIntruder starts a service, under whose standing order guest 105 was destroyed.
func newIntruder(t *testing.T, w *standingtest.World) *intruder {
	t.Helper()
	f := &intruder{World: w, t: t}
	f.order = f.Order(func(s *signedop.StandingOrder) {
		s.On.VMIDs, s.ExpiresAt = []string{"100-110"}, s.NotBefore.Add(2*time.Hour)
	})
	f.s = f.Start("node-a", 0)
	<-f.s.Engine.Ready()
	if _, err := f.s.Desk.Add(context.Background(), "laptop", "", standingtest.Sign(t, f.order)); err != nil {
		t.Fatal(err)
	}
	own, err := f.Make(f.s, 105)
	if err != nil {
		t.Fatal(err)
	}
	a := f.Destroy(105, &own)
	if _, err := f.s.Desk.Order(context.Background(), a); err != nil {
		t.Fatal(err)
	}
	if got := f.s.Engine.Wait(context.Background(), a.Nonce); got.Outcome != job.Succeeded {
		t.Fatalf("the op has ended as %v: %s", got.Outcome, got.Detail)
	}
	for e, err := range f.Memory.ReadStream(context.Background(), eventstore.StreamID(standing.Stream(f.order.Nonce)), 1) {
		if err != nil {
			t.Fatal(err)
		}
		f.used = new(standing.Used)
		if err := op.Unmarshal(e.Data, f.used); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func (f *intruder) write(stream, correlation, typ string, data any) {
	f.t.Helper()
	_, err := journal.NewAppender(f.Memory, stream).Append(context.Background(), correlation, typ, func(uint64) ([]byte, error) {
		return op.Marshal(data)
	})
	if err != nil {
		f.t.Fatal(err)
	}
}

// count records another counted op.
func (f *intruder) count(change func(*signedop.Document, *standing.Used)) {
	f.t.Helper()
	raw, err := signedop.Assemble(f.used.Document)
	if err != nil {
		f.t.Fatal(err)
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		f.t.Fatal(err)
	}
	doc, used := u.UnverifiedDocument(), *f.used
	doc.Nonce = op.NonceOf(f.Random())
	used.At = time.Now().UTC()
	change(&doc, &used)
	payload, err := doc.Encode()
	if err != nil {
		f.t.Fatal(err)
	}
	used.Nonce, used.Document, used.DocumentSHA256 = doc.Nonce, payload, op.DigestOf(payload)
	f.write(standing.Stream(f.order.Nonce), string(f.order.Nonce), standing.TypeUsed, used)
}

// run records another op that reached the host.
func (f *intruder) run(change func(*signedop.Document, *op.Started)) {
	f.t.Helper()
	began, err := journal.LoadOp(context.Background(), f.Memory, f.Memory.LedgerID(), f.used.Nonce)
	if err != nil {
		f.t.Fatal(err)
	}
	u, err := signedop.Parse(began.Started.Envelope)
	if err != nil {
		f.t.Fatal(err)
	}
	doc, started, launching := u.UnverifiedDocument(), *began.Started, *began.Launching
	doc.Nonce = op.NonceOf(f.Random())
	started.Claim = f.Random()
	change(&doc, &started)
	if started.Envelope, err = signedop.Seal(doc); err != nil {
		f.t.Fatal(err)
	}
	payload, err := doc.Encode()
	if err != nil {
		f.t.Fatal(err)
	}
	h := started.Header
	h.Nonce, h.OpID, h.Target, h.At = doc.Nonce, op.OpID(doc.Nonce, 1, started.Claim), doc.Target, time.Now().UTC()
	started.Header, started.Intent, started.PayloadSHA256 = h, doc.Intent(), op.DigestOf(payload)
	launching.Header = h
	for _, e := range []op.Event{&started, &launching, &op.TaskRunning{Header: h, UPID: "UPID:pve1:" + h.OpID}} {
		f.write(h.Nonce.Stream(), string(h.Nonce), e.Type(), e)
	}
}

func TestExceededStandingOrders(t *testing.T) {
	for name, c := range map[string]struct {
		forge func(*intruder)
		want  string // part of the finding; empty: none
	}{
		"nothing": {func(*intruder) {}, ""},
		"one op too many": {func(f *intruder) {
			for range 3 {
				f.count(func(*signedop.Document, *standing.Used) {})
			}
		}, "4 ops within 1h counted"},
		"a class that is not allowed": {func(f *intruder) {
			f.count(func(d *signedop.Document, _ *standing.Used) { d.Class, d.Params = op.GuestStop, op.Params{} })
		}, "guest-stop for terraform"},
		"another client": {
			func(f *intruder) { f.count(func(d *signedop.Document, _ *standing.Used) { d.RequestedBy = "ansible" }) },
			"guest-destroy for ansible",
		},
		"a guest that it did not make": {
			func(f *intruder) { f.count(func(_ *signedop.Document, u *standing.Used) { u.Own = nil }) }, "the record shows neither",
		},
		"a guest of which its record says nothing": {func(f *intruder) {
			f.count(func(_ *signedop.Document, u *standing.Used) {
				own := *u.Own
				own.Revision++
				u.Own = &own
			})
		}, "a record that does not say so"},
		"a stranger's guest that looks like its own": {func(f *intruder) {
			err := f.s.Clients.Record(context.Background(), standingtest.Client, func(*client.History) (client.Event, error) {
				return &client.Disguised{VMID: 105}, nil
			})
			if err != nil {
				f.t.Fatal(err)
			}
			f.count(func(*signedop.Document, *standing.Used) {})
		}, "match its own guest"},
		"an op after the order's end": {func(f *intruder) {
			_ = clocktest.Clock{}.Wait(context.Background(), 3*time.Hour)
			f.count(func(*signedop.Document, *standing.Used) {})
		}, "one counted at"},
		"an op after the order was taken back": {func(f *intruder) {
			if _, err := f.s.Desk.Void(context.Background(), "desk", f.order.Nonce, "stop"); err != nil {
				f.t.Fatal(err)
			}
			f.count(func(*signedop.Document, *standing.Used) {})
		}, "one that is not"},
		"a freeze that lasts": {func(f *intruder) {
			freeze, err := f.s.Desk.Freeze(context.Background(), "desk", "stop")
			if err != nil {
				f.t.Fatal(err)
			}
			raw, err := signedop.SealUnfreeze(signedop.Unfreeze{
				Version: 1, Nonce: op.NonceOf(f.Random()), Audience: standingtest.Site().Audience(),
				Freeze: freeze.Number, Role: "chief", RequestedBy: "carol",
				NotBefore: f.order.NotBefore, ExpiresAt: f.order.ExpiresAt, Reason: "mine",
			}, standingtest.Signer("mallory"))
			if err != nil {
				f.t.Fatal(err)
			}
			f.write(standing.Register, standing.Register, standing.TypeUnfrozen, standing.Unfrozen{
				Header: standing.Header{Agent: "lab", At: time.Now().UTC()}, Freeze: freeze.Number, Envelope: raw, PolicySerial: 1,
				Signers: []op.Signer{{Person: "alice", Key: standingtest.Signer("alice").Key().Fingerprint}},
			})
		}, "unknown-key"},
		"a freeze that people have ended with what they signed for an earlier one": {func(f *intruder) {
			for _, reason := range []string{"an incident", "another incident"} {
				if _, err := f.s.Desk.Freeze(context.Background(), "desk", reason); err != nil {
					f.t.Fatal(err)
				}
			}
			f.write(standing.Register, standing.Register, standing.TypeUnfrozen, standing.Unfrozen{
				Header: standing.Header{Agent: "lab", At: time.Now().UTC()}, Freeze: 1, Envelope: f.SignUnfreeze(1), PolicySerial: 1,
				Signers: []op.Signer{{Person: "alice", Key: standingtest.Signer("alice").Key().Fingerprint}},
			})
		}, "an end of freeze 1"},
		"an op that was never counted": {
			func(f *intruder) { f.run(func(*signedop.Document, *op.Started) {}) }, "an op that was not counted",
		},
		"another document than was counted": {func(f *intruder) {
			var counted op.Nonce
			f.count(func(d *signedop.Document, _ *standing.Used) { counted = d.Nonce })
			f.run(func(d *signedop.Document, s *op.Started) {
				d.Nonce, d.Reason = counted, "another"
				s.Standing = &op.UnderStanding{Order: f.order.Nonce, Use: 2}
			})
		}, "a document that was not counted"},
		"a guest that the order does not cover": {func(f *intruder) {
			f.run(func(d *signedop.Document, _ *op.Started) { d.Target.Guest = &op.Guest{Type: op.QEMU, VMID: 150} })
		}, "qemu 150"},
		"a second guest under a number, by the client's own record": {func(f *intruder) {
			f.count(func(_ *signedop.Document, u *standing.Used) {
				before := time.Now().UTC().Add(-59 * time.Minute)
				u.DestroyedHere = &before
			})
		}, "59m0s after"},
		"a second guest under a number, with the identity of the first": {func(f *intruder) {
			f.Host.Make(105)
			f.Host.Change(105, func(g *op.Observed) { g.SMBIOSUUID = f.used.Own.Guest.SMBIOSUUID })
			a := f.Destroy(105, &standing.OwnGuest{Stream: f.used.Own.Stream, Revision: f.used.Own.Revision})
			if _, err := f.s.Desk.Order(context.Background(), a); err != nil {
				f.t.Fatal(err)
			}
			f.s.Engine.Wait(context.Background(), a.Nonce)
		}, "after the first"},
	} {
		t.Run(name, func(t *testing.T) {
			var w *standingtest.World
			synctest.Test(t, func(t *testing.T) {
				w = standingtest.New(t)
				f := newIntruder(t, w)
				defer f.s.Stop()
				c.forge(f)
			})
			report := verify(t, w.Memory, audit.Options{})
			found := ""
			for _, f := range report.Findings {
				found += string(f.Kind) + ": " + f.Found + "\n"
			}
			if (c.want == "") != report.Sound || !strings.Contains(found, c.want) {
				t.Errorf("got %q, want a finding with %q", found, c.want)
			}
		})
	}
}

func TestWhyNamesTheStandingOrder(t *testing.T) {
	var w *standingtest.World
	var n op.Nonce
	synctest.Test(t, func(t *testing.T) {
		w = standingtest.New(t)
		s := w.Start("node-a", 0)
		defer s.Stop()
		<-s.Engine.Ready()
		if _, err := s.Desk.Add(context.Background(), "laptop", "", standingtest.Sign(t, w.Order())); err != nil {
			t.Fatal(err)
		}
		own, err := w.Make(s, 105)
		if err != nil {
			t.Fatal(err)
		}
		a := w.Destroy(105, &own)
		n = a.Nonce
		if _, err := s.Desk.Order(context.Background(), a); err != nil {
			t.Fatal(err)
		}
		s.Engine.Wait(context.Background(), n)
	})
	for _, given := range []string{string(n), n.Short()} { // read stream by stream, and by a filter
		story, err := audit.Why(context.Background(), audit.NewStoreReader(w.Memory), given)
		if err != nil {
			t.Fatal(err)
		}
		details := ""
		for _, s := range story.Steps {
			details += strings.Join(s.Details, "\n")
		}
		if len(story.Findings) > 0 || !strings.Contains(details, "as op 1 under standing order") ||
			!strings.Contains(details, "signed by bob as operator") {
			t.Errorf("findings %+v, and the story says %s", story.Findings, details)
		}
	}
	wantWhyFailsWithAnyRead(t, w.Memory, n)
}
