package hosttest

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// This host has no other installation, no disks of other VMIDs, and no backups that can be pinned. The simulator has all three.

// ReadOwnMarks is ReadGuest.
func (h *Host) ReadOwnMarks(ctx context.Context, t op.Target) (op.Observed, error) {
	return h.ReadGuest(ctx, t)
}

// PlanDetach finds no volume to detach.
func (h *Host) PlanDetach(ctx context.Context, t op.Target, _ []string) (host.DetachPlan, error) {
	seen, err := h.ReadGuest(ctx, t)
	return host.DetachPlan{Seen: seen}, err
}

// SetProtection fails, because only a detach needs it.
func (*Host) SetProtection(context.Context, op.Observed, bool) error { return errors.ErrUnsupported }

// CheckPinRights fails, so that no pin is tried.
func (*Host) CheckPinRights(context.Context) error { return errors.ErrUnsupported }

// BackupPlaces finds none.
func (*Host) BackupPlaces(context.Context) ([]host.BackupPlace, error) { return nil, nil }

// ListBackups finds none.
func (*Host) ListBackups(context.Context, host.BackupPlace, int) (host.BackupList, error) {
	return host.BackupList{}, nil
}

// ReadPinNotes finds no pin's line.
func (*Host) ReadPinNotes(context.Context, op.Target) (host.PinNotes, error) {
	return host.PinNotes{}, nil
}
