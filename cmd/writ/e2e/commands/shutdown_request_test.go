//go:build slow || long

package commands_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestGuestIsOnlyShutDownForAnOpThatCanRun(t *testing.T) {
	set := func(key, value string) func(*pvesim.Sim) {
		return func(s *pvesim.Sim) { s.EditGuest(105, map[string]string{key: value}) }
	}
	for name, c := range map[string]struct {
		restore, strict bool
		change          func(*pvesim.Sim)
		why             string // empty if it succeeds
	}{
		"strict removal":    {strict: true},
		"restore":           {restore: true},
		"replicated":        {change: func(s *pvesim.Sim) { s.AddReplication(105, "pve2") }, why: "removal can't run: replication"},
		"ignored by HA":     {change: func(s *pvesim.Sim) { s.SetHA(105, "ignored") }, why: "removal can't run: ha"},
		"protected restore": {restore: true, change: set("protection", "1"), why: "restore can't run: protection"},
		"locked restore":    {restore: true, change: set("lock", "backup"), why: "shutdown has failed"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t, "pve1", "pve2")
				spec := sitetest.Destroy105()
				spec.ShutDown, spec.Strict = true, c.strict
				if c.restore {
					spec.Intent.Class, spec.Intent.Params = op.RestoreOverwrite, op.Params{Archive: backupOf105(w)}
				}
				w.Sim.PowerGuest(105, true)
				r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
				sitetest.NoError(t, err)
				if c.change != nil {
					c.change(w.Sim)
				}
				w.Sign(r)
				refusal := approveShutdown(w, r)
				clocktest.Pass(2 * time.Minute)
				s, err := w.Service.Desk.Status(t.Context(), carol, r.Nonce)
				sitetest.NoError(t, err)
				want := request.OutcomeCanceled
				if c.why == "" {
					want = request.OutcomeSucceeded
				}
				if g, _ := w.Sim.Guest(105); s.Outcome != want || !strings.Contains(s.Why, c.why) || g.Running != (c.why != "") {
					t.Errorf("got %s (%s), running: %t; the approver got %v", s.Outcome, s.Why, g.Running, refusal)
				}
			})
		})
	}
}

func approveShutdown(w *servicetest.World, r request.Request) error {
	stop, err := w.Service.Desk.Get(w.T.Context(), carol, r.After)
	sitetest.NoError(w.T, err)
	raw, err := signedop.Assemble(stop.Document)
	sitetest.NoError(w.T, err)
	pae, err := signedop.PAEOf(raw)
	sitetest.NoError(w.T, err)
	sig, err := w.Bob.Sign(pae)
	sitetest.NoError(w.T, err)
	_, err = w.Service.Desk.Approve(w.T.Context(), carol, r.After, request.Signature{Key: w.Bob.Key().Fingerprint, Signature: sig})
	return err
}
