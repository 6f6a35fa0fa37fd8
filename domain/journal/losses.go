package journal

import (
	"context"
	"time"
)

// Losses paces a writer that reads a stream again after each lost append. The zero value is ready to use.
//
// After an ordinary race, the next read shows the winner's event, and the writer continues at once. But a database's deposed leader
// shows an old head for some seconds. The writer then loses at the same revision again and again, and would spin.
type Losses struct {
	next  uint64 // the revision after the highest one that was lost
	pause time.Duration
}

// Note notes that the append at a revision was lost. If the stream's head hasn't moved since the previous loss, Note pauses with
// wait, for longer each time. It fails if ctx has ended.
func (l *Losses) Note(ctx context.Context, revision uint64, wait func(context.Context, time.Duration) error) error {
	if revision >= l.next {
		*l = Losses{next: revision + 1}
		return ctx.Err()
	}

	l.pause = min(max(2*l.pause, firstPause), maxPause)
	return wait(ctx, l.pause)
}
