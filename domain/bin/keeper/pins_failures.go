package keeper

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// maxPinFailures is how many reads, and how many ops, may fail in one place before a try gives up there. One backup that is being
// verified must not hold up the others, but a storage that is read-only must not cost an op for each of them.
const maxPinFailures = 3

// unwritableEvery is the pause between two ops on a backup whose notes the host can't write back.
const unwritableEvery = 24 * time.Hour

// backupFailures has the time of each backup's last failure, by its id. It only decides the order and pace of tries.
type backupFailures map[string]time.Time

// inOrder returns the backups that haven't failed, and then the others, the latest failure last. So those that always fail can't use up
// every try.
func (f backupFailures) inOrder(backups []op.Target) []op.Target {
	return slices.SortedStableFunc(slices.Values(backups), func(a, b op.Target) int { return f[a.Volume].Compare(f[b.Volume]) })
}

// pinNotes has the notes that could be read, by the id of their backup.
type pinNotes map[string]host.PinNotes

// withLine returns those of some backups that are known to have a pin's line.
func (n pinNotes) withLine(backups []op.Target) []op.Target {
	return slices.DeleteFunc(slices.Clone(backups), func(b op.Target) bool { return !n[b.Volume].HasLine })
}

// readNotes reads the notes of some backups. It returns the first failure if some are missing.
func (k *Keeper) readNotes(ctx context.Context, backups []op.Target, failedAt backupFailures) (pinNotes, error) {
	ctx = k.cfg.Host.ReadOnce(ctx) // the reads share the list of storages, and writ's rights
	all := make(pinNotes)
	var failures []error
	for _, backup := range failedAt.inOrder(backups) {
		if (op.Intent{Class: op.BackupPin, Target: backup}).Check() != nil {
			continue // no op can name this file, so it has no pin
		}

		brief, cancel := context.WithTimeout(ctx, hostTimeout)
		notes, err := k.cfg.Host.ReadPinNotes(brief, backup)
		cancel()
		if err == nil {
			all[backup.Volume] = notes
			continue
		}

		failedAt[backup.Volume] = k.cfg.Clock.Now()
		failures = append(failures, err)
		if len(failures) == maxPinFailures {
			break
		}
	}
	return all, cmp.Or(failures...)
}
