package request_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestWhichOrdersMayHaveRunAfterTheBackup(t *testing.T) {
	t.Parallel()
	type timeline = request.Timeline
	hour := func(n int) time.Time { return time.Date(2026, 5, 4, n, 0, 0, 0, time.UTC) }
	launched := op.Nonce(strings.Repeat("ab", 16))

	// The copy was last sealed at 3, and accepted at 12.
	accepted := op.RollbackAccepted{At: hour(12), Attempts: []string{"writ@pve!k-policy-r1-00", "writ@pve!" + launched.TokenPrefix() + "2"}}
	rollbacks := request.Rollbacks{request.NewRollback(accepted, hour(3), "old")}

	for name, c := range map[string]struct {
		order timeline
		want  bool
	}{
		"open":                         {timeline{OrderedAt: hour(1), ExpiresAt: hour(20)}, true},
		"voided by the restore":        {timeline{OrderedAt: hour(1), ClosedAt: hour(12)}, true},
		"voided before the acceptance": {timeline{OrderedAt: hour(1), ClosedAt: hour(11)}, false},
		"the same, with a token":       {timeline{Nonce: launched, OrderedAt: hour(1), ClosedAt: hour(11)}, true},
		"due after the backup":         {timeline{OrderedAt: hour(1), NotBefore: hour(11)}, true},
		"not due":                      {timeline{OrderedAt: hour(1), NotBefore: hour(13)}, false},
		"expired by the seal":          {timeline{OrderedAt: hour(1), ExpiresAt: hour(3)}, false},
		"expired after the seal":       {timeline{OrderedAt: hour(1), ExpiresAt: hour(4)}, true},
		"claimed":                      {timeline{OrderedAt: hour(1), FailedAt: hour(13)}, true},
		"failed without effect":        {timeline{OrderedAt: hour(1), Announced: true, FailedAt: hour(2)}, true},
		"announced, and recovered":     {timeline{OrderedAt: hour(1), Announced: true, FailedAt: hour(13)}, false},
		"recorded effect":              {timeline{Nonce: launched, OrderedAt: hour(1), HasEffect: true}, false},
		"ordered later":                {timeline{OrderedAt: hour(13)}, false},
		"unknown id":                   {timeline{}, false},
		"unknown id with a token":      {timeline{Nonce: launched}, true},
		"file for the old audience":    {timeline{Audience: "lab/old"}, true},
		"the same, voided in time":     {timeline{Audience: "lab/old", ClosedAt: hour(2)}, false},
		"file for another audience":    {timeline{Audience: "lab/bold"}, false},
	} {
		if got := rollbacks.MayHaveRun(c.order); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		if (request.Rollbacks{}).MayHaveRun(c.order) {
			t.Errorf("%s: it may have run without a rollback", name)
		}
	}
}

func TestVoidOfHaltedCopyProvesNothing(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 5, 4, n, 0, 0, 0, time.UTC) }
	rollbacks := request.Rollbacks{request.NewRollback(op.RollbackAccepted{At: hour(12)}, hour(3), "old")}

	for _, c := range []struct {
		voidedAt             int
		hasEpoch, mayHaveRun bool
	}{{voidedAt: 11, mayHaveRun: true}, {voidedAt: 11, hasEpoch: true}, {voidedAt: 2}} {
		order := request.Timeline{OrderedAt: hour(1)}
		order.VoidAt(hour(c.voidedAt), c.hasEpoch)
		if got := rollbacks.MayHaveRun(order); got != c.mayHaveRun {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
