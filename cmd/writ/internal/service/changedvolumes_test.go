//go:build slow || long

package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// meddled changes something between the survey of a target and the last look at it.
type meddled struct {
	host.Executor

	change func()
}

func (x meddled) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	if a.Survey != nil {
		x.change()
	}
	return x.Executor.Observe(ctx, a)
}

// In a large cluster, the survey is up to 30 s old when a request is sent.
func TestVolumeChangedAfterSurveyStopsLaunch(t *testing.T) {
	t.Parallel()
	const disk, loose = "local-lvm:vm-107-disk-0", "local-lvm:vm-300-disk-0"
	replace := func(r *proxmoxtest.ClassRig, volid string, size func(int64) int64) {
		i := slices.IndexFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == volid })
		v := r.Sim.Volumes()[i]
		r.Sim.DropVolume(v.Node, volid)
		if v.Size = size(v.Size); v.Size > 0 {
			r.Add(r.Sim.AddVolume(v))
		}
	}
	for name, size := range map[string]func(int64) int64{
		"unchanged": nil,
		"vanished":  func(int64) int64 { return 0 },
		"resized":   func(n int64) int64 { return n + 4<<20 },
	} {
		for _, class := range append(proxmoxtest.TakingDisks(), op.VolumeDelete) {
			t.Run(fmt.Sprint(class, ", ", name), func(t *testing.T) {
				t.Parallel()
				r := proxmoxtest.NewClassRig(t, false)
				var in op.Intent
				volid := disk
				if class == op.VolumeDelete {
					volid, in = loose, proxmoxtest.DeletionOf(loose)
					r.Volume(pvesim.Volume{VolID: loose, VMID: 300})
				} else {
					in = r.Fit(class, pvesim.QEMU)
				}
				var once sync.Once
				x := meddled{r.Host.Executors()[class], func() {
					if size != nil {
						once.Do(func() { replace(r, volid, size) })
					}
				}}
				sent := len(r.Sim.Requests())
				got := runSigned(t, r, in, x)
				if size == nil {
					if got.Outcome != job.Succeeded {
						t.Fatalf("got %s: %s", got.Outcome, got.Detail)
					}
					return
				}
				if got.Outcome != job.Failed || got.Failure.Kind != op.KindPrecondition || got.Failure.Effect != op.EffectNone {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
				if !strings.Contains(got.Detail, volid) && class != op.VolumeDelete {
					t.Errorf("got %q, want it to name the volume", got.Detail)
				}
				if n := len(r.Sim.Requests()) - sent; n > 0 {
					t.Errorf("%d requests were sent", n)
				}
			})
		}
	}
}

// runSigned runs a signed op with an engine of its own.
func runSigned(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent, x host.Executor) job.Answer {
	t.Helper()
	store := storetest.NewMemory(faultLedger)
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(faultLedger)}, Instance: "a"}
	policy := faultPolicy(faultSigner())
	operator := policy.Roles["operator"]
	operator.Allow = []gate.Rule{
		{Classes: []op.Class{in.Class}, On: gate.On{VMIDs: []string{"100-199"}}},
	}
	if !in.Class.ActsOnGuest() {
		operator.Allow[0].On = gate.On{Storages: []string{in.Target.Storage()}}
	}
	policy.Roles["operator"] = operator
	book := engine.NewPolicyBook(store, who, clock.System{})
	_, err := book.Enforce(t.Context(), policy, op.Digest{})
	r.Add(err)
	e, err := engine.New(t.Context(), engine.Config{
		Identity: who, Store: store, Policies: book, Host: r.Host, Executors: map[op.Class]host.Executor{in.Class: x},
		Clock: clock.System{}, Random: newClaim, Log: slog.New(slog.DiscardHandler),
	}, enginetest.NothingToRecover, enginetest.NoRequests{}, r.Host, enginetest.NoStandingOrders{})
	r.Add(err)
	t.Cleanup(func() { _ = e.Stop(canceledContext()) })
	seen, obstacles := r.Look(in)
	if obstacles != "" {
		t.Fatal(obstacles)
	}
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.Seal(signedop.Document{
		Version: 1, Nonce: faultNonce, Audience: "lab/" + string(faultLedger), Class: in.Class, Target: in.Target, Params: in.Params,
		Expect: signedop.ExpectSeen(in, seen, false), Role: "operator", RequestedBy: "alice",
		NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "test",
	}, faultSigner())
	r.Add(err)
	a := e.RunSignedJob(t.Context(), job.Submission{Intent: in, Envelope: raw, SubmittedBy: "controller"})
	if a.Outcome == job.InFlight {
		a = e.Wait(t.Context(), a.Nonce)
	}
	return a
}
