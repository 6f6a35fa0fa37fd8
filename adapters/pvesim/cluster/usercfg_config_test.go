package cluster_test

import (
	"maps"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestRolesAtFollowsACL(t *testing.T) {
	const user = "ann@pve"
	config := cluster.UserConfig{
		Groups: map[string]map[string]bool{"dev": {user: true}, "ops": {user: true}, "others": {}},
		ACL: map[string]*cluster.ACLEntry{
			"/vms":     {Groups: cluster.Grants{"dev": {"Dev": true}, "ops": {"Ops": false}, "others": {"Other": true}}},
			"/vms/101": {Groups: cluster.Grants{"others": {"Other": true}}},
			"/vms/102": {Groups: cluster.Grants{"dev": {"Dev": true}}, Users: cluster.Grants{user: {"Own": true}}},
			"/vms/103": {Groups: cluster.Grants{"dev": {"Dev": true}, "ops": {"NoAccess": true}}},
		},
	}

	for name, c := range map[string]struct {
		auth, path string
		want       map[string]bool
	}{
		"groups are merged":          {user, "/vms", map[string]bool{"Dev": true, "Ops": false}},
		"only some roles propagate":  {user, "/vms/101", map[string]bool{"Dev": true}},
		"a user hides its groups":    {user, "/vms/102", map[string]bool{"Own": true}},
		"NoAccess hides other roles": {user, "/vms/103", map[string]bool{"NoAccess": true}},
		"an unknown token has none":  {user + "!gone", "/vms", nil},
	} {
		if got := config.RolesAt(c.auth, c.path); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
