package httpapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A wait ends when something changes, or after a timeout. It ends at once if the change came first.
func TestWaitForChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		defer synctest.Wait()
		defer s.api.Drain()
		story := viewtest.NewStory(t, s.store, nonce)
		story.Started()
		ask := func(after string) (cursor string, took time.Duration) {
			began := time.Now()
			w := s.do(call{method: "GET", path: "/v1/changes?after=" + after})
			wantStatus(t, w, 200)
			return decode[record.Changed](t, w).Cursor, time.Since(began)
		}
		first, took := ask("0:memory:0")
		if took != 0 {
			t.Errorf("the first answer took %s, want it at once", took)
		}
		synctest.Wait()
		if again, took := ask(first); again != first || took != 25*time.Second {
			t.Errorf("without a change: %s after %s, want %s after 25s", again, took, first)
		}
		time.AfterFunc(3*time.Second, func() { story.Launching(); story.Running("") })
		second, took := ask(first)
		if second == first || took < 3*time.Second || took > 4*time.Second {
			t.Errorf("after a change: %s after %s, want another cursor than %s soon after 3s", second, took, first)
		}
		if again, took := ask(first); again != second || took != 0 {
			t.Errorf("behind a change: %s after %s, want %s at once", again, took, second)
		}
		time.AfterFunc(time.Second, func() { write(t, s.store, "guest-105", "GuestDayMoved", []byte(`{}`)) })
		if second, took = ask(second); took > 2*time.Second {
			t.Errorf("after a change of a waiting guest, the answer took %s, want it soon after 1s", took)
		}
		// Events about neither ops nor requests don't end the wait.
		time.AfterFunc(time.Second, func() { write(t, s.store, "gate-i-1", op.TypeRefused, []byte(`{}`)) })
		if again, took := ask(second); again != second || took != 25*time.Second {
			t.Errorf("after something else: %s after %s, want %s after 25s", again, took, second)
		}
		time.AfterFunc(time.Second, s.api.Drain)
		if _, took := ask(second); took != time.Second {
			t.Errorf("when the service stopped the answer took %s, want 1s", took)
		}
	})
}
