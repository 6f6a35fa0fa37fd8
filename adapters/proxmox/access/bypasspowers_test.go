package access_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/internal/slowtest"
)

// Each way to destroy something, by the rights for it and its name in the result.
func TestBypassShowsEachPower(t *testing.T) {
	slowtest.OnlyInCI(t)
	for name, c := range map[string]struct {
		path, role string
		propagate  bool
		want       string
	}{
		// The right to change roles is enough with a custom role.
		"roles":                                      {"/access", "Sys.Modify", false, "roles"},
		"roles, passed on from the root":             {"/", "Sys.Modify", true, "roles"},
		"storages, not what is on them":              {"/storage", "Datastore.Allocate", false, "storages"},
		"storages, and what is on them":              {"/storage", "Datastore.Allocate", true, "volumes"},
		"mapped devices":                             {"/mapping", "Mapping.Modify", true, "devices"},
		"mapped folders alone":                       {"/mapping/dir", "Mapping.Modify", false, "devices"},
		"rights on mappings":                         {"/mapping", "Permissions.Modify", true, "rights"},
		"rights on storages alone, not passed on":    {"/storage", "Permissions.Modify", false, "rights"},
		"one group's users":                          {"/access/groups/admins", "User.Modify", false, "users"},
		"a realm's definition":                       {"/access/realm", "Realm.Allocate", false, "realms"},
		"snapshots of a pool's guests, from the top": {"/pool", "VM.Snapshot", true, "snapshots"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBypassRig(t)
			r.Sim.AddUser("heidi@pve", "")
			r.Sim.AddRole("Given", c.role)
			r.Sim.Grant(c.path, "heidi@pve", "Given", c.propagate)
			b, err := r.Host.Access.Bypass(t.Context(), bypassAt, nil)
			if err != nil {
				t.Fatal(err)
			}
			i := slices.IndexFunc(b.Holders, func(h access.Holder) bool { return h.Who == "heidi@pve" })
			if i < 0 {
				t.Fatalf("holders: heidi@pve is not among them; want it to be, by %s", c.want)
			}
			var shown []string
			for _, by := range b.Holders[i].By {
				for _, p := range by.Lets {
					shown = append(shown, p.Name)
				}
			}
			if !slices.Contains(shown, c.want) {
				t.Errorf("powers: got %q, want %s among them", shown, c.want)
			}
		})
	}
}
