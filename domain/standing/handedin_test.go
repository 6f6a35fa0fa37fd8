package standing_test

import (
	"context"
	"testing"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// Many people can read the document of a counted op. Submitting it orders nothing, neither before the op has run nor
// after it failed without effect.
func TestRecordedDocumentCantBeSubmittedAsAWrit(t *testing.T) {
	in(t, func(s *site) {
		a := s.guest(105)
		s.crashBeforeClaim(a)
		refused := func(when string, want gate.Reason) {
			t.Helper()
			for _, by := range []string{a.Client, "mallory"} {
				got := s.Engine.RunSignedJob(context.Background(), s.counted(1, by))
				if got.Outcome != job.RefusedByGate || got.Reason != want {
					t.Errorf("%s, submitted by %s: %v (%s: %s), want it refused as %s", when, by, got.Outcome, got.Reason, got.Detail, want)
				}
			}
		}
		refused("counted and not begun", gate.Unsigned)
		s.Host.OnLook = func() { // right before the launch
			s.Host.Change(105, func(g *op.Observed) { g.Protection = s.began(a.Nonce) })
		}
		s.want(a, job.Failed, "")
		s.Host.OnLook = nil
		s.Host.Change(105, func(g *op.Observed) { g.Protection = false })
		refused("failed without an effect", gate.Unsigned)
		s.want(a, job.Failed, "") // repeating the order does not start it again
		if n := len(s.Host.Launches()); n != 0 {
			t.Errorf("%d requests have reached the host, want none", n)
		}
	})
}

func TestGuestOfAnotherClientIsNotOwn(t *testing.T) {
	in(t, func(s *site) {
		a := s.guest(105)
		err := s.Clients.Record(context.Background(), "ansible", func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(a.Seen), Node: "pve1", UPID: "UPID:other"}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		a.Own = &standing.OwnGuest{Stream: client.Stream("ansible")}
		s.want(a, 0, "does not say so")
	})
}

func (s *site) began(n op.Nonce) bool {
	o, err := journal.LoadOp(context.Background(), s.Memory, s.Memory.LedgerID(), n)
	return err == nil && o.Started != nil
}

// counted returns the writ that a reader of the record could submit.
func (s *site) counted(use int, by string) job.Submission {
	s.t.Helper()
	for e, err := range s.Memory.ReadStream(context.Background(),
		eventstore.StreamID(standing.Stream(s.order.Nonce)), eventstore.Revision(use)) {
		if err != nil {
			s.t.Fatal(err)
		}
		event, err := standing.Decode(e.Type, e.Data)
		if err != nil {
			s.t.Fatal(err)
		}
		raw, err := signedop.Assemble(event.(*standing.Used).Document)
		if err != nil {
			s.t.Fatal(err)
		}
		u, err := signedop.Parse(raw)
		if err != nil {
			s.t.Fatal(err)
		}
		return job.Submission{Intent: u.UnverifiedDocument().Intent(), Envelope: raw, SubmittedBy: by}
	}
	s.t.Fatal("nothing was counted")
	return job.Submission{}
}
