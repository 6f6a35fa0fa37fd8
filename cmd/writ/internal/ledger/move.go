package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// Move copies the ledger, closes the source, and copies again what was written meanwhile.
func Move(
	ctx context.Context, agent string, source, target *Ledger, progress func(eventstore.CopyProgress),
) (eventstore.CopyReport, error) {
	wasOpen, err := isOpen(ctx, source, target.StoreName)
	if err != nil {
		return eventstore.CopyReport{}, err
	}

	who := journal.Identity{Site: gate.Site{Agent: agent}, Instance: leader.ByStoreCopy}
	if wasOpen {
		// The service that leads notices the loss, and then finds the store closed.
		if _, err := leader.TakeOver(ctx, source, who, clock.System{}); err != nil {
			return eventstore.CopyReport{}, err
		}
	}

	// The source's raise ends with Vacate below. The target's comes before the copy, because an older program may have created the
	// target, and because its high-water mark must name an event that the source has too.
	if err := source.RaiseFormat(ctx, who); err != nil {
		return eventstore.CopyReport{}, err
	}
	if err := target.raiseTarget(ctx, who); err != nil {
		return eventstore.CopyReport{}, err
	}

	first, err := copyEvents(ctx, source, target, progress)
	if err != nil {
		return first, err
	}

	stillOpen, err := isOpen(ctx, source, target.StoreName) // another move may have closed it meanwhile
	if err != nil {
		return first, err
	}
	if wasOpen && !stillOpen { // all folders have the same name, so isOpen can't recognise a move to another one
		return first, errors.New("another move has closed the source meanwhile: use its target")
	}
	if stillOpen {
		closing := op.StoreClosed{At: clock.System{}.Now(), By: console.UserName(), To: target.StoreName}
		if err := leader.CloseStore(ctx, source, closing); err != nil {
			return first, err
		}
	}

	// The first service over the target leads at once, because store-copy resigns here. No service over the source can act
	// beside it:
	//   - Vacate takes over again, after the store is closed. That also supersedes a standby that took over during the copy.
	//     A superseded leader sends no request, because it checks its term after each announcement.
	//   - No instance takes over later. It appends at the epoch that it saw before it checked that the store is open. So it
	//     either finds the store closed, or its epoch is outdated.
	//   - What was announced earlier is in the last copy below, and the new leader recovers it as after any takeover.
	// The resignation follows the closure, so a target that has it comes from a closed source, even after a crash.
	if err := leader.Vacate(ctx, source, who, clock.System{}); err != nil {
		return first, err
	}

	if err := notice.Continue(ctx, source, target, clock.System{}); err != nil {
		return first, err
	}
	report, err := copyEvents(ctx, source, target, progress)
	report.Copied += first.Copied
	return report, err
}

// isOpen reports whether the source of a move is open. It returns an error if the ledger has moved to another store than the target.
func isOpen(ctx context.Context, source *Ledger, target string) (bool, error) {
	_, err := leader.ReadProvenance(ctx, source)
	if closed, ok := errors.AsType[*leader.ClosedError](err); ok && closed.To == target {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("the source: %w", err)
	}
	return true, nil
}

// copyEvents copies and compares the events. If the target holds other events, the error says what to do.
func copyEvents(ctx context.Context, source, target *Ledger, progress func(eventstore.CopyProgress)) (eventstore.CopyReport, error) {
	report, err := eventstore.Copy(ctx, source, target, eventstore.CopyOptions{
		Chain: func(s eventstore.StreamID) func(eventstore.Recorded) error { return CheckChain(source.LedgerID(), s) },
		Leave: []eventstore.StreamID{op.StoreStream}, Own: []string{op.TypeNewerWritRequired}, Progress: progress,
	})
	if _, differs := errors.AsType[*eventstore.DifferentError](err); !differs {
		return report, err
	}

	stillOpen, unknown := isOpen(ctx, source, target.StoreName)
	switch {
	case unknown != nil:
		return report, errors.Join(err, unknown)
	case stillOpen:
		return report, fmt.Errorf("%w. The source is still open: copy it to an empty target. "+
			"If a service has run operations on this target, first see An unfinished copy in docs/high-availability.md", err)
	}
	return report, fmt.Errorf("%w. The source is closed, so keep this target: it may hold the only record of newer operations. "+
		"If the service refuses it, run writ store accept-rollback on it", err)
}

// CheckChain returns a function that checks the hash chain of a stream, event by event.
func CheckChain(id eventstore.LedgerID, stream eventstore.StreamID) func(eventstore.Recorded) error {
	var tail op.Tail
	return func(e eventstore.Recorded) error {
		next, err := tail.Check(string(id), string(stream), journal.RecordOf(e))
		tail = next
		return err
	}
}

// MarkEnd records the end of a ledger as its high-water mark.
func MarkEnd(ctx context.Context, l *Ledger, path string) error {
	mark := leader.Mark{Ledger: l.LedgerID(), At: clock.System{}.Now()}
	for e, err := range l.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			return err
		}
		mark.Position, mark.Event = e.Position, e.ID
	}
	return highwater.At(path).Keep(ctx, mark)
}

var backupName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)

// IsBackupName reports whether name is valid for a backup. Then it stays inside the backups folder.
func IsBackupName(name string) bool { return len(name) <= 64 && backupName.MatchString(name) }

// Backup backs up a ledger into folder.
func Backup(ctx context.Context, store *Ledger, folder, name string) (record.BackupMade, error) {
	if store.Embedded == nil {
		return record.BackupMade{}, errors.New("the ledger is in EventStoreDB: back it up as its documentation says")
	}
	now := clock.System{}.Now()
	name = cmp.Or(name, fmt.Sprintf("%s-%s", store.LedgerID(), now.Format("20060102t150405z")))
	if !IsBackupName(name) {
		return record.BackupMade{}, fmt.Errorf("%q is not the name of a backup: lower-case letters, digits, dots and dashes", name)
	}
	// Private, because the ledger contains complete writs, and usable for the service if root creates it.
	if err := files.MakeFolder(folder); err != nil {
		return record.BackupMade{}, err
	}
	path := filepath.Join(folder, name)
	end, err := store.Embedded.Backup(ctx, path)
	if err != nil {
		return record.BackupMade{}, err
	}
	return record.BackupMade{Path: path, Ledger: string(store.LedgerID()), Position: uint64(end), At: clock.System{}.Now()}, nil
}
