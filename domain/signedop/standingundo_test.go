package signedop_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestStandingOrderWithUndo(t *testing.T) {
	for name, c := range map[string]struct {
		undo    string
		classes []op.Class
		want    string // part of the error
	}{
		"destroy, stop and shutdown": {"2w", []op.Class{op.GuestDestroy, op.GuestStop, op.GuestShutdown}, ""},
		"no unit":                    {"14", nil, "undo: \"14\" is not a time"},
		"no time":                    {"0s", nil, "undo: \"0s\" is not a time"},
		"negative":                   {"-1h", nil, "is not a time"},
		"too long":                   {"367d", nil, "is not a time"},
		"what the bin can't undo":    {"14d", []op.Class{op.GuestDestroy, op.SnapshotDelete}, "can't undo snapshot-delete"},
		"no destroy":                 {"14d", []op.Class{op.GuestStop}, "only guest-destroy waits"},
	} {
		s := standingOrder()
		if s.Undo = c.undo; c.classes != nil {
			s.Classes = c.classes
		}
		if err := s.Check(); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestOnlyTheSameClientAndTargetsRenewAnOrder(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*signedop.StandingOrder)
		want   bool
	}{
		"other limits and days": {func(s *signedop.StandingOrder) { s.Undo, s.Limits = "1h", nil }, true},
		"pools in another turn": {func(s *signedop.StandingOrder) { s.On.Pools = []string{"test", "ci"} }, true},
		"another client":        {func(s *signedop.StandingOrder) { s.Client = "ansible" }, false},
		"another pool":          {func(s *signedop.StandingOrder) { s.On.Pools = []string{"ci"} }, false},
		"not only its own":      {func(s *signedop.StandingOrder) { s.Only.Own = false }, false},
		"without undo":          {func(s *signedop.StandingOrder) { s.Undo = "" }, false},
	} {
		old := standingOrder()
		old.Undo, old.On.Pools = "14d", []string{"ci", "test"}
		newer := old
		if c.change(&newer); newer.Renews(old) != c.want || old.Renews(newer) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
