package request_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestKeepSaysWhetherARetryCanHelp(t *testing.T) {
	for damaged, cause := range map[bool]error{false: errors.New("timeout"), true: &eventstore.CorruptError{Why: "wrong checksum"}} {
		for _, prefix := range []string{bin.StreamPrefix, request.StreamPrefix, op.StreamPrefix} {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.recycle()
				w.store.Change(func(f *storetest.Faulty) {
					f.OnRead = func(c storetest.ReadCall) (int, error) {
						if strings.HasPrefix(string(c.Stream), prefix) {
							return 0, cause
						}
						return 0, nil
					}
				})
				_, err := w.desk.Keep(t.Context(), desk, *r.Plan.Target.Guest, "")
				away, ok := errors.AsType[*request.UnavailableError](err)
				if !ok || away.Damaged != damaged || away.Why != request.NotSafe+". The cause: "+away.Cause {
					t.Fatalf("%s, %v: got %#v", prefix, cause, err)
				}
				if damaged && (strings.Contains(away.Why, "again") || strings.Count(away.Why, "writ audit verify") != 1) {
					t.Errorf("%s: people read %q", prefix, away.Why)
				}
			})
		}
	}
}
