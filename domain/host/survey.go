package host

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

type sharedSinceKey struct{}

// ShareSurveys returns a context under which a survey may reuse what other surveys have read about other guests since a time.
// That only applies to guests that didn't use the target's disks then. All others are read again, and so is the target.
func ShareSurveys(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, sharedSinceKey{}, since)
}

// SharedSince returns the time from which a survey may reuse the reads of others. It is no later than the survey's start.
func SharedSince(ctx context.Context, start time.Time) time.Time {
	if since, ok := ctx.Value(sharedSinceKey{}).(time.Time); ok && !since.IsZero() && since.Before(start) {
		// since may lack a monotonic reading, as the request desk's times do, so derive the result from start. Otherwise old reads
		// would look new after the clock was set back.
		return start.Add(since.Sub(start))
	}
	return start
}

type skippedKey struct{}

// SkipGuests returns a context under which surveys don't read some of the other guests. No op that takes data may rest on such a
// survey. With nil, they read all guests again.
func SkipGuests(ctx context.Context, skipped func(op.Guest) bool) context.Context {
	return context.WithValue(ctx, skippedKey{}, skipped)
}

// IsSkipped reports whether a survey may leave a guest out.
func IsSkipped(ctx context.Context, g op.Guest) bool {
	skipped, _ := ctx.Value(skippedKey{}).(func(op.Guest) bool)
	return skipped != nil && skipped(g)
}

type routineKey struct{}

// AsRoutine returns a context for the reads of a tool's routine work under a standing order. The deletion of a snapshot then reads
// no other guest, unless the snapshot has another guest's volume. The plan of a removal lacks what only informs approvers.
func AsRoutine(ctx context.Context) context.Context {
	return context.WithValue(ctx, routineKey{}, true)
}

// IsRoutine reports whether a context comes from [AsRoutine].
func IsRoutine(ctx context.Context) bool { return ctx.Value(routineKey{}) != nil }
