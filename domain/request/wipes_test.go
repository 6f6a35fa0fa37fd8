package request_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

func TestKeepDoesNotReadWipesThatHaveEnded(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		w.recycle()
		wiped := w.run(w.signFile(wipe(), 0))
		if wiped.Outcome != job.Succeeded && wiped.Outcome != job.Failed {
			t.Fatalf("the wipe: got %s: %s", wiped.Outcome, wiped.Detail)
		}
		w.store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(call storetest.ReadCall) (int, error) {
				if strings.HasSuffix(string(call.Stream), string(wiped.Nonce)) {
					return 0, errors.New("the engine still remembers the wipe")
				}
				return 0, nil
			}
		})
		w.keepGuest()
	})
}
