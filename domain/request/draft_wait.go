package request

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

// A draftWait is how the guest of a new request waits.
type draftWait struct {
	wait     time.Duration
	setAside op.Nonce  // empty outside the recycle bin
	marked   bool      // it is there already
	atOnce   bool      // people empty the recycle bin
	drafted  *Drafted  // nil if no guest waits
	guest    bin.Guest // its stream so far
}

// draftWait decides how the guest of a new request waits, or refuses the request. The terms come from the request's role.
func (d *Desk) draftWait(ctx context.Context, by Caller, spec Spec, in op.Intent, seen op.Observed, terms bin.Terms) (draftWait, error) {
	w, undo := draftWait{wait: spec.In}, terms.Undo()
	if by.Name == bin.ByRestore && undo == 0 {
		return w, refused(reasonNotNow, "", "no rule of the policy puts this guest into the recycle bin (undo)")
	}

	seen.Protection = seen.Protection && !bin.AdoptsMarks(by.Name, seen)
	waits := undo > 0 || (spec.In > 0 && canWait(in))
	if !waits && in.Class != op.GuestDestroy {
		return w, nil
	}

	g, err := d.keeper.Load(ctx, bin.StreamOf(in.Target))
	if err != nil {
		return w, err
	}
	w.guest = g
	if mayBeMarked(g) {
		w.setAside, w.marked = g.Order.SetAside, !g.MarkedAt.IsZero()
	}
	if spec.SetAside != "" && (spec.SetAside != w.setAside || !w.marked) {
		return w, refused(reasonNotNow, "set_aside", "%s has left the recycle bin meanwhile: see writ bin ls", in.Target)
	}

	w.atOnce = !waits && w.marked
	if !waits && !w.atOnce {
		return draftWait{}, nil
	}
	if err := d.mayReplace(ctx, by, g, w.atOnce); err != nil {
		return w, err
	}

	w.drafted = &Drafted{Kept: spec.Kept, Draft: bin.Draft{
		ByTool: by.Tool, Terms: terms, Identity: bin.IdentityOf(seen), Config: seen.Config.Fingerprint, Autostart: seen.Config.Autostart,
	}}
	switch {
	case undo == 0 && !w.atOnce && w.setAside != "":
		return w, refused(reasonNotNow, "", "%s is in the recycle bin: keep it first (writ keep %d)", g.Name(), seen.VMID)
	case undo == 0 && !w.atOnce:
		return w, nil
	case !d.cfg.Bin:
		return w, refused(reasonNoExecutor, "",
			"the policy puts this guest into the recycle bin (undo), which needs a service user (host.proxmox.user)")
	case w.atOnce:
		return w, nil
	case spec.Strict:
		return w, refused(reasonMalformed, "strict",
			"the guest's configuration changes when it is put into the recycle bin: leave this out")
	}

	if err := d.fitsBin(ctx, spec, seen, w.marked, terms.Backup); err != nil {
		return w, err
	}

	// The day isn't moved into working hours: people are notified a day before, and the policy says exactly how long it takes.
	repeatsRemoval := by.Tool && (spec.Kept || bin.Covering(g.Keeps, bin.IdentityOf(seen)) != nil)
	if since, ok := d.keeper.Continues(g, seen); ok && w.marked {
		now := d.cfg.Clock.Now()
		undo = bin.DayInBin(since, undo, now).Sub(now)
	} else if !w.marked && (by.Agent || repeatsRemoval) {
		undo += firstApprovalTimeout // so that its document doesn't expire too early
	}

	w.wait = max(spec.In, undo)
	if w.setAside == "" {
		w.setAside = op.NonceOf(d.cfg.Service.Random())
	}
	return w, nil
}

// mayReplace returns why a caller can't give a guest another order. It would replace the present one, and with it what people
// have approved. An order to empty the recycle bin only does that once it is approved itself.
func (d *Desk) mayReplace(ctx context.Context, by Caller, g bin.Guest, atOnce bool) error {
	switch {
	case g.State == bin.StateDestroying:
		return refused(reasonNotNow, "", "the operation of request %s is running on %s: wait until it has ended",
			g.Request.Short(), g.Name())
	case g.State == bin.StateLeaving:
		return refused(reasonNotNow, "", "%s was kept, and is still leaving the recycle bin: see writ bin ls", g.Name())
	case !g.State.Active() || g.State == bin.StateStranded || atOnce:
		return nil
	}
	h, err := d.load(ctx, g.Request)
	if err == nil && !by.mayWithdraw(h) {
		return refused(reasonNotNow, "",
			"another request for %s is open: only its requester, or a caller with the scope void, can replace it", g.Name())
	}
	return err
}

// fitsBin returns why a guest can't wait in the recycle bin. It names all that before anything is written, because the guest's
// protection would prevent some of the fixes.
func (d *Desk) fitsBin(ctx context.Context, spec Spec, seen op.Observed, marked bool, backup gate.Backup) error {
	guest := op.Guest{Type: seen.Type, VMID: seen.VMID}
	var why op.Obstacles
	var remedy string
	if !marked {
		in := keeper.MarkIntent(op.Target{Node: seen.Node, Guest: &guest})
		fresh, err := observe(ctx, d.cfg.Host, in, host.Skip{}) // with its pending changes
		if err != nil {
			return refusedOrUnavailable(err)
		}

		seen.Config.Pending = fresh.Config.Pending
		if spec.after != "" {
			seen.Status = "stopped" // the guest only enters the recycle bin once it is stopped
		}
		why = host.QuickObstacles(in, seen)
		if seen.Status == "running" && !seen.HAManaged && !spec.AtGateway {
			remedy = refusal.RemedyShutDown
		}
	}

	why = append(why, host.LeavesHAResource(spec.Intent, seen)...)
	if lacks := seen.Config.NotBackedUp; backup != gate.BackupNone && len(lacks) > 0 {
		why = append(why, op.Obstaclef("", "the policy demands a backup of all its disks (backup: %s), and no backup will hold %s: "+
			"include that in backups (backup=1), or delete it, first", backup, strings.Join(lacks, ", ")))
	}
	if len(why) == 0 {
		return nil
	}

	name := cmp.Or(seen.Name, fmt.Sprintf("%s %d", guest.Type, guest.VMID))
	no := refused(reasonNotNow, "", "%s can't be put into the recycle bin: %s", name, why)
	no.Remedy = remedy
	return no
}

// expect returns what the document for a guest in the recycle bin expects. The marks change the configuration, so the digest of
// a container can't identify it. The mark in its notes does.
func (w draftWait) expect(x signedop.Expect, seen op.Observed) signedop.Expect {
	getsNote := !w.marked && !seen.Config.NotesFull
	if seen.Type == op.LXC && x.WritID == "" && getsNote {
		x.WritID = string(w.setAside)
	}
	x.Digest = ""
	if w.atOnce {
		x.Digest = seen.Digest
	}
	return x
}
