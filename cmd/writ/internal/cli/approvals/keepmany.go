package approvals

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// keepSeveral keeps the guests that the arguments name, or else those that the flags select.
func (a *app) keepSeveral(ctx context.Context, service apiclient.Flags, f removalFlags, names []string, reason string) error {
	earliest, err := f.earliest(a.Now())
	if err != nil {
		return err
	}
	c, err := a.openToKeep(service)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return a.keepSelected(ctx, c, f, earliest, reason)
	}

	guests, err := findAllWaiting(ctx, c, names)
	if err != nil {
		return withToolWarning(warnIfUnavailable(err))
	}
	return a.keepAll(ctx, c, guests, reason)
}

// findAllWaiting finds the guests with some names among those that wait. It leaves the other names for the host.
func findAllWaiting(ctx context.Context, c *apiclient.Client, names []string) (guests []*keepTarget, _ error) {
	waiting, err := listWaitingFor(ctx, c, names...)
	if err != nil {
		return nil, err
	}

	for _, name := range expandVMIDLists(names, waiting) {
		switch g, err := writfile.FindGuest(waiting, name); {
		case errors.Is(err, writfile.ErrNoSuchGuest):
			guests = append(guests, &keepTarget{name: name})
		case err != nil:
			guests = append(guests, &keepTarget{name: name, err: err})
		default:
			guests = append(guests, &keepTarget{Guest: g, waits: true})
		}
	}
	return guests, nil
}

func isVMIDList(arg string) bool {
	vmids, _ := writfile.ParseVMIDs(arg) // anything else is a name
	return len(vmids) > 1
}

// expandVMIDLists replaces an argument such as 110-112 with its numbers, unless a waiting guest has that name.
func expandVMIDLists(args []string, waiting []writfile.NamedGuest) (names []string) {
	for _, arg := range args {
		vmids, err := writfile.ParseVMIDs(arg)
		if err != nil || slices.ContainsFunc(waiting, func(g writfile.NamedGuest) bool { return g.Name == arg }) {
			names = append(names, arg)
			continue
		}
		for _, vmid := range vmids {
			names = append(names, strconv.Itoa(vmid))
		}
	}
	return names
}

// keepNumbered keeps the guests that --qemu and --lxc list.
func (a *app) keepNumbered(ctx context.Context, service apiclient.Flags, machines, containers []int, reason string) error {
	c, err := a.openToKeep(service)
	if err != nil {
		return err
	}

	waiting, _ := listWaitingBriefly(ctx, c) // it only decides which guests come first
	var guests []*keepTarget
	add := func(kind op.GuestType, vmids []int) {
		for _, vmid := range vmids {
			waits := slices.ContainsFunc(waiting, func(g writfile.NamedGuest) bool { return g.VMID == vmid })
			guests = append(guests, &keepTarget{Guest: op.Guest{Type: kind, VMID: vmid}, waits: waits})
		}
	}
	add(op.QEMU, machines)
	add(op.LXC, containers)
	return a.keepAll(ctx, c, guests, reason)
}
