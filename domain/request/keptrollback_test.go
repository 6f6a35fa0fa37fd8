package request_test

import (
	"errors"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

func TestKeepSurvivesFaultAfterRollback(t *testing.T) {
	for name, c := range map[string]struct {
		inject       func(*world)
		coversOthers bool
	}{
		"crash after the outcome": {inject: func(w *world) {
			store := w.store
			store.Change(func(f *storetest.Faulty) {
				f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
					if c.Events[0].Type == op.TypeSucceeded {
						store.Cut()
					}
				}
			})
		}},
		"crash before the outcome": {inject: func(w *world) { w.crashAtAppend(2, storetest.Lost) }},
		"failed read":              {inject: func(w *world) { w.host.SetUnreachable(errors.New("timeout")) }, coversOthers: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				w.policy.Roles["urgent"].Allow[0].Classes = []op.Class{op.SnapshotRollback}
				w.enforce(w.service)
				w.recycle()
				w.keepGuest()
				w.passMinutes(10)
				w.host.Change(105, func(g *op.Observed) { g.Snapshot = &op.SnapshotSeen{Name: "early", Time: 1} })
				w.host.Do(func(h *hosttest.Host) {
					h.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
						upid := h.CarryOut(l, "OK")
						h.Make(105) // the snapshot has another UUID
						c.inject(w)
						return upid, nil
					}
				})
				in := op.Intent{Class: op.SnapshotRollback, Target: destroy(105).Intent.Target, Params: op.Params{Snapshot: "early"}}
				go w.engine.RunSignedJob(t.Context(), w.signFile(in, 0))
				w.passMinutes(1)
				w.host.SetUnreachable(nil)
				w.restart()
				w.passMinutes(1)
				covers := func(seen op.Observed) bool { return bin.Covering(w.guest().Keeps, bin.IdentityOf(seen)) != nil }
				if w.host.LaunchCount() != 1 || !covers(w.host.See(105)) {
					t.Errorf("got %d launches and the keeps %+v, want that one covers the guest", w.host.LaunchCount(), w.guest().Keeps)
				}
				if got := covers(w.host.Make(105)); got != c.coversOthers {
					t.Errorf("the keep covers the VMID's next guest: got %t", got)
				}
			})
		})
	}
}
