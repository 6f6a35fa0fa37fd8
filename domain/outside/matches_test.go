package outside_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

func TestDestroyedDiskMatchesItsGuest(t *testing.T) {
	var e outside.Destroyed
	e.User = "bob@pve"
	e.Target = op.Target{Node: "pve1", Volume: "local-lvm:vm-100-disk-1"}

	for _, c := range []struct {
		query change.Query
		want  bool
	}{
		{change.Query{VMID: 100}, true},
		{change.Query{VMID: 101}, false},
		{change.Query{VMID: 100, Person: "alice"}, false},
	} {
		if got := e.Matches(&c.query); got != c.want {
			t.Errorf("%+v: got %t, want %t", c.query, got, c.want)
		}
	}
}
