package requests

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/request"
)

func TestEndedOrderNeedsNoPlaceAmongTheWaiters(t *testing.T) {
	full := &ordersAPI{waiters: make(chan struct{})}
	for phase, answered := range map[request.Phase]bool{request.PhaseEnded: true, request.PhaseWaiting: false} {
		if _, err := full.await(t.Context(), request.Status{Phase: phase}, "", time.Minute); (err == nil) != answered {
			t.Errorf("%s: got %v", phase, err)
		}
	}
}
