package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
)

// checkNoPinsRemain refuses to remove writ while backups still have the recycle bin's temporary protection, because only the service
// lifts that. A storage that can't be read only causes a warning: a protection that stays loses no data.
func (a *app) checkNoPinsRemain(ctx context.Context, c *config.Config, store journal.Ledger) error {
	record, err := bin.PinJournal().Load(ctx, store)
	if err != nil {
		return fmt.Errorf("nothing was removed: the ledger doesn't show which backups writ has protected: %w", err)
	}
	if len(record.VMIDs()) == 0 {
		return nil
	}

	pinned, unread := readPins(ctx, c, record)
	if unread != nil {
		a.Say("Warning: backups may still have the recycle bin's temporary protection, and can't be checked: %v\n", unread)
	}
	if len(pinned) == 0 {
		return nil
	}

	a.Say("These backups still have the recycle bin's temporary protection:\n")
	for _, volid := range pinned {
		a.Say("  %s", volid)
	}
	return errors.New("nothing was removed: run the service for a minute, so that it lifts the protection, or remove that in Proxmox VE. " +
		"Then run writ setup --undo again")
}

// readPins returns the backups that are still pinned. After an error, there may be more.
func readPins(ctx context.Context, c *config.Config, record bin.PinRecord) (volids []string, _ error) {
	reader, err := pvehost.Open(c, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer reader.Close()

	var errs []error
	for _, vmid := range record.VMIDs() {
		for _, place := range record.Of(vmid).Places {
			found, err := readPinsIn(ctx, reader, place, vmid)
			volids, errs = append(volids, found...), append(errs, err)
		}
	}
	return volids, errors.Join(errs...)
}

func readPinsIn(ctx context.Context, reader host.PinReader, place host.BackupPlace, vmid int) (volids []string, _ error) {
	list, err := reader.ListBackups(ctx, place, vmid)
	if err != nil {
		return nil, fmt.Errorf("storage %s: %w", place.Storage, err)
	}

	for _, b := range list.Backups {
		if !b.Protected {
			continue
		}
		notes, err := reader.ReadPinNotes(ctx, b.Target)
		if err != nil {
			return volids, err
		}
		if notes.HasLine {
			volids = append(volids, b.Target.Volume)
		}
	}
	return volids, nil
}
