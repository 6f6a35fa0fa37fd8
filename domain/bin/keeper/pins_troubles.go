package keeper

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
)

// pinsLinger is how long after the end of a wait its pins may remain before people hear of that.
const pinsLinger = time.Hour

// PinTroubles returns the guests whose pins are missing although writ has the right to set them, and the VMIDs whose pins remain long
// after the wait. Only the leader knows them. It doesn't ask the host.
func (k *Keeper) PinTroubles(ctx context.Context) (all []bin.PinTrouble) {
	if !k.cfg.Engine.Leadership().Leads {
		return nil
	}

	var entries map[int]pinEntry
	var blocked string
	k.pins.locked(func() { entries, blocked = maps.Clone(k.pins.entries), k.pins.blocked.why })
	if len(entries) == 0 {
		return nil
	}
	record, _ := k.pins.record.Read(ctx) // after an error, this is the last state that was read

	for _, vmid := range slices.Sorted(maps.Keys(entries)) {
		entry, pins := entries[vmid], record.Of(vmid)
		switch failure := cmp.Or(blocked, entry.retry.why); {
		case entry.cue.mayBePinned && blocked == "":
			if pins.State == bin.PinsSet && pins.SetAside == entry.cue.stay {
				failure = pins.Risk // a failed daily check takes no pin away
			}
			if failure != "" {
				all = append(all, bin.PinTrouble{VMID: vmid, Why: failure})
			}
		case entry.cue.order == "" && failure != "" && entry.unpinnedAt.IsZero() && k.havePinsLingered(ctx, vmid, pins):
			all = append(all, bin.PinTrouble{VMID: vmid, Remain: true, Why: failure})
		}
	}
	return all
}

func (k *Keeper) havePinsLingered(ctx context.Context, vmid int, pins bin.Pins) bool {
	if len(pins.Places) == 0 {
		return false
	}
	g, err := k.Load(ctx, bin.GuestStream(vmid))
	return err == nil && !g.Removed() && k.cfg.Clock.Now().Sub(journal.Later(g.At, pins.At)) >= pinsLinger
}
