package rehearse

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// plan decides which guests to make, finds those of earlier runs, and records the new ones. It changes nothing on the host.
func (d *drill) plan(ctx context.Context) error {
	node, err := d.host.findNode(ctx, d.flags.node)
	if err != nil {
		return err
	}
	all, err := d.host.storages(ctx, node)
	if err != nil {
		return err
	}
	chosen, err := d.chooseStorages(ctx, node, all)
	if err != nil {
		return err
	}

	for _, s := range chosen {
		if s.holdsMachines() {
			d.addGuest(op.QEMU, node, s)
		}
	}
	if err := d.addContainer(ctx, node, all, chosen); err != nil {
		return err
	}
	if err := d.addMachineToRestore(node, all, chosen); err != nil {
		return err
	}
	if err := d.addContainerToBackUp(ctx); err != nil {
		return err
	}
	if len(d.guests) == 0 {
		return console.Usagef("%s can only hold containers, and none is made: choose another storage", namesOf(chosen))
	}

	if err := d.numberGuests(ctx); err != nil {
		return err
	}
	if err := d.confirmSkips(ctx); err != nil {
		return err
	}

	var entries []entry
	for _, g := range d.guests {
		if g.allowed.removable {
			entries = append(entries, g.entry)
		}
	}
	if err := d.addEarlierGuests(ctx); err != nil {
		return err
	}
	return d.record.add(entries...)
}

func (d *drill) addGuest(kind op.GuestType, node string, s storage) *guest {
	e := entry{
		Guest: op.Guest{Type: kind}, Expect: newIdentity(),
		Node: node, Pool: d.flags.pool, Storage: s.Name, StorageType: s.Type, At: d.Now().UTC(),
	}
	g := newGuest(e)
	d.guests = append(d.guests, g)
	return g
}

func (d *drill) addContainer(ctx context.Context, node string, all, chosen []storage) error {
	if d.flags.noContainer {
		return nil
	}

	s, hasStorage := containerStorage(chosen)
	t, hasTemplate, err := d.host.smallestTemplate(ctx, node, all)
	if err != nil {
		return err
	}
	bridge, err := d.host.findBridge(ctx, node)
	if err != nil {
		return err
	}

	const none = "No container was tried, because "
	switch {
	case !hasStorage:
		d.notes = append(d.notes, none+"none of the chosen storages holds containers.")
	case !hasTemplate:
		d.notes = append(d.notes, none+"the node has no template.")
	case bridge == "":
		d.notes = append(d.notes, none+"the node has no active bridge.")
	default:
		g := d.addGuest(op.LXC, node, s)
		g.template, g.bridge = t, bridge
	}
	return nil
}

// numberGuests gives each guest a free VMID for which the policy allows the most steps.
func (d *drill) numberGuests(ctx context.Context) error {
	rule, err := d.host.Reader.NextIDRule(ctx)
	if err != nil {
		return err
	}
	spans := d.policy.spans(span{int(rule.Lower), int(rule.Upper) - 1})
	for _, g := range d.guests {
		if err := d.number(ctx, g, spans); err != nil {
			return err
		}
	}
	return nil
}

func (d *drill) number(ctx context.Context, g *guest, spans []span) error {
	for _, s := range spans {
		vmid, err := d.freeVMID(ctx, g.entry, s)
		if err != nil {
			return err
		}
		if vmid == 0 {
			continue
		}
		candidate := g.entry
		candidate.Guest.VMID = vmid
		a := d.policy.judge(candidate)
		if g.Guest.VMID == 0 || len(a.skips) < len(g.allowed.skips) {
			g.entry, g.allowed = candidate, a
		}
		if len(a.skips) == 0 {
			break
		}
	}
	if g.Guest.VMID == 0 {
		return errors.New("too few VMIDs are free: choose fewer storages, or widen next-id in the options of the datacenter")
	}
	return nil
}

// freeVMID returns a VMID that the host would accept; 0 if it finds none. It begins at a random one. The lowest free VMID often
// has backups of an earlier guest, and it is the one that other people get next.
func (d *drill) freeVMID(ctx context.Context, e entry, s span) (int, error) {
	const maxTries = 200
	size := s.last - s.first + 1
	start := rand.IntN(size) //nolint:gosec // it needn't be secret
	for i := range min(size, maxTries) {
		vmid := s.first + (start+i)%size
		if slices.ContainsFunc(d.guests, func(g *guest) bool { return g.Guest.VMID == vmid }) {
			continue
		}
		if free, err := d.host.suits(ctx, e, vmid); free || err != nil {
			return vmid, err
		}
	}
	return 0, nil
}

// suits reports whether a test guest can have a VMID. A guest that is backed up needs one without backups: see drill.backUp.
func (h host) suits(ctx context.Context, e entry, vmid int) (bool, error) {
	free, err := h.accepts(ctx, vmid)
	if !free || e.Backups == "" {
		return free, err
	}

	others, err := h.backups(ctx, e, vmid)

	return err == nil && len(others) == 0, err
}

// accepts reports whether a new guest may have a VMID. Since 9.3, next-id can rule out free ones, too.
func (h host) accepts(ctx context.Context, vmid int) (bool, error) {
	_, err := h.Reader.Get(ctx, h.Reader.ActiveFront(ctx), "/cluster/nextid?vmid="+strconv.Itoa(vmid))
	if refused := api.AsStatus(err); refused != nil && refused.Status == http.StatusBadRequest {
		return false, nil
	}
	return err == nil, err
}

// confirmSkips warns if guests will stay behind, and lets people stop there.
func (d *drill) confirmSkips(ctx context.Context) error {
	i := slices.IndexFunc(d.guests, func(g *guest) bool {
		_, skips := g.allowed.skips[stepDestroy]
		return g.allowed.removable && skips
	})
	if i < 0 {
		return nil
	}
	d.paragraph("The test guests will stay for now, because this rehearsal can't destroy them: " +
		d.guests[i].allowed.skips[stepDestroy] + ".")
	if !d.CanAsk() {
		return nil
	}
	ok, err := d.Confirm(ctx, "Go on anyway?")
	if err == nil && !ok {
		d.say("Nothing was made.")
		return console.ExitWith(console.ExitRefused)
	}
	return err
}

// createsWithin is how long after its entry a guest may still appear on the host.
const createsWithin = time.Hour

// addEarlierGuests adds the guests that earlier runs have left.
func (d *drill) addEarlierGuests(ctx context.Context) error {
	for _, e := range slices.Clone(d.record.entries) {
		seen, err := d.awaitUnlocked(ctx, e)
		used := false
		if err == nil && e.is(seen) {
			used, err = d.host.wasUsed(ctx, seen)
		}

		g := d.earlierGuest(ctx, e)
		mayAppear := seen.Lock == "create" || d.Now().Sub(e.At) < createsWithin
		switch {
		case err != nil:
			d.paragraph(fmt.Sprintf("Can't check %s of an earlier run, so the next run tries again: %v", e, err))
		case e.is(seen) && !used:
			d.say("An earlier run has left %s. This run removes it.", e)
			d.guests = append(d.guests, g)
		case used || !mayAppear || len(g.backups) > 0:
			d.nameRemainingBackup(g)
			if used {
				d.paragraph(fmt.Sprintf("%s of an earlier run was started or changed since, so it stays. "+
					"To remove it, use writ request.", e))
			}
			if err := d.record.forget(e); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// earlierGuest returns the guest of an earlier run's entry, with its backup.
func (d *drill) earlierGuest(ctx context.Context, e entry) *guest {
	g := newGuest(e)
	g.earlier, g.exists, g.allowed = true, true, d.policy.judge(e)

	if e.Backups != "" {
		err := d.host.findBackups(ctx, g)
		g.backupUnknown = err != nil
	}

	return g
}

// awaitUnlocked reads the guest that has an entry's number, after the tasks that an earlier run has started. A guest has no
// name while it is being created.
func (d *drill) awaitUnlocked(ctx context.Context, e entry) (seen op.Observed, err error) {
	d.poll(ctx, d.stepTimeout, func() bool {
		seen, err = d.host.Reader.ReadGuest(ctx, e.target())
		busy := seen.Lock == "create" || (e.is(seen) && seen.Lock != "")
		return err != nil || !busy
	})
	return seen, err
}
