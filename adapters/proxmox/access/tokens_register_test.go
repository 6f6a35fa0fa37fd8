package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestForeignAttempts(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	if _, err := r.Sim.AddToken(proxmoxtest.ServiceUser+"!by-hand", pvesim.Token{}); err != nil {
		t.Fatal(err)
	}
	a, l := r.Attempt(1)
	if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
		t.Fatal(err)
	}
	got, err := r.Host.ForeignAttempts(t.Context(), func(id string) bool { return id == l.Credential })
	if err != nil || len(got) != 0 {
		t.Errorf("all known: got %q, %v, want none", got, err)
	}
	got, err = r.Host.ForeignAttempts(t.Context(), func(string) bool { return false })
	if err != nil || len(got) != 1 || got[0] != l.Credential {
		t.Errorf("none known: got %q, %v, want %s", got, err, l.Credential)
	}
	for _, name := range []string{"pve1", "pve2"} {
		r.Node(name, pvesim.NodeControl{Quorate: new(false)})
	}
	if got, err = r.Host.ForeignAttempts(t.Context(), func(string) bool { return true }); err == nil {
		t.Errorf("no quorum: got %q, want an error: the list may be old", got)
	}
	shared := proxmoxtest.NewHost(t, r.Conf)
	got, err = shared.ForeignAttempts(t.Context(), func(string) bool { return false })
	if err != nil || len(got) != 0 || shared.Mode() != access.ModeShared {
		t.Errorf("shared: got %q, %v, mode %s", got, err, shared.Mode())
	}
}

func TestTime(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Node("pve1", pvesim.NodeControl{Skew: new(-2 * time.Hour), Quorate: new(false)})
	r.Node("pve2", pvesim.NodeControl{Skew: new(time.Hour)})
	got, err := r.Host.Time(t.Context())
	if off := time.Until(got) - time.Hour; err != nil || off.Abs() > 5*time.Second {
		t.Errorf("got %s, %v, want an hour from now", got, err)
	}
	r.Node("pve2", pvesim.NodeControl{Quorate: new(false)})
	if got, err := r.Host.Time(t.Context()); err == nil {
		t.Errorf("no quorum: got %s, want an error", got)
	}
}

// All of many tokens are read.
func TestForeignAttemptsAmongMany(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	const many = 1500
	for n := range many {
		r.Tombstone(n, "")
	}
	strange := proxmoxtest.TombstoneName(many / 2)
	got, err := r.Host.ForeignAttempts(t.Context(), func(id string) bool { return id != strange })
	if err != nil || !slices.Equal(got, []string{strange}) {
		t.Errorf("one of %d unknown: got %q, %v, want %s", many, got, err, strange)
	}
	got, err = r.Host.ForeignAttempts(t.Context(), func(string) bool { return false })
	if err != nil || len(got) != many {
		t.Errorf("all unknown: got %d, %v, want %d", len(got), err, many)
	}
}

// A failed read never looks like a host without foreign attempts.
func TestForeignAttemptsThatCantBeRead(t *testing.T) {
	for name, c := range map[string]struct {
		fault  cluster.Fault
		reason string
	}{
		"no answer":     {cluster.Fault{Kind: cluster.FaultCut}, "EOF"},
		"a busy daemon": {cluster.Fault{Kind: cluster.FaultAnswer, Status: 596}, "596"},
		"not allowed":   {cluster.Fault{Kind: cluster.FaultAnswer, Status: 403, Reason: "Permission check failed"}, "403"},
		"a balancer":    {cluster.Fault{Kind: cluster.FaultAnswer, Status: 502}, "502"},
		"nothing":       {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200}, "empty"},
		"null":          {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `{"data":null}`}, "null"},
		"no list":       {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `{"data":{"w-1":{}}}`}, "can't be read"},
		"a row without a name": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `{"data":[{"tokenid":"a"},{"expire":1}]}`}, "row 2 names no token",
		},
		"a row that is null": {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `{"data":[null]}`}, "row 1 names no token"},
		"a page":             {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `<html></html>`}, "not JSON"},
		"a broken one":       {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Body: `{"data":[{"tokenid":"a"}`}, "not JSON"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			c.fault.Method, c.fault.Path, c.fault.Times = "GET", "/access/users/*/token", -1
			r.Fault(c.fault)
			got, err := r.Host.ForeignAttempts(t.Context(), func(string) bool { return true })
			if err == nil || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("got %q, %v, want an error with %q", got, err, c.reason)
			}
			if kept, _, err := r.Host.Register().Kept(t.Context()); err == nil || len(kept) != 0 {
				t.Errorf("register: got %v, %v, want an error", kept, err)
			}
		})
	}
}

// The register has only the attempts' tokens.
func TestRegister(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	for _, id := range []string{
		proxmoxtest.ServiceUser + "!by-hand", proxmoxtest.ServiceUser + "!w-1", "root@pam!w-" + strings.Repeat("0", 40) + "-1",
	} {
		if _, err := r.Sim.AddToken(id, pvesim.Token{}); err != nil {
			t.Fatal(err)
		}
	}
	a, l := r.Attempt(1)
	if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
		t.Fatal(err)
	}
	r.Tombstone(1, "")
	register := r.Host.Register()
	kept, now, err := register.Kept(t.Context())
	if err != nil || len(kept) != 2 || time.Since(now).Abs() > 5*time.Second {
		t.Fatalf("got %+v at %s, %v; want two tokens", kept, now, err)
	}
	for _, k := range kept {
		switch k.ID {
		case proxmoxtest.TombstoneName(1):
			if !k.Ends.Equal(time.Unix(1, 0)) || !k.Expires.IsZero() {
				t.Errorf("the tombstone: got %+v", k)
			}
		case l.Credential:
			if left := time.Until(k.Ends); left < 50*time.Second || left > 70*time.Second ||
				!k.Expires.Equal(a.ExpiresAt.Truncate(time.Second)) {
				t.Errorf("the attempt's: got %+v, want it good for a minute, and its writ until %s", k, a.ExpiresAt)
			}
		default:
			t.Errorf("got %s, want tokens of attempts alone", k.ID)
		}
	}
	if proxmoxtest.NewHost(t, r.Conf).Register() != nil {
		t.Error("shared: got a register, want none")
	}

	// A missing token counts as removed, and the next one of that name has no rights.
	r.Sim.Grant("/vms/107", l.Credential, "WritAttempt", false)
	for range 2 {
		if err := register.Forget(t.Context(), l.Credential); err != nil {
			t.Error(err)
		}
	}
	if _, err := r.Sim.AddToken(l.Credential, pvesim.Token{}); err != nil {
		t.Fatal(err)
	}
	all, _, err := r.Host.Access.ReadAccess(t.Context(), func(string) {})
	if err != nil || slices.ContainsFunc(all.ACL, func(e access.Entry) bool { return e.Who == l.Credential }) {
		t.Errorf("rights: got %+v, %v, want none of the token", all.ACL, err)
	}
	if err := register.Retire(t.Context(), l.Credential); err != nil {
		t.Error(err)
	}
	r.WantToken(l, "dead")

	// Other tokens are refused.
	before := len(r.Writes())
	for _, id := range []string{
		"", proxmoxtest.ServiceUser, proxmoxtest.ServiceUser + "!by-hand",
		proxmoxtest.ServiceUser + "!w-1", "root@pam!w-" + strings.Repeat("0", 40) + "-1",
	} {
		if register.Forget(t.Context(), id) == nil || register.Retire(t.Context(), id) == nil {
			t.Errorf("%q: got no error, want a refusal", id)
		}
	}
	if got := r.Writes()[before:]; len(got) > 0 {
		t.Errorf("writes: got %q, want none", got)
	}
}

// Writes to user.cfg never overlap, as a destroy in the cluster may not get the file's lock otherwise.
func TestTokenWritesNeverOverlap(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t, func(o *pvesim.Options) { o.Pace.Write = 3 * time.Millisecond })
	const ops = 8
	launched := make(chan error, ops)
	for n := range ops {
		vmid := 110 + n
		if _, err := r.Sim.AddGuest(pvesim.Guest{
			VMID: vmid, Node: fmt.Sprintf("pve%d", 1+n%2), Name: "web", MACs: []string{""},
		}); err != nil {
			t.Fatal(err)
		}
		a := host.Attempt{
			Nonce: op.Nonce(fmt.Sprintf("%032x", n+1)), Number: 1, Earlier: nil, ExpiresAt: time.Now().Add(time.Hour),
			Intent: op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, vmid)},
		}
		go func() {
			seen, err := r.Exec.Observe(t.Context(), a)
			if err != nil {
				launched <- err
				return
			}
			req, cred, err := r.Exec.Request(a, seen)
			if err != nil {
				launched <- err
				return
			}
			l := &op.Launching{
				Header: op.Header{
					OpID: fmt.Sprintf("%020x", vmid), Nonce: a.Nonce, Attempt: 1,
					Class: a.Intent.Class, Target: a.Intent.Target, At: time.Now().UTC(),
				},
				Node: seen.Node, Credential: cred, Request: req, Observed: seen,
			}
			if _, err = r.Exec.Launch(t.Context(), a, l); err == nil {
				_, err = proxmoxtest.RaiseFence(t.Context(), r.Exec, l)
			}
			launched <- err
		}()
	}
	for range ops {
		if err := <-launched; err != nil {
			t.Fatal(err)
		}
	}
	var writes []pvesim.RequestRecord
	for _, q := range r.Sim.Requests()[r.Asked:] {
		if q.Path != "/api2/json/access/ticket" && strings.HasPrefix(q.Path, "/api2/json/access/") {
			writes = append(writes, q)
		}
	}
	if len(writes) != 3*ops {
		t.Errorf("writes: got %d, want %d: a token, its right and its end for each op", len(writes), 3*ops)
	}
	for i := 1; i < len(writes); i++ {
		if before := writes[i-1]; before.Ended.IsZero() || writes[i].At.Before(before.Ended) {
			t.Errorf("%s %s began at %s, before %s %s had ended at %s",
				writes[i].Method, writes[i].Path, writes[i].At, before.Method, before.Path, before.Ended)
		}
	}
}
