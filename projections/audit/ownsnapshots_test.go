package audit_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/projections/audit"
)

func TestAuditChecksThatASnapshotWasCovered(t *testing.T) {
	const madeAt = 1_700_000_000
	for name, c := range map[string]struct {
		maker   string
		deleted int64 // the time of the snapshot that the op expects
		found   bool
		names   []string // in the order; without any, it is for the client's own
	}{
		"its own":          {standingtest.Client, madeAt, false, nil},
		"another client's": {"ansible", madeAt, true, nil},
		"a later one":      {standingtest.Client, madeAt + 1, true, nil},
		"a signed name":    {standingtest.Client, madeAt + 1, false, []string{"auto*", "dai*"}},
		"another name":     {standingtest.Client, madeAt, true, []string{"dai", "Daily*"}},
	} {
		t.Run(name, func(t *testing.T) {
			var w *standingtest.World
			synctest.Test(t, func(t *testing.T) {
				w = standingtest.New(t)
				rule := &w.Policy.Roles["operator"].Allow[0]
				rule.Classes = append(rule.Classes, op.SnapshotDelete)
				f := newIntruder(t, w)
				defer f.s.Stop()
				f.order = f.Order(func(s *signedop.StandingOrder) {
					s.Classes, s.Only = []op.Class{op.SnapshotDelete}, signedop.Only{OwnSnapshots: c.names == nil, Snapshots: c.names}
				})
				if _, err := f.s.Desk.Add(t.Context(), "laptop", "", standingtest.Sign(t, f.order)); err != nil {
					t.Fatal(err)
				}
				f.count(func(d *signedop.Document, u *standing.Used) {
					d.StandingOrder, d.Class, d.Params = f.order.Nonce, op.SnapshotDelete, op.Params{Snapshot: "daily"}
					d.Expect.Snapshot = &signedop.SnapshotExpect{Time: c.deleted}
					guest, _ := d.IdentityExpected()
					u.Snapshot = &client.Snapshot{Guest: guest, Name: "daily", Time: madeAt}
					made := &client.MadeSnapshot{Header: client.Header{Client: c.maker}, Snapshot: *u.Snapshot}
					f.write(client.StreamOf(made), c.maker, made.Type(), made)
				})
			})
			got := verify(t, w.Memory, audit.Options{}).Findings
			if slices.ContainsFunc(got, func(f audit.Finding) bool { return strings.HasPrefix(f.Expected, "a snapshot") }) != c.found {
				t.Errorf("got %+v, want a finding: %t", got, c.found)
			}
		})
	}
}
