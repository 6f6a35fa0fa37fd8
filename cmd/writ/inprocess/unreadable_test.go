//go:build slow || long

package inprocess_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestUnreadableWritIsRecordedAsMalformed(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		half, binary := s.writ[:300], []byte("\x1f\x8b")
		wantRefused(t, opened.RunJob(t.Context(), destroy(100), half, forbidden(t)), gate.Malformed)
		if got, err := opened.RunSignedJob(t.Context(), binary); err == nil || got.Outcome != job.RefusedByGate || got.Reason != gate.Malformed {
			t.Errorf("got %+v and %v, want it refused as malformed", got, err)
		}

		var recorded []op.Digest
		for e, err := range opened.Client(inprocesstest.Person).Events(t.Context(), client.EventQuery{Types: []string{op.TypeRefused}}) {
			sitetest.NoError(t, err)
			if e.CaughtUp {
				break
			}
			if r := e.Value.(*op.Refused); r.Reason == string(gate.Malformed) && r.SubmittedBy == inprocess.Caller {
				recorded = append(recorded, r.EnvelopeSHA256)
			}
		}
		if want := []op.Digest{op.DigestOf(half), op.DigestOf(binary)}; !slices.Equal(recorded, want) {
			t.Errorf("got refusals of %v, want %v", recorded, want)
		}
	})
}
