//go:build slow || long

package demo

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// leavesNothing checks that the demos of this test and its subtests remove their temporary files.
func leavesNothing(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() {
		left, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if len(left) != 0 {
			t.Errorf("the demo left %v behind, want nothing", left)
		}
	})
}

// Each case causes damage behind the service's back, and names the claim that must fail.
func TestDemoClaimsCanFail(t *testing.T) {
	leavesNothing(t)
	const signed, redelivered, unsigned, refused, undone, reused, account = 0, 1, 2, 3, 7, 8, 9
	cases := []struct {
		name     string
		scene    int // from 0; only this one is played
		sabotage func(ctx context.Context, w *world) error
		claim    string
	}{
		{"guest destroyed after an unsigned order", unsigned, destroyBehind(104), "VM 104 is unchanged"},
		{"unsigned order reaches the host", unsigned, deleteBehind("/nodes/pve1/qemu/104"), "the host was not asked to change anything"},
		{"request sent twice", signed, deleteBehind("/nodes/pve2/qemu/105"), "the host was asked to destroy VM 105 once"},
		{"repeated submission reaches the host", redelivered, deleteBehind("/nodes/pve1/qemu/106"), "the host was asked to destroy VM 106 once"},
		{"guest destroyed by a forgery", refused, destroyBehind(108), "VM 108 is unchanged"},
		{"next machine destroyed by a retry", reused, destroyBehind(107), "THE NEXT MACHINE SURVIVED, and nothing ever touched it"},
		{"next machine loses a disk", reused, editBehind(107), "THE NEXT MACHINE SURVIVED, and nothing ever touched it"},
		{"late delete passes the gateway", reused, deleteBehind("/nodes/pve1/qemu/107"), "the host was asked to destroy VM 107 once"},
		{"kept guest destroyed", undone, destroyBehind(201), "VM 201 still exists, with all its disks"},
		{"undone removal reaches the host", undone, deleteBehind("/nodes/pve1/qemu/201"), "the host was never asked to destroy VM 201"},
		{"effect without an op", account, destroyBehind(104), "every change on the host came from a recorded op"},
	}
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := allScenes()[tt.scene]
			play := s.play
			s.play = func(ctx context.Context, w *world) error {
				if err := play(ctx, w); err != nil {
					return err
				}
				return tt.sabotage(ctx, w)
			}
			scenes := []scene{s}
			if tt.scene == account { // needs the first scene
				scenes = []scene{sceneSigned(), s}
			}
			var out, errs bytes.Buffer
			c := &console.Console{In: strings.NewReader(""), Out: &out, Err: &errs, Now: time.Now}
			err := playScenes(t.Context(), c, Options{Listen: "127.0.0.1:0"}, scenes)
			var shown *console.ExitError
			if !errors.As(err, &shown) || shown.Code != console.ExitFailed {
				t.Errorf("the demo ended with %v, want exit code %d", err, console.ExitFailed)
			}
			if want := "NOT TRUE: " + tt.claim; !strings.Contains(out.String(), want) {
				t.Errorf("got:\n%s\nwant it to hold %q", out.String(), want)
			}
			if !strings.Contains(out.String(), "checks FAILED") {
				t.Errorf("got:\n%s\nwant the end to say that claims did not hold", out.String())
			}
		})
	}
}

// The service's background work can fall into any scene, so it must not decide a claim.
func TestUntouchedHostIgnoresOnlyHousekeeping(t *testing.T) {
	const tokens = "/access/users/" + simcluster.ServiceUser + "/token/"
	const attempt = "w-0123456789abcdef0123456789abcdef01234567-1"
	for _, tt := range []struct {
		name, method, path string
		untouched          bool
	}{
		{"login", http.MethodPost, "/access/ticket", true},
		{"old token removed", http.MethodDelete, tokens + attempt, true},
		{"old token expired", http.MethodPut, tokens + attempt, true},
		{"trace of a keep", http.MethodPost, tokens + "k-guest-201-r3-0123456789abcdef", true},
		{"new attempt", http.MethodPost, tokens + attempt, false},
		{"another user's token removed", http.MethodDelete, "/access/users/alice@pve/token/laptop", false},
		{"destroy", http.MethodDelete, "/nodes/pve1/qemu/104", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // the host delays its answer to an unauthenticated request
				sim, err := pvesim.New(pvesim.Options{})
				if err != nil {
					t.Fatal(err)
				}
				defer sim.Close()

				sim.Do(t.Context(), pvesim.Request{Method: tt.method, Path: "/api2/json" + tt.path})

				w := world{sim: sim}
				if got := w.claimUntouched(); got.Holds != tt.untouched {
					t.Errorf("the claim holds: %t (%s), want %t", got.Holds, got.Found, tt.untouched)
				}
			})
		})
	}
}

// The claims get no more access to the ledger than any client of the service.
func TestClaimsNeedValidToken(t *testing.T) {
	leavesNothing(t)
	s := sceneUnsigned()
	play := s.play
	s.play = func(ctx context.Context, w *world) error {
		defer func() { w.token = "unknown" }()
		return play(ctx, w)
	}
	c := &console.Console{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
	err := playScenes(t.Context(), c, Options{Listen: "127.0.0.1:0"}, []scene{s})
	if err == nil || !strings.Contains(err.Error(), "check the claims: export the ledger: 401") {
		t.Errorf("got %v, want the service to refuse the export", err)
	}
}

// The demo's page offers that button for every guest in the recycle bin.
func TestDestroyNowWorksInTheDemo(t *testing.T) {
	leavesNothing(t)
	s := sceneUndone()
	var now requested
	s.play = func(ctx context.Context, w *world) error {
		if err := new(removal).click(ctx, w); err != nil {
			return err
		}

		intent := map[string]any{"class": "guest-destroy", "target": map[string]any{"guest": map[string]any{"type": "qemu", "vmid": photosVMID}}}
		_, err := w.call(ctx, http.MethodPost, "/v1/requests", w.token, map[string]any{"intent": intent, "reason": "full", "at_once": true}, &now)
		return err
	}
	s.claims = func(context.Context, *world) ([]claim, error) {
		return []claim{claimEqual("the request was made", now.Nonce != "", true)}, nil
	}

	c := &console.Console{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
	if err := playScenes(t.Context(), c, Options{Listen: "127.0.0.1:0"}, []scene{s}); err != nil {
		t.Errorf("got %v: %s", err, now.Detail)
	}
}

// destroyBehind destroys a guest without the service.
func destroyBehind(vmid int) func(context.Context, *world) error {
	return func(_ context.Context, w *world) error {
		if !w.sim.DestroyGuest(vmid) {
			return errors.New("no such guest to sabotage")
		}
		return nil
	}
}

// deleteBehind sends a destroy request without the service.
func deleteBehind(path string) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		secret, err := files.ReadSecret(w.path("pve-token-secret"))
		if err != nil {
			return err
		}
		w.sim.Do(ctx, pvesim.Request{
			Method: http.MethodDelete, Path: "/api2/json" + path,
			Header: http.Header{"Authorization": {"PVEAPIToken=" + simcluster.TokenID + "=" + string(secret)}},
		})
		return nil
	}
}

// editBehind removes the disk from a guest's configuration.
func editBehind(vmid int) func(context.Context, *world) error {
	return func(_ context.Context, w *world) error {
		if !w.sim.EditGuest(vmid, map[string]string{"scsi0": ""}) {
			return errors.New("no such guest to sabotage")
		}
		return nil
	}
}

func TestDemoFailsIfSceneCantBePlayed(t *testing.T) {
	leavesNothing(t)
	for name, s := range map[string]scene{
		"play fails": {play: func(context.Context, *world) error { return errors.New("no stage") }},
		"claims can't be checked": {
			play:   func(context.Context, *world) error { return nil },
			claims: func(context.Context, *world) ([]claim, error) { return nil, errors.New("no witness") },
		},
		"nothing is claimed": {
			play:   func(context.Context, *world) error { return nil },
			claims: func(context.Context, *world) ([]claim, error) { return nil, nil },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &console.Console{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
			if err := playScenes(t.Context(), c, Options{Listen: "127.0.0.1:0"}, []scene{s}); err == nil {
				t.Error("the demo ended well, want an error")
			}
		})
	}
}

func TestReadersClaimsCanFail(t *testing.T) {
	started, succeeded := delivery{"op-a", 0, op.TypeStarted}, delivery{"op-a", 1, op.TypeSucceeded}
	for name, c := range map[string]struct {
		change func(*reading)
		failed int
	}{
		"nothing is wrong":    {func(*reading) {}, 0},
		"a lost event":        {func(r *reading) { r.received = r.received[1:] }, 1},
		"a repeated event":    {func(r *reading) { r.received = append(r.received, succeeded) }, 1},
		"swapped events":      {func(r *reading) { slices.Reverse(r.received) }, 1},
		"an unlisted success": {func(r *reading) { r.applied.Nonces = nil }, 1},
		"an op in flight":     {func(r *reading) { r.recovery.Ops = make([]ops.RecoveryItem, 1) }, 1},
		"a refused query":     {func(r *reading) { r.recovery = ops.Recovery{} }, 1},
		"an unsound record":   {func(r *reading) { r.report.Sound = false }, 1},
	} {
		r := reading{
			received: []delivery{started, succeeded}, exported: []delivery{started, succeeded},
			applied:  ops.AppliedList{Nonces: []ops.SpentNonce{{Nonce: "a", State: "succeeded"}}},
			recovery: ops.Recovery{CaughtUp: true}, report: &audit.Report{Sound: true},
		}
		c.change(&r)
		if got := count(r.claims(), func(c claim) bool { return !c.Holds }); got != c.failed {
			t.Errorf("%s: %d claims fail, want %d", name, got, c.failed)
		}
	}
}
