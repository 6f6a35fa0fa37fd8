package hosttest

import (
	"context"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// Pending returns the ops of a ledger that recovery may have to continue, oldest first. It replaces the recovery queue in tests.
func Pending(ctx context.Context, ledger eventstore.Reader) ([]op.Nonce, error) {
	var all []op.Nonce
	last := make(map[op.Nonce]string)
	for e, err := range ledger.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		n := op.Nonce(strings.TrimPrefix(string(e.Stream), op.StreamPrefix))
		if last[n] == "" {
			all = append(all, n)
		}
		last[n] = e.Type
	}
	return slices.DeleteFunc(all, func(n op.Nonce) bool { return last[n] == op.TypeSucceeded || last[n] == op.TypeVoided }), nil
}
