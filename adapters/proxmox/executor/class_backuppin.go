package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// pinDrivers set and lift the temporary protection of a backup whose guest is in the recycle bin.
//
// A protection without its line would count as a person's, and stay for good. The host writes the notes first, and can fail after
// that (pve-storage API2/Storage/Content.pm#updateattributes). That order suits a pin. A lift needs the reverse, so it takes two calls.
//
// Notes have no digest. If a person edits them between writ's read and its write, that edit is lost.
func pinDrivers() []*Driver {
	pin := pinDriver(op.BackupPin, func(t op.Target) url.Values {
		return url.Values{"protected": {"1"}, "notes": {retention.PinLine(t.Owner(), "")}}
	})
	pin.Complete = addPinLine
	pin.Refusals = func(Attempt) []api.Pattern { return beforeProtection }

	unpin := pinDriver(op.BackupUnpin, func(op.Target) url.Values { return url.Values{"protected": {"0"}, "notes": {""}} })
	unpin.Prepare = liftProtection
	unpin.Complete = removePinLine

	return []*Driver{pin, unpin}
}

// pinDriver announces its request without the backup's own notes, which may hold secrets.
func pinDriver(class op.Class, query func(op.Target) url.Values) *Driver {
	return &Driver{
		Class:   class,
		Observe: observeVolume,
		Compose: func(in op.Intent, _ op.Observed) op.Request { return editBackup(in.Target, query(in.Target)) },
		// The backup's id names no other one, and its notes are read right before the request.
		Recheck: func(context.Context, *inventory.Cluster, Attempt) error { return nil },
		Probe:   probePin,
	}
}

func editBackup(backup op.Target, query url.Values) op.Request {
	return op.Request{Method: http.MethodPut, Path: inventory.VolumePath(backup.Node, backup.Volume), Query: query.Encode()}
}

// addPinLine completes a pin's request. It refuses a backup that people have just protected, because writ would lift that later.
func addPinLine(ctx context.Context, h *inventory.Cluster, t Attempt) (op.Request, error) {
	notes, isProtected, err := h.BackupAttributes(ctx, t.Node, t.Target.Volume)
	switch {
	case err != nil:
		return op.Request{}, err
	case isProtected && !h.IsOwnPin(notes):
		return op.Request{}, errors.New("the backup has just been protected")
	}

	query := t.query()
	query.Set("notes", retention.WithPin(notes, retention.PinLine(t.Target.Owner(), h.ServiceUser)))
	return editBackup(t.Target, query), nil
}

func removePinLine(ctx context.Context, h *inventory.Cluster, t Attempt) (op.Request, error) {
	notes, err := pinnedNotes(ctx, h, t)
	query := t.query()
	query.Set("notes", retention.WithoutPin(notes))
	return editBackup(t.Target, query), err
}

// pinnedNotes reads the notes of a pinned backup. It fails if people have made the protection their own.
func pinnedNotes(ctx context.Context, h *inventory.Cluster, t Attempt) (string, error) {
	notes, err := h.BackupNotes(ctx, t.Node, t.Target.Volume)
	if err == nil && !h.IsOwnPin(notes) {
		err = errors.New("the backup's protection is no longer temporary")
	}
	return notes, err
}

// liftProtection removes a pin's protection, and leaves its line.
func liftProtection(ctx context.Context, h *Launcher, t Attempt, as *api.Credential) error {
	if _, err := pinnedNotes(host.WithLook(ctx, t.recheck), h.Cluster, t); err != nil {
		return host.Definite(err)
	}
	return h.unpin(ctx, t, as, url.Values{"protected": {"0"}})
}

// liftPinBeforeDeletion lifts the pin of a backup that people have approved to delete. Its errors are definite, because the deletion
// was not sent. If the backup stays, it has no line, so the keeper pins it again.
func liftPinBeforeDeletion(ctx context.Context, h *Launcher, t Attempt, as *api.Credential) error {
	if !t.Seen.Protection {
		return nil
	}

	notes, err := pinnedNotes(ctx, h.Cluster, t)
	if err == nil {
		err = h.unpin(ctx, t, as, url.Values{"protected": {"0"}})
	}
	if err == nil {
		err = h.unpin(ctx, t, as, url.Values{"notes": {retention.WithoutPin(notes)}})
	}
	if err != nil {
		return host.Definite(err)
	}
	return nil
}

func (h *Launcher) unpin(ctx context.Context, t Attempt, as *api.Credential, query url.Values) error {
	request := editBackup(t.Target, query)
	m := api.Mutation{Kind: api.Unpin, Scope: api.Scope{Backup: inventory.VolumePath(t.Node, t.Seen.Volume.ID)}, Request: request}
	if _, err := h.Send(ctx, h.At(t.Node), m, as, h.Timeout); err != nil {
		return fmt.Errorf("lift the backup's temporary protection: %w", err)
	}
	return nil
}

// notePin records the protection of a pinned backup as the recycle bin's, like that of its guest, because people may approve deleting
// the backup. If the notes or the ledger can't be read, the protection counts as a person's.
func notePin(ctx context.Context, h *inventory.Cluster, backup op.Target, seen *op.Observed) {
	if seen.Volume.Protected {
		seen.Protection = h.IsPinned(ctx, backup)
		seen.Volume.Protected = !seen.Protection
	}
}

// probePin only trusts the host's answer. The keeper reads the backup again anyway.
func probePin(_ context.Context, p *Probe) (host.Finding, error) {
	if p.taskSucceeded() {
		return newFinding(op.EffectDone, nil, "the host has confirmed the change"), nil
	}
	return newFinding(op.EffectUnknown, nil, "the host has not confirmed the change"), nil
}
