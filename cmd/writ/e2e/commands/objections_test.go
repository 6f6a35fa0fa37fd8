//go:build slow || long

package commands_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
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
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

func reportOf(w *servicetest.World) *period.Report {
	w.T.Helper()
	noChanges := func(context.Context, io.Writer) error { return nil }
	r, err := period.Build(w.T.Context(), audit.NewStoreReader(w.Service.Store), noChanges, period.Scope{}, audit.Options{})
	sitetest.NoError(w.T, err)
	return r
}

func TestApproversReadThreeObjectionsAndAuditorsAll(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		for _, name := range []string{"carol", "dave", "erin", "bob"} {
			decline(w, request.Caller{Name: name, Voids: true}, askDestroy(w, "alice").Nonce, name+" needs it")
		}
		again := askDestroy(w, "alice")
		run(w, "requests show "+string(again.Nonce), 0, "dave needs it\n\n  WARNING: objections that aren't shown here: 1.")
		run(w, "requests show --json "+string(again.Nonce), 0, `"carol needs it"}],"last_no":{"outcome":"kept","by":"bob"`)
		w.Sign(again)
		if said := fmt.Sprint(reportOf(w).Waiting); strings.Count(said, "needs it") != 3 || strings.Contains(said, "bob needs it") {
			t.Errorf("got %s, want all objections but the approver's", said)
		}
	})
}

func TestApproversReadAKeepByWrit(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		askDestroy(w, "alice")
		w.Call(w.Host, "POST", "/nodes/pve1/qemu/105/status/start")
		clocktest.Pass(5 * time.Minute)
		w.Sim.PowerGuest(105, false)
		run(w, "requests show "+string(askDestroy(w, "alice").Nonce), 0, "WARNING: writ kept this guest")
	})
}

// The test also checks the reverse, so it notices an objection that only ends for auditors.
func TestOverruledObjectionsWereShownToTheApprover(t *testing.T) {
	seeds, overruled := uint64(3), 0
	if slowtest.LongWanted() {
		seeds = 30
	}
	for seed := range seeds {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewRecyclingWorld(t,
				"emergency: {holders: [bob], quorum: 1, max_lifetime: 1h, allow: [{classes: [guest-destroy], on: {vmids: [105]}}]}, ")
			shown := playObjections(w, rand.New(rand.NewPCG(seed, 0)))
			report := reportOf(w)
			if i := slices.IndexFunc(report.Exceptions, func(x period.Exception) bool { return x.Kind == period.Overruled }); i > 0 {
				t.Errorf("seed %d: %s ranks before overruled", seed, report.Exceptions[0].Kind)
			}
			for _, row := range report.Operations {
				marked := slices.DeleteFunc(slices.Clone(report.Exceptions), func(x period.Exception) bool {
					return x.Kind != period.Overruled || x.Order != row.Nonce
				})
				quotes := func(x period.Exception, no request.No) bool {
					return strings.HasPrefix(x.Text, no.By+" ") && strings.Contains(x.Text, "“"+no.Reason+"”")
				}
				if !slices.EqualFunc(marked, shown[row.Nonce], quotes) {
					t.Errorf("seed %d, %s: the report has\n%+v\nthe approver read\n%+v", seed, row.What(), marked, shown[row.Nonce])
				}
				overruled += len(marked)
			}
		})
	}
	if overruled == 0 {
		t.Error("no history has overruled an objection")
	}
}

// playObjections plays a random history of guest 105. For each request that bob approves, it returns other people's objections as he
// read them.
func playObjections(w *servicetest.World, dice *rand.Rand) map[string][]request.No {
	ctx, desk := w.T.Context(), w.Service.Desk
	shown := make(map[string][]request.No)
	callers := []string{"alice", "bob", "carol", "carol@pve", "dave", request.LocalName("root")}
	for step := range 30 {
		spec := randomSpec(w, dice)
		r, err := desk.Make(ctx, request.Caller{Name: "alice"}, spec)
		if err != nil {
			continue // the guest's state doesn't allow it
		}
		clocktest.Pass(time.Second)
		by := request.Caller{Name: callers[dice.IntN(len(callers))], Voids: true}
		reason := []string{request.NoReason, "legal hold", fmt.Sprint("ticket ", step)}[dice.IntN(3)]
		switch dice.IntN(3) {
		case 0:
			decline(w, by, r.Nonce, reason)
		case 1:
			_, err := desk.Keep(ctx, by, op.Guest{Type: op.QEMU, VMID: 105}, reason)
			sitetest.NoError(w.T, err)
		default:
			all, err := desk.Objections(ctx, carol, r)
			sitetest.NoError(w.T, err)
			for _, no := range all {
				if id := string(r.Nonce[:8]); no.By != "" && no.By != "bob" {
					shown[id] = append(shown[id], *no)
				}
			}
			w.Sign(r)
		}
		clocktest.Pass(20 * time.Second)
	}
	return shown
}

// randomSpec returns an op on guest 105 or its backup. It first recreates what earlier ops have destroyed.
func randomSpec(w *servicetest.World, dice *rand.Rand) request.Spec {
	if _, found := w.Sim.Guest(105); !found {
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 105, Name: "web-3", Disks: []string{"local-lvm:1"}})
		sitetest.NoError(w.T, err)
	}
	spec := sitetest.Destroy105()
	switch dice.IntN(4) {
	case 0:
		spec.AtOnce = true
	case 1:
		w.Sim.AddSnapshot(105, "old", "")
		spec.Intent.Class, spec.Intent.Params = op.SnapshotDelete, op.Params{Snapshot: "old"}
	case 2:
		spec.Intent = op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: backupOf105(w)}}
	}
	return spec
}

func backupOf105(w *servicetest.World) string {
	for _, v := range w.Sim.Volumes() {
		if strings.Contains(v.VolID, "vzdump-qemu-105") {
			return v.VolID
		}
	}
	backup, err := w.Sim.AddBackup(105, "local")
	sitetest.NoError(w.T, err)
	return backup.VolID
}
