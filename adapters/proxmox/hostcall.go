package proxmox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// FrontNode returns the node that answers calls about the whole cluster. It is always the usual node, because its name is part of the
// target that people sign: with a fallback node's name, the same call would get a second request, and could run twice.
func (h *Host) FrontNode(ctx context.Context) (string, error) {
	state, err := h.State(ctx, h.Front)
	if err == nil && state.Local == "" {
		err = errors.New("the host doesn't say which node answers")
	}
	return state.Local, err
}

// guestsOn returns the VMIDs on a node, sorted.
func (h *Host) guestsOn(ctx context.Context, node string) (vmids []int, _ error) {
	all, err := h.AllGuests(ctx)
	for _, g := range all {
		if g.Node == node {
			vmids = append(vmids, g.Guest.VMID)
		}
	}
	slices.Sort(vmids)
	return vmids, err
}

// HeldOn returns a guest's disks and backups on a storage. It fails if the backups can't be listed, even if the storage is just
// disabled: disabling needs no approval, so it must not hide them. A guest on a lost node is a *host.LostGuestError.
func (h *Host) HeldOn(ctx context.Context, guest op.Target, storage string) ([]op.VolumeSeen, error) {
	node, err := h.onlineNodeOf(ctx, guest)
	if err != nil {
		return nil, err
	}

	seen, err := h.ReadGuest(ctx, op.Target{Node: node, Guest: guest.Guest})
	if err != nil || !seen.Found {
		return nil, err
	}

	var held []op.VolumeSeen
	for _, id := range seen.Volumes {
		if strings.HasPrefix(id, storage+":") {
			held = append(held, op.VolumeSeen{ID: id})
		}
	}

	all, err := h.Storages(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(s inventory.Storage) bool { return s.Name != storage })
	backups, unseen, err := h.BackupsOf(ctx, seen.Node, seen.VMID, all)
	if err == nil && len(unseen) > 0 {
		err = fmt.Errorf("the backups %s can't be listed: %s", unseen[0].Where, unseen[0].Why)
	}

	for _, b := range backups {
		held = append(held, op.VolumeSeen{ID: b.VolID, Content: b.Content, Protected: bool(b.Protected)})
	}
	return held, err
}

// onlineNodeOf returns a guest's present node, or an error if that is lost. It asks the cluster, because a call to a lost node could
// take a full timeout. For a guest that isn't listed, it returns the target's node, or the answering one if that is lost.
func (h *Host) onlineNodeOf(ctx context.Context, guest op.Target) (string, error) {
	at, listed, err := h.FindVMID(ctx, guest.Owner())
	if err != nil {
		return "", err
	}

	state, err := h.State(ctx, h.ActiveFront(ctx))
	switch {
	case err != nil:
		return "", err
	case !listed && state.Online[guest.Node]:
		return guest.Node, nil
	case !listed:
		return cmp.Or(state.Local, guest.Node), nil // any node leads to the proof that the VMID is free
	case state.Online[at.Node]:
		return at.Node, nil
	}
	return "", &host.LostGuestError{Guest: at.Guest, Node: at.Node, Removed: !state.HasMember(at.Node)}
}

// hostCall lists the guests that a node's reboot or shutdown stops, and what is on a storage that is removed. A host-call itself destroys
// nothing, so the digest covers neither.
func (x *planner) hostCall(ctx context.Context) {
	c, _ := x.in.Params.ParseCall() // the intent is valid
	switch c.Topic {                //nolint:exhaustive // the words of the others say it all
	case class.NodeReboot, class.NodeShutdown:
		guests, err := x.host.NamedGuests(ctx)
		if err != nil {
			x.unread("the guests of the node", err)
		}
		for _, g := range guests {
			if g.Node == x.seen.Node && g.Status == "running" {
				x.plan.Stops = append(x.plan.Stops,
					op.PlanItem{
						Kind: op.PlanGuest, Name: fmt.Sprintf("%s/%d", g.Guest.Type, g.Guest.VMID),
						Note: "is shut down with its node, unless HA moves it",
					})
			}
		}
	case class.StorageRemoval:
		volumes, err := x.host.ListVolumes(ctx, x.seen.Node, c.Storage())
		if err != nil {
			x.unread("what is on storage "+c.Storage(), err)
		}
		for _, v := range volumes {
			x.addRemaining(op.PlanItem{Kind: op.PlanVolume, Name: v.VolID, Note: "stays, but is out of reach"})
		}
	}
}
