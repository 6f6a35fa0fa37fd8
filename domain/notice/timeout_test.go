package notice_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/notice"
)

// A timeoutSpy reports whether each try has the long timeout. Such a try hangs until it is canceled.
type timeoutSpy chan bool

func (s timeoutSpy) Send(ctx context.Context, _ notice.Notice) error {
	long := notice.HasLongTimeout(ctx)
	s <- long
	if long {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestOnlyRecordedDeliveryHasLongTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		spy := make(timeoutSpy, 1)
		to := notice.Recipient{Name: "mail", Target: spy}

		stop := w.run(to)
		w.happens()
		if !<-spy {
			t.Error("a delivery has the short timeout")
		}
		stop() // it would hang if it didn't cancel the try

		s := notice.NewSender(notice.Config{Store: w.store, Recipients: []notice.Recipient{to}, Observer: w.figures})
		s.SendUnrecorded(t.Context(), notice.Notice{ID: "down", Kind: notice.OpSucceeded})
		if <-spy {
			t.Error("an unrecorded notice has the long timeout")
		}
	})
}
