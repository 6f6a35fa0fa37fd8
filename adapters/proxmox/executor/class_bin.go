package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// binDrivers put guests into the recycle bin, and keep them.
//
// Each changes a guest's configuration in one write, which names the digest of the configuration that the desk has seen. The
// notes may hold secrets, so the announced request has only the line that is added. The notes are read right before the
// request is sent, from the configuration with that digest.
//
// A kept guest gets its old digest back, so a late copy of the first write can mark it again. That takes no data, and the desk
// looks at kept guests once more.
func binDrivers() []*Driver {
	return []*Driver{
		binDriver(op.GuestSetAside, func(p op.Params, g op.Guest, config op.ConfigSeen) url.Values {
			query := url.Values{"protection": {"1"}}
			if config.Autostart {
				query.Set("onboot", "0")
			}
			if !config.NotesFull {
				query.Set("description", inventory.BinLine(p.SetAside, g, p.Day))
			}
			return query
		}),
		binDriver(op.GuestKeep, func(p op.Params, _ op.Guest, config op.ConfigSeen) url.Values {
			query := make(url.Values)
			if p.LeaveProtected == nil || !*p.LeaveProtected {
				query.Set("delete", "protection")
			}
			if wantsAutostart := *cmp.Or(p.Autostart, &config.StartedAtBoot); wantsAutostart {
				query.Set("onboot", "1")
			}
			return query
		}),
	}
}

func binDriver(class op.Class, changes func(op.Params, op.Guest, op.ConfigSeen) url.Values) *Driver {
	return &Driver{
		Class:   class,
		Observe: observePending,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			query := changes(in.Params, *in.Target.Guest, seen.Config)
			query.Set("digest", in.Params.Digest)
			return op.Request{
				Method: http.MethodPut, Path: api.GuestPath(seen.Node, *in.Target.Guest) + "/config",
				Query: query.Encode(),
			}
		},
		Complete: addNotes,
		Refusals: beforeConfigWrite,
		Recheck:  sameConfig,
		Probe:    probeMarks,
	}
}

// observePending is observeGuest with the changes that a write would apply.
func observePending(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	seen, err := observeGuest(ctx, h, a)
	if err != nil || !seen.Found {
		return seen, err
	}
	seen.Config.Pending, err = h.PendingChanges(ctx, seen.Node, *a.Intent.Target.Guest)
	if err == nil && seen.Status != "stopped" && a.Nonce == "" { // only requests need them
		seen.Config.PendingUntilStop, err = h.PendingOptions(ctx, seen.Node, *a.Intent.Target.Guest)
	}
	if err != nil {
		return op.Observed{}, fmt.Errorf("look for pending changes of %s: %w", a.Intent.Target, err)
	}
	return seen, nil
}

// beforeConfigWrite are the refusals before the host changes a configuration (qemu-server API2/Qemu.pm#update_vm_api,
// pve-container API2/LXC/Config.pm#update_vm).
func beforeConfigWrite(a Attempt) []api.Pattern {
	return api.WholeTexts(regexp.QuoteMeta(inventory.NoConfigText(a.Node, a.Guest)), `checksum mismatch[^\n]*`,
		`detected modified configuration[^\n]*`, `(?:VM|CT) is locked \([a-z-]+\)`)
}

// addNotes completes an announced request with the guest's notes.
func addNotes(ctx context.Context, h *inventory.Cluster, t Attempt) (op.Request, error) {
	config, err := h.ReadConfig(ctx, t.Node, t.Guest)
	switch {
	case err != nil:
		return op.Request{}, err
	case config.Seen.Digest != t.Seen.Digest:
		return op.Request{}, fmt.Errorf("the configuration of %s %d has just changed", t.Guest.Type, t.Guest.VMID)
	}

	// A machine that was running at the last look may have shut itself down since, which leaves the digest alone.
	switch pending, err := h.PendingChanges(ctx, t.Node, t.Guest); {
	case err != nil:
		return op.Request{}, err
	case len(pending) > 0:
		return op.Request{}, errors.New(op.PendingAdvice(t.Node, t.Guest.VMID, pending))
	}

	query, now := t.query(), config.Option("description")
	notes := inventory.ReadNotes(now)
	switch {
	case query.Has("description"):
		line := notes.Remember(query.Get("description"), config.Seen.Config.Autostart, config.Seen.WritID)
		query.Set("description", h.AddBinLine(notes.Rest, line))
	case notes.Rest != now && !notes.Stuck(), len(query) == 1: // the host refuses a write without options
		query.Set("description", strings.TrimRight(notes.Rest, "\n")) // an empty text removes the notes
	}

	r := t.Request
	r.Query = query.Encode()
	return r, nil
}

// probeMarks decides by the guest's configuration.
func probeMarks(ctx context.Context, p *Probe) (host.Finding, error) {
	if p.taskSucceeded() {
		return newFinding(op.EffectDone, nil, "the host has confirmed the change"), nil
	}
	at, err := p.Host.LocateFor(ctx, p.Before.Node, p.Guest)
	if err != nil {
		return host.Finding{}, err
	}
	switch {
	case at.Found && hasWrittenValues(p.Attempt, at.Config):
		return newFinding(op.EffectDone, nil, "the guest's configuration is as this write leaves it"), nil
	case at.Found && at.Config.Seen.Digest == p.Before.Digest:
		return newFinding(op.EffectNone, nil, "the guest's configuration is as it was"), nil
	}
	return newFinding(op.EffectUnknown, nil, "the guest's configuration was changed by others since, or the guest is gone"), nil
}

// hasWrittenValues reports whether a configuration has what an announced write sets.
func hasWrittenValues(t Attempt, config inventory.GuestConfig) bool {
	query := t.query()
	before, now := t.Seen, config.Seen
	line := inventory.ReadNotes(query.Get("description"))
	notes := inventory.ReadNotes(config.Option("description"))
	switch {
	case line.InBin != "":
		return notes.InBin == line.InBin && now.Protection
	case line.Kept != "": // an older version has announced it
		return notes.Kept == line.Kept
	}

	before.WritID = "" // it may have been in the line that this removes
	identityDiffers := len(op.CompareGuests(before.Identity(), now.Identity()).Evidence().Unequal) > 0
	hasBinLine := notes.InBin != "" && !notes.Stuck()
	autostartDiffers := query.Has("onboot") && now.Config.Autostart != (query.Get("onboot") == "1")
	switch {
	case identityDiffers, autostartDiffers:
		return false
	case hasBinLine, now.Config.FenceLine: // the write removes all of writ's lines
		return false
	case t.Class == op.GuestSetAside:
		return now.Protection
	}
	return !query.Has("delete") || !now.Protection
}
