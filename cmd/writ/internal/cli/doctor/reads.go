package doctor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// checkReads makes the reads of an operation. The host can refuse them although no known privilege
// is missing.
func (dr *doctor) checkReads(ctx context.Context) {
	if len(dr.classes) == 0 {
		return
	}
	dr.progress("read all guests")
	guests := dr.checkGuests(ctx)
	if dr.looksWith("VM.Config.Disk") {
		dr.progress("list disks")
		dr.checkDisks(ctx, guests)
	}
	if dr.looksWith("VM.Backup") && len(guests) > 0 {
		dr.progress("read a backup")
		dr.checkBackups(ctx, guests)
	}
}

// looksWith reports whether a class of the policy needs a privilege for its reads.
func (dr *doctor) looksWith(privilege string) bool {
	for c := range dr.classes {
		for _, l := range (op.Intent{Class: c}).About().Looks {
			if l.Privilege == privilege {
				return true
			}
		}
	}
	return false
}

// checkGuests reads the configuration of every guest, and returns the guests that it could read.
func (dr *doctor) checkGuests(ctx context.Context) []inventory.Placement {
	const check = "guests"
	guests, err := dr.host.AllGuests(ctx)
	var skipped inventory.SkippedGuests
	if err == nil {
		skipped, err = inventory.UnreadableGuests(ctx, dr.host.Cluster)
	}
	if err != nil {
		dr.diagnosis.add(Fail, check, "fix that first: no guest is destroyed until all others can be read", "%v", err)
		return nil
	}

	unread := make(map[op.Guest]bool)
	for _, g := range slices.Concat(skipped.Offline, skipped.Refused) {
		unread[g.Guest] = true
	}
	guests = slices.DeleteFunc(guests, func(g inventory.Placement) bool { return unread[g.Guest] })

	if refused := skipped.ByNode().Refused; len(refused) > 0 {
		first := skipped.Refused[0]
		_, why := dr.host.ReadConfig(ctx, first.Node, first.Guest)
		dr.diagnosis.add(Warn, check, "run the commands below, if there are any. Until then, people must approve every destroy,\n"+
			"no volume is deleted, and nothing is done to these guests", "can't read %s\n%v",
			strings.Join(refused.Short().Texts(), "; "), why)
	} else {
		dr.diagnosis.ok(check, "read the configuration of %s", console.Count(len(guests), "guest", "guests"))
	}
	return guests
}

// samples is how many guests are tried to find one with disks or backups.
const samples = 5

// checkDisks looks for the disks of one guest on their storages.
func (dr *doctor) checkDisks(ctx context.Context, guests []inventory.Placement) {
	const check = "disks"
	for _, g := range guests[:min(samples, len(guests))] {
		c, err := dr.host.ReadConfig(ctx, g.Node, g.Guest)
		if err != nil || len(c.Seen.Volumes) == 0 {
			continue
		}
		if found := dr.host.CheckVolumes(ctx, g.Node, g.Guest.VMID, c.Seen.Volumes); len(found.Unclear) > 0 {
			dr.diagnosis.add(Warn, check, "run the commands below, if there are any, or check the storage", "%s",
				strings.Join(found.Reasons, "\n"))
		} else {
			dr.diagnosis.ok(check, "%s listed those of %s", dr.host.Lister(), g)
		}
		return
	}
}

// checkBackups lists the backups of a few guests, and reads the configuration in one.
func (dr *doctor) checkBackups(ctx context.Context, guests []inventory.Placement) {
	const check = "backups"
	switch volid, err := dr.readABackup(ctx, guests); {
	case err != nil:
		dr.diagnosis.add(Warn, check, "run the commands below, if there are any, or check the storage", "%v", err)
	case volid == "":
		dr.diagnosis.ok(check, "can be listed; the guests that were tried have none")
	default:
		dr.diagnosis.ok(check, "%s read %s", dr.host.Lister(), volid)
	}
}

func (dr *doctor) readABackup(ctx context.Context, guests []inventory.Placement) (volid string, _ error) {
	storages, err := dr.host.Storages(ctx)
	if err != nil {
		return "", err
	}
	storages = slices.DeleteFunc(storages, func(s inventory.Storage) bool { return bool(s.Disabled) })
	for _, g := range guests[:min(samples, len(guests))] {
		found, unseen, err := dr.host.BackupsOf(ctx, g.Node, g.Guest.VMID, storages)
		switch {
		case err != nil:
			return "", err
		case len(unseen) > 0:
			return "", errors.New("those " + unseen[0].Where + " can't be listed: " + unseen[0].Why)
		case len(found) > 0:
			_, err := dr.host.ReadArchive(ctx, found[0].Node, found[0].VolID)
			return found[0].VolID, err
		}
	}
	return "", nil
}
