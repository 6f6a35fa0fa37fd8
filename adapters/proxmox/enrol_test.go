package proxmox_test

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestEnrol(t *testing.T) {
	for _, kind := range []op.GuestType{op.LXC, op.QEMU} {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Sim.AddRole("Marks", "VM.Audit", "VM.Config.Options")
			r.Sim.Grant("/vms/107", "svc@pve", "Marks", true)
			r.Guest(pvesim.Kind(kind), func(g *pvesim.Guest) { g.Description = "of team web\n" })
			first, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(kind, 107))
			if err != nil || first.Already || !regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString(first.WritID) {
				t.Fatalf("got %+v, error %v; want a mark that is new", first, err)
			}
			seen, err := r.Host.ReadGuest(t.Context(), proxmoxtest.Target(kind, 107))
			if err != nil || seen.WritID != first.WritID {
				t.Errorf("the guest shows mark %q (error %v), want %s", seen.WritID, err, first.WritID)
			}
			if g, ok := r.Sim.Guest(107); !ok || !strings.HasPrefix(g.Description, "of team web\n") {
				t.Errorf("description: got %q, want what was there before the mark", g.Description)
			}
			again, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(kind, 107))
			if err != nil || !again.Already || again.WritID != first.WritID {
				t.Errorf("the second time: got %+v, error %v; want the mark that it has", again, err)
			}
		})
	}
}

func TestEnrolRefuses(t *testing.T) {
	for name, tt := range map[string]struct {
		description string
		entitled    bool
		want        string
	}{
		"half a mark": {"writ-id:0a0b", true, "malformed writ-id mark"},
		"two marks": {
			"writ-id:" + strings.Repeat("0a", 16) + "\nwrit-id:" + strings.Repeat("0b", 16), true, "malformed writ-id mark",
		},
		"a description without room": {strings.Repeat("x", 8190), true, "no room"},
		"a token without the right":  {"", false, "VM.Config.Options"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			if tt.entitled {
				r.Sim.AddRole("Marks", "VM.Audit", "VM.Config.Options")
				r.Sim.Grant("/vms/107", "svc@pve", "Marks", true)
			}
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Description = tt.description })
			_, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(op.LXC, 107))
			var refused *api.StatusError
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v (by the host: %t), want an error with %q", err, errors.As(err, &refused), tt.want)
			}
		})
	}
	t.Run("no guest", func(t *testing.T) {
		r := proxmoxtest.NewRig(t)
		_, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(op.LXC, 107))
		if err == nil || !strings.Contains(err.Error(), "no such guest") {
			t.Errorf("got %v, want that there is none", err)
		}
	})
}

// The rights from doctor's commands are enough to mark a guest, for any class on guests.
func TestEnrolWithTheRightsOfSetup(t *testing.T) {
	for name, classes := range map[string]map[op.Class]access.Reach{
		"destroys":               {op.GuestDestroy: {Guests: true}},
		"stops":                  {op.GuestStop: {Guests: true}},
		"rollbacks, by the pool": {op.SnapshotRollback: {Pools: []string{"team"}}},
	} {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.T = t
				r.SetUp(classes)
				r.Guest(pvesim.LXC)
				r.Sim.SetPool(107, "team")
				if done, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(op.LXC, 107)); err != nil || done.Already {
					t.Errorf("got %+v, %v, want a new mark", done, err)
				}
			})
		})
	}
	t.Run("without", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.SetUp(map[op.Class]access.Reach{op.BackupDelete: {}})
		r.Guest(pvesim.LXC)
		_, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(op.LXC, 107))
		if err == nil || !strings.Contains(err.Error(), "VM.Config.Options on /vms/107") ||
			strings.Contains(err.Error(), proxmoxtest.Token) {
			t.Errorf("got %v, want the right that the service user lacks", err)
		}
	})
}
