package request_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/standing"
)

func TestStatusSaysThatRestoreEndsOrderForGood(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		order := w.addOrder()
		w.acceptRollback()
		got := fmt.Sprint(attention.OfEndingOrders([]standing.Shown{w.shownOrder(order.Nonce)}, time.Now()))
		if !strings.Contains(got, "restored") || strings.Contains(got, "works again") {
			t.Errorf("got %s", got)
		}
	})
}
