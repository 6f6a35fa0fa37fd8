package status_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/status"
)

func TestDeletedDiskIsListedOnRequestButProvesNoGuest(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	story := s.story(1).Of(op.VolumeDelete)
	h := story.Header()
	h.Target = op.Target{Node: "pve1", Volume: "local-lvm:vm-300-disk-0"}
	h.Attempt = 1
	h.OpID = op.OpID(h.Nonce, h.Attempt, op.Claim{1})
	s.reach(story.Append(&op.Started{Header: h, Claim: op.Claim{1}, Intent: op.Intent{Class: h.Class, Target: h.Target}}))

	for _, c := range []struct {
		query status.Query
		want  int
	}{
		{status.Query{VMID: 300}, 0},
		{status.Query{VMID: 300, WithVolumes: true}, 1},
		{status.Query{VMID: 301, WithVolumes: true}, 0},
	} {
		if got := s.all(c.query); len(got) != c.want {
			t.Errorf("%+v: got %d ops, want %d", c.query, len(got), c.want)
		}
	}
	if had, err := s.ops.HadGuest(t.Context(), 300); had || err != nil {
		t.Errorf("with an op on a disk: got %t, %v; want no guest", had, err)
	}

	s.reach(s.story(2).On(300).Started())
	if had, err := s.ops.HadGuest(t.Context(), 300); !had || err != nil {
		t.Errorf("with an op on the guest: got %t, %v; want a guest", had, err)
	}
}
