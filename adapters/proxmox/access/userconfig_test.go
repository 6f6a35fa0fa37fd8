package access_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
)

// The estimate is never too low and not much too high.
func TestLengthOfUserConfig(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	check := func(what string) access.UserConfig {
		t.Helper()
		got, err := r.Host.Access.UserConfig(t.Context())
		if is := r.Sim.UserConfigSize(); err != nil || got.Bytes < is || got.Bytes > is+is/10+200 || len(got.Hidden) > 0 {
			t.Errorf("%s: got %d bytes, hidden %q, %v; want a little more than the %d that it has", what, got.Bytes, got.Hidden, err, is)
		}
		return got
	}
	empty := check("at first")
	for n := range 300 {
		r.Sim.AddUser(fmt.Sprintf("user%d@ldap", n), "", "staff")
		r.Tombstone(n, "writ op=9c0b5840f14f27942a9b attempt=1 target=qemu/107 document_expires=2026-12-21T22:00:00Z: ä%")
		r.Sim.Grant(fmt.Sprintf("/vms/%d", 200+n%50), proxmoxtest.TombstoneName(n), "WritAttempt", false)
	}
	r.Sim.AddPool("web", "for the web: 50%", "local")
	r.Sim.Grant("/pool/web", "@staff", "PVEVMUser", true)
	full := check("with users and tokens")
	if empty.Attempts != 0 || full.Attempts != 300 || full.AttemptBytes < 300*200 || full.AttemptBytes > full.Bytes {
		t.Errorf("of attempts: got %+v, then %+v; want none, then 300", empty, full)
	}
	r.Sim.FillUserConfig(100_000)
	if got := check("nearly full"); got.Bytes < access.UserConfigStop {
		t.Errorf("nearly full: got %d, want more than the %d at which launching stops", got.Bytes, access.UserConfigStop)
	}
}

// The estimate includes what can't be seen.
func TestLengthOfUserConfigThatIsHidden(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	for n := range 10 {
		r.Tombstone(n, "writ")
	}
	r.Sim.Grant("/access", "svc@pve", "NoAccess", true)
	got, err := r.Host.Access.UserConfig(t.Context())
	if err != nil || len(got.Hidden) == 0 || !strings.Contains(strings.Join(got.Hidden, " "), "Sys.Audit on /access") {
		t.Errorf("got %+v, %v; want a report of what the token lacks", got, err)
	}
	if got.Attempts != 10 || got.Bytes < access.UserConfigMax/4 {
		t.Errorf("got %+v, want its own tokens, and a good deal for the rest", got)
	}
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/access/users", Status: 596})
	if got, err := r.Host.Access.UserConfig(t.Context()); err == nil {
		t.Errorf("no answer: got %+v, want an error", got)
	}
}

// If the file is nearly full, launches and fences add nothing and say so. Removals still work.
func TestNothingIsAddedToAFullUserConfig(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	r.Tombstone(1, "")
	a, l := r.Attempt(1)
	r.Sim.FillUserConfig(2000)
	if _, err := r.Host.Access.UserConfig(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := r.Exec.Launch(t.Context(), a, l)
	proxmoxtest.WantKind(t, err, "definite")
	if !strings.Contains(fmt.Sprint(err), "user.cfg has") {
		t.Errorf("got %v, want the reason", err)
	}
	r.Host.SyncTimeout = 100 * time.Millisecond
	proxmoxtest.WantFence(t, r.Fence(l), false, false, "user.cfg has")
	r.WantToken(l, "absent")
	register := r.Host.Register()
	if err := errors.Join(register.Retire(t.Context(), proxmoxtest.TombstoneName(1)),
		register.Forget(t.Context(), proxmoxtest.TombstoneName(1))); err != nil {
		t.Errorf("remove a token: %v", err)
	}
}

// The host refuses to make a token if its file is full. That proves that nothing was sent, and the file stays the same.
func TestLaunchAgainstAFullUserConfig(t *testing.T) {
	for name, free := range map[string]int{"no room for the token": 100, "no room for its rights": 300} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			r.Sim.FillUserConfig(free)
			_, err := r.Exec.Launch(t.Context(), a, l)
			proxmoxtest.WantKind(t, err, "definite")
			if !strings.Contains(fmt.Sprint(err), "File too large") || r.Launches() != 0 {
				t.Errorf("got %v and %q, want the host's words and no launch", err, r.Writes())
			}
			r.Sim.FillUserConfig(1 << 19)
			b, m := r.Attempt(2, 1)
			if _, err := r.Exec.Launch(t.Context(), b, m); err != nil {
				t.Errorf("with room again: %v", err)
			}
			if host.IsOtherCopy(err) || time.Since(m.At) > time.Minute {
				t.Errorf("got %v", err)
			}
		})
	}
}
