package rehearse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// This file has the steps of --backups. They get a machine of their own, because a rollback and a restore of one guest can't share
// an approval: the first to run would change what people have signed for the other.

// backupNotes, followed by the guest's random name, mark the rehearsal's own backups. The service's only has that name.
const backupNotes = "Test backup of "

// addMachineToRestore adds the machine for --backups.
func (d *drill) addMachineToRestore(node string, all, chosen []storage) error {
	if d.flags.backups == "" {
		return nil
	}

	usable := slices.DeleteFunc(slices.Clone(all), func(s storage) bool { return !s.holds("backup") })
	forBackup := slices.IndexFunc(usable, func(s storage) bool { return s.Name == d.flags.backups })
	if forBackup < 0 {
		return console.Usagef("--backups: %q is not an active storage for backups: node %s has [%s]", d.flags.backups, node, namesOf(usable))
	}

	forDisk := slices.IndexFunc(chosen, storage.holdsMachines)
	if forDisk < 0 {
		return console.Usagef("--backups needs a virtual machine, which %s can't hold: choose another --storage", namesOf(chosen))
	}

	g := d.addGuest(op.QEMU, node, chosen[forDisk])
	g.Backups, g.BackupsType = usable[forBackup].Name, usable[forBackup].Type

	return nil
}

// backups lists all backups that a VMID has on the entry's storage for backups.
func (h host) backups(ctx context.Context, e entry, vmid int) ([]volume, error) {
	// The host silently leaves out the backups that its caller may not read.
	sees, err := h.Reader.SeesBackups(ctx, e.Backups, vmid)
	if err != nil {
		return nil, err
	}
	if !sees {
		return nil, fmt.Errorf("%s can't see the backups on %s: grant it Datastore.Allocate there", h.User, e.Backups)
	}

	rows, err := h.content(ctx, e.Node, e.Backups, url.Values{"content": {"backup"}, "vmid": {strconv.Itoa(vmid)}})
	if err != nil {
		return nil, fmt.Errorf("list the backups on %s: %w", e.Backups, err)
	}

	return rows, nil
}

// findBackups looks for the backups that the rehearsal has made of a guest, and sets g.backups.
func (h host) findBackups(ctx context.Context, g *guest) error {
	rows, err := h.backups(ctx, g.entry, g.Guest.VMID)
	if err != nil {
		return err
	}

	var own []string
	for _, v := range rows {
		named := strings.TrimPrefix(strings.TrimSpace(v.Notes), backupNotes) == g.Expect.Name
		if named || slices.Contains(g.backups, v.ID) {
			own = append(own, v.ID)
		}
	}

	g.backups, g.backupUnknown = own, false
	return nil
}

// backUp makes one more backup of a guest.
func (d *drill) backUp(ctx context.Context, g *guest) error {
	before := len(g.backups)

	// A prune job counts all backups of a VMID together, so a new one could push out the last backup of a real guest.
	all, err := d.host.backups(ctx, g.entry, g.Guest.VMID)
	if err != nil {
		return failure("the storage's backups can't be listed, so none was made", err.Error())
	}
	if slices.ContainsFunc(all, func(v volume) bool { return !slices.Contains(g.backups, v.ID) }) {
		return failure("the guest's number has other backups by now, so none was made", "")
	}

	g.backupUnknown = true
	if err := d.host.backUp(ctx, g); err != nil {
		return failure("the host's backup has failed", err.Error())
	}

	return d.checkOneMoreBackup(ctx, g, before)
}

func (d *drill) checkOneMoreBackup(ctx context.Context, g *guest, before int) error {
	if err := d.host.findBackups(ctx, g); err != nil {
		return err
	}
	if len(g.backups) != before+1 {
		return failure("the storage doesn't list the backup with its notes", fmt.Sprintf("look for it on %s", g.Backups))
	}

	return nil
}

func (d *drill) requestRestore(ctx context.Context, g *guest) error {
	if err := d.makeChangeToUndo(ctx, g, stepRestore); err != nil {
		return err
	}

	restore := op.Intent{Class: op.RestoreOverwrite, Params: op.Params{Archive: g.backups[0], Storage: g.Storage}}

	return d.requestApproval(ctx, g, stepRestore, client.Request{Intent: restore, Reason: reasonRestore})
}

func (d *drill) checkRestore(ctx context.Context, g *guest) error {
	return d.checkUndone(ctx, g, stepRestore, "backup")
}

func (d *drill) requestDeletion(ctx context.Context, g *guest) error {
	if err := d.host.findBackups(ctx, g); err != nil {
		return err
	}
	if len(g.backups) == 0 {
		return skip("there is no backup", "")
	}

	if why, skips := g.allowed.skips[stepDelete]; skips {
		return skip(why, "")
	}
	if err := d.host.previewPruning(ctx, g); err != nil {
		return skip("the backup server refuses even a preview of pruning, so the storage's token probably may not delete", "")
	}

	for _, backup := range g.backups {
		deletion := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: g.Node, Volume: backup}}
		if err := d.requestApproval(ctx, g, stepDelete, client.Request{Intent: deletion, Reason: reasonDelete}); err != nil {
			return err
		}
	}

	return nil
}

// previewPruning returns an error if a backup server won't delete a guest's backups. Its preview deletes nothing, but needs the
// same right. So people aren't asked to approve an op that can only fail.
func (h host) previewPruning(ctx context.Context, g *guest) error {
	if g.BackupsType != "pbs" {
		return nil
	}

	query := url.Values{"prune-backups": {"keep-all=1"}, "type": {string(g.Guest.Type)}, "vmid": {strconv.Itoa(g.Guest.VMID)}}

	return h.Do(ctx, http.MethodGet, "/nodes/"+g.Node+"/storage/"+g.Backups+"/prunebackups", query, nil)
}

// checkOrRepeatDeletion requests a deletion again if the host has rejected it. A destroy removes all rights on its VMID. If it
// ends just before the deletion is sent, that includes the right of the deletion's token.
func (d *drill) checkOrRepeatDeletion(ctx context.Context, g *guest) error {
	err := d.checkDeletion(ctx, g)

	v, isVerdict := errors.AsType[*verdict](err)
	if !isVerdict || !v.rejected || !g.gone {
		return err
	}

	d.say("The host rejected the backup's deletion while its guest was being destroyed. Requesting it again.")

	return d.requestDeletion(ctx, g)
}

func (d *drill) checkDeletion(ctx context.Context, g *guest) error {
	notDone := d.awaitOps(ctx, g, stepDelete)
	unlisted := d.host.findBackups(ctx, g) // also after a failure, to know what remains

	if err := cmp.Or(notDone, unlisted); err != nil {
		return err
	}
	if len(g.backups) > 0 {
		return failure("the storage still lists the backup", "")
	}

	return nil
}

// mayHaveBackup reports whether a backup of the rehearsal may be on the storage.
func (g *guest) mayHaveBackup() bool { return len(g.backups) > 0 || g.backupUnknown }

// nameRemainingBackup tells people what they must delete themselves.
func (d *drill) nameRemainingBackup(g *guest) {
	for _, backup := range g.backups {
		d.say("The test backup %s remains. Delete it on its storage or backup server.", backup)
	}
	if g.backupUnknown {
		d.say("A test backup of %s may remain on %s.", g, g.Backups)
	}
}
