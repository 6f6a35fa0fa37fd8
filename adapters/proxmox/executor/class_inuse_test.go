package executor_test

import (
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// The lock of a hibernated machine doesn't block a destroy or a resume.
func TestHibernatedMachines(t *testing.T) {
	for _, class := range []op.Class{op.GuestDestroy, op.GuestStart} {
		t.Run(string(class), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.Guest(pvesim.QEMU)
				r.Sim.EditGuest(107, map[string]string{"lock": "suspended"})
				e := r.Order(proxmoxtest.GuestIntent(class, pvesim.QEMU)).Play()
				if e.Effect != op.EffectDone {
					t.Errorf("got effect %s: %v, task %q, %s; want done", e.Effect, e.Err, e.Task.ExitStatus, e.Reasons())
				}
			})
		})
	}
}

// Ids of OpenID users often contain two @.
func TestTokenOfOpenIDUser(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	const user = "alice@example.com@oidc"
	r.Sim.AddUser(user, "")
	if _, err := r.Sim.AddToken(user+"!writ", pvesim.Token{Secret: proxmoxtest.Secret}); err != nil {
		t.Fatal(err)
	}
	r.Sim.Grant("/", user, "Cluster", true)
	r.Sim.Grant("/vms", user, "Guests", true)
	conf := r.Conf
	conf.TokenID, conf.Secret = user+"!writ", proxmoxtest.Secret
	host, err := proxmox.New(conf, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(host.Close)
	r.Host = host
	r.Guest(pvesim.QEMU)
	if e := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)).Play(); e.Err != nil || e.Effect != op.EffectDone {
		t.Errorf("got effect %s: %v, task %q; want done", e.Effect, e.Err, e.Task.ExitStatus)
	}
	b, err := proxmoxtest.NewHost(t, r.Conf).Access.Bypass(t.Context(), time.Now(), func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	var who []string
	for _, h := range b.Holders {
		who = append(who, h.Who)
	}
	if !slices.Contains(who, user) {
		t.Errorf("%s is not among those who can destroy guests: %q, unread %q", user, who, b.Unread)
	}
}
