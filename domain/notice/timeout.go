package notice

import "context"

type longTimeoutKey struct{}

// WithLongTimeout lets a [Target] wait minutes for a slow server. Only use it if that holds up no person and no other recipient.
func WithLongTimeout(ctx context.Context) context.Context {
	return context.WithValue(ctx, longTimeoutKey{}, true)
}

// HasLongTimeout reports whether ctx comes from [WithLongTimeout].
func HasLongTimeout(ctx context.Context) bool { return ctx.Value(longTimeoutKey{}) != nil }
