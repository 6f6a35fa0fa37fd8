package backup

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/op"
)

// A hostGuest is a guest as the host has it now.
type hostGuest struct {
	op.Guest

	config inventory.GuestConfig
}

func guestRef(g op.Guest) string { return fmt.Sprintf("%s/%d", g.Type, g.VMID) }

// hasDevice reports whether a guest has the MAC address of one of these devices.
func (g hostGuest) hasDevice(devices []net.Interface) bool {
	var cards string
	for key, value := range g.config.Raw {
		if strings.HasPrefix(key, "net") {
			cards += strings.ToLower(string(value)) + "\n"
		}
	}
	return slices.ContainsFunc(devices, func(d net.Interface) bool {
		return len(d.HardwareAddr) == 6 && strings.Contains(cards, "="+d.HardwareAddr.String())
	})
}

func (r *restoration) selfBefore() []string {
	var all []string
	for _, g := range r.conf.Self.Guests {
		all = append(all, guestRef(op.Guest(g)))
	}
	return all
}

// chooseSelf returns the guests in which the service runs now.
func (r *restoration) chooseSelf(ctx context.Context, guests []hostGuest) ([]string, error) {
	if r.f.within != "" {
		return r.askSelf(ctx, guests)
	}
	if thisnode.IsNode() {
		return nil, nil
	}

	devices, _ := net.Interfaces() // if the devices can't be listed, the user is asked
	var found []string
	for _, g := range guests {
		if g.hasDevice(devices) {
			found = append(found, guestRef(g.Guest))
		}
	}

	switch before := r.selfBefore(); {
	case len(found) > 0:
		return found, nil
	case r.CanAsk() && !r.f.yes: // a container or a nested machine doesn't have its guest's address
		return r.askSelf(ctx, guests)
	case len(before) > 0:
		r.warn("this machine was not found among the guests, so self.guests still has %s. If writ runs in another guest now, "+
			"name that one in %s, and restart the service", yamledit.List(before), r.f.config)
		return before, nil
	}
	return nil, nil
}

// askSelf returns the guest of --within, or asks for it.
func (r *restoration) askSelf(ctx context.Context, guests []hostGuest) ([]string, error) {
	const question = "If writ now runs in a guest on this cluster, which one (such as qemu/100)"
	named, err := r.Answer(ctx, "within", r.f.within, question, "none", func(typed string) (string, error) {
		id, err := config.ParseWithin(typed)
		exists := slices.ContainsFunc(guests, func(g hostGuest) bool { return guestRef(g.Guest) == id })
		if err == nil && id != "" && !exists {
			err = fmt.Errorf("the cluster has no guest %s", id)
		}
		return id, err
	})
	return strings.Fields(named), err
}

func (r *restoration) setSelf(d *yamledit.Draft, guests []string) {
	r.result.Self = guests
	if before := r.selfBefore(); !slices.Equal(before, guests) {
		r.Say("self.guests was %s, and is %s now.", yamledit.List(before), yamledit.List(guests))
		d.Set(yamledit.List(guests), "self", "guests")
	}
}
