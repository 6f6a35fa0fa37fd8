package engine

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Before its last look, an op on a guest, a snapshot or a backup reads the host twice. The first look is for the gate, and reuses the
// submitter's answers. The second look begins once the job holds its target, and serves the check for starts, the facts and the survey.

// withLook returns a context for reads that belong to the job's present look, and the age of that look. The surveys of other classes
// read some paths twice in order to notice changes, so they share nothing.
func (e *Engine) withLook(ctx context.Context, l *liveJob) (context.Context, time.Duration) {
	c := l.job.Intent().Class
	if !hasOneLook(c) && !slices.Contains([]op.Class{op.GuestDestroy, op.SnapshotDelete, op.BackupDelete, op.BackupProtect}, c) {
		return ctx, 0
	}

	now := e.cfg.Clock.Now()
	l.look = l.look.OrNew(now)
	return host.WithLook(ctx, l.look), now.Sub(l.look.Began)
}

// hasOneLook reports whether the ops of a class continue one look from the gate to the launch. Neither kind takes any data.
//
// The host refuses to mark a guest for the recycle bin unless the guest still has the digest that the look has seen. If the guest has
// been started meanwhile, the keeper sees that right afterwards, and removes the marks. An op on a pin still reads the cluster's state
// at its last look, and its backup right before each write.
func hasOneLook(c op.Class) bool { return c == op.GuestSetAside || c.ChangesPin() }

// withLastLook returns a context for the last look and the launch, which read again unless the op has one look.
func (e *Engine) withLastLook(ctx context.Context, l *liveJob) context.Context {
	if hasOneLook(l.job.Intent().Class) {
		ctx, _ = e.withLook(ctx, l)
	}
	return ctx
}

// beginSecondLook drops what the job has read, because the host may have changed while the job waited. Only the first try of an op
// with one look continues the gate's.
func (l *liveJob) beginSecondLook() {
	l.secondLooks++
	if l.secondLooks > 1 || !hasOneLook(l.job.Intent().Class) {
		l.look = nil
	}
}
