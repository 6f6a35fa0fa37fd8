package engine

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Before its last look, an op that removes a guest or a snapshot reads the host twice. The first look is for the gate, and reuses the
// submitter's answers. The second look begins once the job holds its target, and serves the check for starts, the facts and the survey.

// withLook returns a context for reads that belong to the job's present look, and the age of that look. The surveys of other classes
// read some paths twice in order to notice changes, so they share nothing.
func (e *Engine) withLook(ctx context.Context, l *liveJob) (context.Context, time.Duration) {
	if c := l.job.Intent().Class; c != op.GuestDestroy && c != op.GuestSetAside && c != op.SnapshotDelete {
		return ctx, 0
	}

	now := e.cfg.Clock.Now()
	l.look = l.look.OrNew(now)
	return host.WithLook(ctx, l.look), now.Sub(l.look.Began)
}

// withLastLook returns a context for the last look and the launch. Only the op that marks a guest for the recycle bin continues its
// look. That write takes no data, and the host refuses it unless the guest still has the digest that the look has seen. If the guest
// has been started meanwhile, the keeper sees that right afterwards, and removes the marks.
func (e *Engine) withLastLook(ctx context.Context, l *liveJob) context.Context {
	if l.job.Intent().Class == op.GuestSetAside {
		ctx, _ = e.withLook(ctx, l)
	}
	return ctx
}

// beginSecondLook drops what the job has read, because the host may have changed while the job waited. Only the first try to put a
// guest into the recycle bin continues the gate's look: see withLastLook.
func (l *liveJob) beginSecondLook() {
	l.secondLooks++
	if l.secondLooks > 1 || l.job.Intent().Class != op.GuestSetAside {
		l.look = nil
	}
}
