//go:build slow || long

package wait_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/internal/wait"
)

func TestForEndsWithTheDurationOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		if err := wait.For(ctx, time.Second); err != nil || time.Since(start) != time.Second {
			t.Errorf("got %v after %s, want no error after a second", err, time.Since(start))
		}
		if err := wait.For(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("got %v after %s, want the context's error after a minute", err, time.Since(start))
		}
	})
}

func TestForSlotEndsWithAFreeSlotOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := make(chan struct{}, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		if !wait.ForSlot(ctx, slots) || len(slots) != 1 {
			t.Error("the free slot wasn't taken")
		}
		if wait.ForSlot(ctx, slots) || ctx.Err() == nil {
			t.Error("want no slot, once the context has ended")
		}
	})
}
