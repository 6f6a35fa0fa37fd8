package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// keepGuestsInBin offers to keep the guests in the recycle bin, through the running service. Without its users on the host, writ
// could neither destroy them nor remove their marks. Setup doesn't start the service for this, because that would destroy the
// guests whose day has come.
func (a *app) keepGuestsInBin(ctx context.Context, c *config.Config, yes bool) error {
	service, err := apiclient.Local(c)
	if err != nil {
		return err
	}
	list, err := service.Bin(ctx)
	if err != nil {
		return fmt.Errorf("nothing was removed: read the recycle bin: %w", err)
	}

	if list.Unreadable > 0 {
		a.Say("Warning: %s an unreadable record, and may keep the marks of the recycle bin. Check in Proxmox VE.",
			console.Count(list.Unreadable, "guest has", "guests have"))
	}
	if len(list.Guests) == 0 {
		return nil
	}

	a.Say("These guests are in the recycle bin:\n")
	for i := range list.Guests {
		a.Say("  %s", apiclient.TargetText(list.Guests[i].Target, list.Guests[i].Name))
	}
	a.Say("\nA guest that is kept loses the marks of the recycle bin, and stays switched off.")
	if !yes {
		if ok, err := a.Confirm(ctx, "Keep them all?"); err != nil {
			return err
		} else if !ok {
			return errors.New("nothing was removed: first keep each guest (writ keep), or destroy it (writ bin destroy)")
		}
	}

	if err := a.keepGuests(ctx, service, list.Guests); err != nil {
		return fmt.Errorf("%w\nNothing was removed. Run writ setup --undo again once writ bin lists no guest", err)
	}

	a.Say("")
	return a.askToStop()
}

// A guestToKeep is a guest in the recycle bin, with the answer to its keep.
type guestToKeep struct {
	*requests.RecycledGuest

	kept    *requests.OpRequest
	failure apiclient.Failure
}

// keepGuests first puts every keep on record, and then waits for the marks.
func (a *app) keepGuests(ctx context.Context, service *apiclient.Client, guests []requests.RecycledGuest) error {
	all := make([]*guestToKeep, len(guests))
	for i := range guests {
		all[i] = &guestToKeep{RecycledGuest: &guests[i]}
	}

	apiclient.CallEach(ctx, all, func(g *guestToKeep) {
		g.kept, g.failure = apiclient.Change(ctx, "", func(ctx context.Context) (*requests.OpRequest, error) {
			return service.API().RecordKeep(ctx, g.Target.Guest.Type, g.Target.Guest.VMID, "writ is being removed")
		})
	})

	var answers []*requests.OpRequest
	for _, g := range all {
		answers = append(answers, g.kept)
	}
	service.AwaitMarks(ctx, a.Console, answers)

	var failed []error
	for _, g := range all {
		failed = append(failed, a.reportKeep(g))
	}
	return errors.Join(failed...)
}

func (a *app) reportKeep(g *guestToKeep) error {
	name, kept, failure := apiclient.TargetText(g.Target, g.Name), g.kept, g.failure
	switch {
	case failure.Problem != nil:
		return fmt.Errorf("keep %s: %s", name, failure.Problem.Detail)
	case kept == nil:
		return fmt.Errorf("keep %s: %s", name, failure.Error)
	case kept.Wait != nil && kept.OrderStatus().Guest != bin.StateKept:
		return fmt.Errorf("%s still has the marks of the recycle bin: %s", name, console.OneLine(kept.Wait.Why))
	}
	a.Say("Kept %s.", name)
	return nil
}

// checkBinIsEmpty asks the ledger itself, which the caller holds, so no guest can enter the recycle bin afterwards.
func (a *app) checkBinIsEmpty(ctx context.Context, store journal.Ledger) error {
	guests, err := bin.WithEvent(ctx, store, bin.TypeOrdered, eventstore.Cursor{})
	if err != nil {
		return fmt.Errorf("nothing was removed: the ledger doesn't show what is in the recycle bin: %w", err)
	}
	guests = slices.DeleteFunc(guests, func(g bin.Guest) bool { return !g.InBin() })
	if len(guests) == 0 {
		return nil
	}
	a.Say("These guests are in the recycle bin, and would stay protected for good:\n")
	for i := range guests {
		a.Say("  %s", guests[i].Name())
	}
	return errors.New("nothing was removed: start the service, and run writ setup --undo again, which then offers to keep them")
}
