//go:build slow || long

package checkup_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
)

func TestSlowFirstCheckupIsNoProblemUntilItTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := checkup.NewWatch(func(ctx context.Context) (checkup.Result, error) {
			<-ctx.Done()
			return checkup.Result{}, ctx.Err()
		}, clock.System{})
		go watch.Run(t.Context())

		ask := func() (checkup.Result, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			defer cancel()
			return watch.Fresh(ctx)
		}

		r, err := ask()
		if err != nil || len(r.Entries) != 1 || r.Entries[0].Kind.Level() != attention.Suggestion {
			t.Errorf("during the first checkup: got %+v, %v; want one entry that only informs", r.Entries, err)
		}

		<-time.After(time.Minute)
		if r, err := ask(); err == nil || len(r.Entries) > 0 {
			t.Errorf("after its timeout: got %+v, %v; want only an error", r.Entries, err)
		}
	})
}
