//go:build slow || long

package service

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// oneSignerSite configures a service and a simulated cluster with guest 105. bob may approve its destruction
// alone.
func oneSignerSite(t *testing.T, environ ...string) (c *config.Config, bob signedop.Signer) {
	t.Helper()
	c, bob, _ = sitetest.OneSignerSimulated(t, pvesim.Options{}, environ...)
	return c, bob
}

func TestServiceRunsApprovedRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, bob := oneSignerSite(t)
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		agent := request.Caller{Name: "agent"}
		open, err := s.Desk.Make(t.Context(), agent, sitetest.Destroy105())
		if err != nil {
			t.Fatal(err)
		}
		r, err := s.Desk.Make(t.Context(), agent, sitetest.Destroy105())
		if err != nil {
			t.Fatal(err)
		}
		r = sitetest.Approve(t, s.Desk, bob, r)
		if a := s.Engine.Wait(t.Context(), r.Nonce); a.Outcome != job.Succeeded {
			t.Errorf("the op: got %s (%s)", a.Outcome, a.Detail)
		}
		sitetest.Stop(t, s)

		if s, err = startTest(t, c); err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		page, err := s.Desk.List(t.Context(), agent, request.Query{})
		if err != nil || len(page.Requests) != 2 || page.Requests[0].Nonce != open.Nonce || page.Requests[1].Nonce != r.Nonce {
			t.Errorf("got %+v, %v", page, err)
		}
		rep, err := audit.Verify(t.Context(), audit.NewStoreReader(s.Store), audit.Options{})
		if err != nil || !rep.Sound || rep.Counts.Requests != 2 || rep.Counts.ApprovalsConfirmed != 1 {
			t.Errorf("the audit: got %+v and findings %+v, %v", rep.Counts, rep.Findings, err)
		}
	})
}
