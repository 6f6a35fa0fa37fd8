package access_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/slowtest"
)

// allClasses is a policy that allows everything.
func allClasses() map[op.Class]access.Reach {
	all := make(map[op.Class]access.Reach)
	for _, c := range optest.Classes() {
		all[c] = access.Reach{Guests: true}
	}
	return all
}

// The rights from doctor's commands for a class are enough for an op of that class.
func TestSetupIsEnoughForEachClass(t *testing.T) {
	for _, class := range optest.Classes() {
		t.Run(string(class), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.T = t
				r.SetUp(map[op.Class]access.Reach{class: {Guests: true}})
				r.Order(r.OneOf(class)).Play().Want(t, "none", op.EffectDone)
			})
		})
	}
}

// A policy by pools and storages needs rights only on these.
func TestSetupForPoolsAndStorages(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, class := range optest.Classes() {
		if class == op.StorageWipe {
			continue // it takes rights on everything anyway
		}
		t.Run(string(class), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.T = t
				r.SetUp(map[op.Class]access.Reach{class: {Pools: []string{"team"}, Storages: []string{"local", "local-lvm"}}})
				in := r.OneOf(class)
				r.Sim.SetPool(107, "team")
				r.Order(in).Play().Want(t, "none", op.EffectDone)
			})
		})
	}
}

// All commands for a new cluster.
func TestSetupFromNothing(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		fresh, err := pvesim.New(pvesim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(fresh.Close)
		lines := r.Host.Access.Setup(allClasses()).Commands(nil)
		for _, line := range lines {
			if _, err := pveumtest.Run(fresh, line, "correct horse"); err != nil {
				t.Error(err)
			}
		}
		name := "setup-shared.txt"
		if r.Own {
			name = "setup-attempt.txt"
		}
		golden.Compare(t, "testdata/doctor/"+name, strings.Join(lines, "\n")+"\n")
	})
}

// Finds missing rights, rights that don't propagate, and excess ones.
func TestNeedsThatAreNotMet(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	classes := map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}}
	r.SetUp(classes)
	r.Sim.AddRole("WritServiceGuests", "VM.Allocate", "VM.Migrate")
	r.Sim.AddRole("WritLookStorages")
	r.Sim.Revoke("/vms", proxmoxtest.Token)
	r.Sim.Grant("/vms", proxmoxtest.Token, "WritLookGuests", false)
	needs := access.Needs(r.Host.Mode(), classes)
	lacks, err := r.Host.Access.MissingPrivileges(t.Context(), needs)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range lacks {
		got = append(got, l.Object+" "+l.Privilege+": "+l.Problem)
	}
	want := []string{
		"/storage Datastore.Audit: it is missing",
		"/vms VM.Audit: it is not propagated",
		"/vms VM.Audit: it is missing",
		"/vms VM.Backup: it is missing",
		"/vms VM.Config.Disk: it is missing",
		"/vms VM.Config.Options: it is missing",
	}
	if !slices.Equal(got, want) {
		t.Errorf("what is missing: got %q, want %q", got, want)
	}
	more, err := r.Host.Access.ExcessPrivileges(t.Context(), needs)
	if err != nil || len(more) != 1 || !more[0].Launch || more[0].Object != "/vms" ||
		!slices.Equal(more[0].Privileges, []string{"VM.Migrate"}) {
		t.Errorf("what is not needed: got %+v, %v, want VM.Migrate of the service user on /vms", more, err)
	}
}

// An alternative privilege is enough if it propagates equally.
func TestNeedsThatAnotherPrivilegeMeets(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	classes := map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}}
	r.SetUp(classes)
	r.Sim.AddRole("WritLookStorages", "Datastore.Allocate")
	needs := access.Needs(r.Host.Mode(), classes)
	if lacks, err := r.Host.Access.MissingPrivileges(t.Context(), needs); err != nil || len(lacks) > 0 {
		t.Errorf("got %+v, %v, want Datastore.Allocate to do for the others", lacks, err)
	}
	r.Sim.Revoke("/storage", proxmoxtest.Token)
	r.Sim.Grant("/storage", proxmoxtest.Token, "WritLookStorages", false)
	if lacks, err := r.Host.Access.MissingPrivileges(t.Context(), needs); err != nil || len(lacks) != 1 {
		t.Errorf("got %+v, %v, want it to be missed where it is not passed on", lacks, err)
	}
}

func TestTaskHistory(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	h, err := r.Host.TaskHistory(t.Context(), "pve2", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if h.Rows != 1 || h.Oldest.IsZero() || h.LastDay != 1 || h.Kept != 450*24*time.Hour {
		t.Errorf("got %+v, want one task within a day, and 450 days at that rate", h)
	}
	// A day later there are no new tasks.
	if h, err = r.Host.TaskHistory(t.Context(), "pve2", time.Now().Add(48*time.Hour)); err != nil || h.LastDay != 0 || h.Kept != 0 {
		t.Errorf("got %+v, %v, want no task within a day", h, err)
	}
}

func TestClockAhead(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	for _, shift := range []time.Duration{0, -time.Hour, 90 * time.Second} {
		r.Shift.Store(int64(shift))
		ahead, margin, err := r.Host.ClockAhead(t.Context(), "pve1", time.Now)
		if err != nil || (ahead-shift).Abs() > margin || margin > 10*time.Second {
			t.Errorf("shifted by %s: got %s ± %s, %v", shift, ahead, margin, err)
		}
	}
}

func TestLookAtSeats(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	srv, err := r.Sim.Start(pvesim.Listen{Addr: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	r.Conf = proxmox.Config{
		BaseURL: srv.URL, Nodes: map[string]string{"pve1": srv.URL, "pve2": srv.URL}, Fingerprints: []string{srv.Fingerprints["pve1"]},
	}
	endpoints := proxmoxtest.NewHost(t, r.Conf).CheckEndpoints(t.Context())
	if len(endpoints) != 3 || endpoints[0].Node != "pve1" || endpoints[2].For != "pve2" || endpoints[2].Node != "pve1" {
		t.Fatalf("got %+v, want pve1 at all three", endpoints)
	}
	c := endpoints[0].Certificate
	if c == nil || c.Fingerprint != r.Conf.Fingerprints[0] || !endpoints[0].Quorate || !endpoints[0].Online["pve2"] {
		t.Errorf("got %+v with %+v, want the pinned certificate, a quorum and both nodes", endpoints[0], c)
	}
	r.Conf.Fingerprints = []string{strings.Repeat("00:", 31) + "00"}
	s := proxmoxtest.NewHost(t, r.Conf).CheckEndpoints(t.Context())
	if s[0].Err == nil || !strings.Contains(s[0].Err.Error(), c.Fingerprint) {
		t.Errorf("got %v, want the fingerprint that was shown instead", s[0].Err)
	}
}
