package gateway

import (
	"errors"
	"net/http"
	"strings"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// The headers that the gateway adds to the host's API.
const (
	// reasonHeader says why a caller makes a call. Some tools send their headers with every call, so only a new order checks it.
	reasonHeader = orders.ReasonField
	// orderHeader has the nonce of the order, in the answer to a call that is one order.
	orderHeader = "Writ-Order"
)

func callerReasonOf(r *http.Request) string { return strings.Join(r.Header.Values(reasonHeader), ", ") }

func isBadReason(err error) bool {
	no, ok := errors.AsType[*orders.RefusedError](err)
	return ok && no.Field == orders.ReasonField
}

// nameOrder adds an order's nonce to an answer, unless it is empty.
func nameOrder(w http.ResponseWriter, n op.Nonce) {
	if n != "" {
		w.Header().Set(orderHeader, string(n))
	}
}
