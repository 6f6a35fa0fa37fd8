package notice_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// The positions of one store mean nothing in another. Beyond its end, nothing would ever arrive.
func TestRecipientsContinueInAnotherStore(t *testing.T) {
	for name, foreign := range map[string]struct{ source, target int }{"to larger positions": {0, 50}, "to smaller positions": {50, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, s, box := newWorld(t), &shelf{}, &mailbox{}
				team := notice.Recipient{Name: "team", Target: box}
				other := storetest.NewMemory("3f9c2ab41d6e4a70")
				fill := func(store eventstore.Store, streams int) {
					for i := range streams {
						e := eventstore.Proposed{ID: eventstore.EventID{byte(i), 2}, Type: "Other", Data: []byte(`{}`)}
						_, err := store.Append(t.Context(), eventstore.StreamID(fmt.Sprint("other-", i)), eventstore.NoStream(), e)
						if err != nil {
							t.Fatal(err)
						}
					}
				}
				fill(w.store, foreign.source)
				fill(other, foreign.target)
				stopNotices, stopFeed := w.run(team), w.feed(s)
				first := w.happen(3)
				clocktest.Pass(time.Minute)
				s.want(t, "before", first...)
				w.want(box, first...)
				stopNotices()
				stopFeed()
				missed := w.happen(2)

				leave := []eventstore.StreamID{op.StoreStream}
				for i := range foreign.source {
					leave = append(leave, eventstore.StreamID(fmt.Sprint("other-", i)))
				}
				copied := func() {
					t.Helper()
					o := eventstore.CopyOptions{Leave: leave, Chain: func(eventstore.StreamID) func(eventstore.Recorded) error {
						return func(eventstore.Recorded) error { return nil }
					}}
					if _, err := eventstore.Copy(t.Context(), w.store, other, o); err != nil {
						t.Fatal(err)
					}
				}
				copied()
				closed := eventstore.Proposed{ID: eventstore.EventID{1, 3}, Type: op.TypeStoreClosed, Data: []byte(`{}`)}
				if _, err := w.store.Append(t.Context(), op.StoreStream, eventstore.NoStream(), closed); err != nil {
					t.Fatal(err)
				}
				for range 2 { // again after an interruption
					if err := notice.Continue(t.Context(), w.store, other, clocktest.Clock{}); err != nil {
						t.Fatal(err)
					}
					copied()
				}

				w.store = other
				defer w.run(team)()
				defer w.feed(s)()
				missed = append(missed, w.happens())
				s.want(t, "afterwards", missed...)
				w.want(box, append(first, missed...)...)
			})
		})
	}
}
