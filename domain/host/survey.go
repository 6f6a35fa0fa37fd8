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

// Skip names the reads that a survey or a plan leaves out. The zero value leaves out none.
type Skip struct {
	// Routine is for a tool's routine work under a standing order. The deletion of a snapshot then reads no other guest, unless the
	// snapshot has another guest's volume. The plan of a removal lacks what only informs approvers.
	Routine bool
	// Guests selects the other guests that a removal's survey doesn't read; nil for none. No op that takes data may rest on such a
	// survey.
	Guests func(op.Guest) bool
}
