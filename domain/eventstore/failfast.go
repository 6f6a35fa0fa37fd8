package eventstore

import "context"

type failFastKey struct{}

// FailFast marks the reads of a caller that can do without the ledger. While a store knows that it is unreachable, such a read
// fails at once instead of waiting for it. Appends aren't affected.
func FailFast(ctx context.Context) context.Context {
	return context.WithValue(ctx, failFastKey{}, true)
}

// FailsFast reports whether a context comes from FailFast.
func FailsFast(ctx context.Context) bool { return ctx.Value(failFastKey{}) != nil }
