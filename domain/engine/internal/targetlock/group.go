package targetlock

import (
	"context"

	"github.com/writ-pve/writ/internal/wait"
)

// placesPerGroup is how many ops of a group are admitted at a time. Their queue serves one at a time, so two keep it busy.
const placesPerGroup = 2

// joinGroup waits for a place in a group, or until ctx ends.
func (l *Table) joinGroup(ctx context.Context, lock *Lock, name string) {
	l.mu.Lock()
	if l.groups[name] == nil {
		l.groups[name] = make(chan struct{}, placesPerGroup)
	}
	group := l.groups[name]
	l.mu.Unlock()

	if wait.ForSlot(ctx, group) {
		lock.group = group
	}
}

// LeaveGroup admits the next op of the lock's group, if it has one. The target stays locked. The lock may be nil.
func (t *Lock) LeaveGroup() {
	if t != nil && t.group != nil {
		<-t.group
		t.group = nil
	}
}
