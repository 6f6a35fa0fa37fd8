package call

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// These calls stop guests without the guests' own calls. They pass where those would.

// shutsDownMany orders a shutdown for each chosen guest. The host's defaults are explicit, because people approve them.
func shutsDownMany(m matched) Verdict {
	timeout := 180
	in := op.Intent{
		Class: op.GuestShutdown, Target: op.Target{Node: m.named["node"]},
		Params: op.Params{ForceStop: new(m.Params.Get("force-stop") != "0"), Timeout: &timeout},
	}
	if m.Params.Has("timeout") {
		var err error
		if timeout, err = plainNumber(m.Params.Get("timeout")); err != nil {
			return refuse("timeout: %s", err)
		}
		timeout = max(timeout, 1)
	}

	listed, why := m.listedGuests()
	switch {
	case why.Exists():
		return refuse("%s", why)
	case len(listed) > 0:
		return Verdict{Kind: Orders, Intent: in, Many: listed}
	}

	return m.depends(func(h Host) (Verdict, error) {
		guests, err := m.chosenGuests(h, nil)
		if err != nil {
			return Verdict{}, err
		}
		if len(guests) == 0 {
			return forNoGuest(h)
		}

		v := Verdict{Kind: Orders, Intent: in}
		for _, g := range guests {
			v.Many = append(v.Many, g.VMID)
		}
		return v, nil
	})
}

// forNoGuest passes a bulk action with a list that has only a free number. Without a list, the host would pick the guests itself,
// and it can find more than the cluster's list shows: a guest keeps its HA state there for a while after it has left HA.
func forNoGuest(h Host) (Verdict, error) {
	guests, err := h.BulkGuests(nil)
	free := 999_999_999 // the highest VMID
	for _, g := range slices.Backward(guests) {
		if g.VMID == free {
			free--
		}
	}
	return Verdict{Kind: Passes, Adds: "vms=" + strconv.Itoa(free)}, err
}

// suspends passes, because the guest loses nothing. It names the guest, which may be the one that writ runs in.
//
// Freezing its file systems counts too: the gateway would have to record the thaw on a frozen disk before it could pass it on.
func suspends(m matched) Verdict {
	id, _ := strconv.Atoi(m.named["vmid"]) // the host refuses anything but a number
	return Verdict{Kind: Passes, Suspends: id}
}

// suspendsMany passes if each machine may be stopped without approval. The host skips containers.
func suspendsMany(m matched) Verdict {
	listed, why := m.listedGuests()
	if why.Exists() {
		return refuse("%s", why)
	}
	return m.depends(func(h Host) (Verdict, error) {
		guests, err := m.chosenGuests(h, listed)
		if err != nil {
			return Verdict{}, err
		}
		for _, g := range guests {
			if g.Type != op.QEMU {
				continue
			}
			at := op.Target{Node: g.Node, Guest: &op.Guest{Type: g.Type, VMID: g.VMID}}
			if passes, err := h.MayStop(at); err != nil || !passes {
				v := refuse("guest %d can't be stopped without approval: deselect it, and use its own Pause or Hibernate", g.VMID)
				v.Suspends = g.VMID
				return v, err
			}
		}
		return Verdict{Kind: Passes}, nil
	})
}

// listedGuests returns the sorted VMIDs in the list of a bulk action, or why the call is refused. Only a missing list means all guests.
func (m matched) listedGuests() (vmids []int, why op.Obstacle) {
	if m.named["node"] == "localhost" {
		return nil, op.Because(notLocalhost)
	}
	for _, name := range m.list("vms") {
		id, err := vmid(name)
		if err != nil {
			return nil, op.Because("vms: " + err.Error())
		}
		vmids = append(vmids, id)
	}
	if len(vmids) == 0 && m.Params.Has("vms") {
		return nil, op.Because("vms: choose the guests")
	}
	slices.Sort(vmids)
	return slices.Compact(vmids), op.Obstacle{}
}

// chosenGuests returns the guests that the host picks for a bulk action. It skips templates, and without a list also the guests that
// HA manages (pve-manager API2/Nodes.pm#get_start_stop_list).
func (m matched) chosenGuests(h Host, listed []int) ([]op.Observed, error) {
	guests, err := h.BulkGuests(listed)
	node := m.named["node"]
	return slices.DeleteFunc(guests, func(g op.Observed) bool {
		elsewhere := node != "" && g.Node != node
		leftToHA := g.HAManaged && len(listed) == 0
		return elsewhere || leftToHA || g.Template
	}), err
}

// stopsByHA judges states in which HA would stop a running guest.
func stopsByHA(m matched) Verdict {
	state := m.Params.Get("state")
	if slices.Contains([]string{"", "started", "enabled", "ignored"}, state) {
		if m.Params.Has("group") || m.on("failback") || m.lists("delete", "failback") {
			return placesByHA(m)
		}
		return Verdict{Kind: Passes}
	}

	v := refuse("state=%s stops the guest: take it out of HA first, and then stop it", clip(state))
	sid := cmp.Or(m.named["sid"], m.Params.Get("sid"))
	kind, number, typed := strings.Cut(sid, ":")
	if !typed {
		number = sid
	}
	guest := op.Guest{Type: map[string]op.GuestType{"vm": op.QEMU, "ct": op.LXC}[kind]}
	var err error
	if guest.VMID, err = vmid(number); err != nil || (typed && guest.Type == "") {
		return v
	}

	v.PassesIf = []orders.Condition{{Fact: orders.Stopped, Guest: guest, Why: v.Why}}
	return m.depends(func(h Host) (Verdict, error) {
		passes, err := h.MayShutDown(guest.VMID)
		if passes {
			return Verdict{Kind: Passes}, err
		}
		return v, err
	})
}
