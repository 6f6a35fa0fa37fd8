package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A hostGuest is a guest as the host has it now.
type hostGuest struct {
	inventory.Placement

	config inventory.GuestConfig
	unread error
}

func guestRef(g op.Guest) string { return fmt.Sprintf("%s/%d", g.Type, g.VMID) }

// takenBackForm finds the VMID in the host's entry for a keep, or for a replaced request.
var takenBackForm = regexp.MustCompile(`!k-guest-(\d+)-`)

// compare finds out what the host knows and the ledger doesn't, and which requests the restore voids. It returns the host's guests.
func (r *restoration) compare(ctx context.Context, store *ledger.Ledger, host *proxmox.Host) ([]hostGuest, error) {
	was, err := leader.ReadProvenance(ctx, store)
	if err != nil {
		return nil, err
	}
	if r.result.Attempts, err = ledger.LostAttempts(ctx, store, was, host); err != nil {
		return nil, err
	}
	for _, attempt := range r.result.Attempts {
		if m := takenBackForm.FindStringSubmatch(attempt); m != nil {
			r.warn("people have kept guest %s, or replaced or ended its request, after the backup. "+
				"Proxmox VE only remembers the newest such decision", m[1])
		}
	}
	if err := r.listOpenRequests(ctx, store); err != nil {
		return nil, err
	}
	all, err := host.AllGuests(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b inventory.Placement) int { return cmp.Compare(a.Guest.VMID, b.Guest.VMID) })
	guests := make([]hostGuest, len(all))
	for i, p := range all {
		g := hostGuest{Placement: p}
		g.config, g.unread = host.ReadConfig(ctx, p.Node, p.Guest)
		recorded, err := bin.Load(ctx, store, bin.GuestStream(p.Guest.VMID))
		if err != nil {
			g.unread = err
		}
		r.compareGuest(g, recorded)
		guests[i] = g
	}
	return guests, ctx.Err()
}

func (r *restoration) compareGuest(g hostGuest, recorded bin.Guest) {
	seen := g.config.Seen
	listed := restoredGuest{Guest: guestRef(g.Guest), Node: g.Node, Name: seen.Name}
	marked := seen.InBin != ""
	knownMarks := marked && recorded.InBin() && strings.HasPrefix(string(recorded.Order.SetAside), seen.InBin)
	switch {
	case g.unread != nil:
		listed.Problem = g.unread.Error()
		r.result.Unread = append(r.result.Unread, listed)
	case marked && !knownMarks:
		r.result.UnknownMarks = append(r.result.UnknownMarks, listed)
	case recorded.Removed() && !seen.Protection:
		r.result.KeptSince = append(r.result.KeptSince, listed)
	case recorded.State.Active() && recorded.State != bin.StateLeaving:
		r.result.Stranded = append(r.result.Stranded, listed)
	}
}

// listOpenRequests lists the requests that the service closes at its start, because they are for the old audience.
func (r *restoration) listOpenRequests(ctx context.Context, store *ledger.Ledger) error {
	open := make(map[op.Nonce]bool)
	for e, err := range store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{request.StreamPrefix}}) {
		if err != nil {
			return err
		}
		n, isRequest := request.NonceOfStream(string(e.Stream))
		if isRequest && (e.Type == request.TypeMade || e.Type == request.TypeApproved) {
			open[n] = true
		} else {
			delete(open, n)
		}
	}
	for _, n := range slices.Sorted(maps.Keys(open)) {
		h, err := request.Load(ctx, store, n)
		if err != nil {
			r.warn("request %s can't be read, and can't run either: %v", n.Short(), err)
			continue
		}
		if r.Now().Before(h.Order.ExpiresAt) {
			r.result.Closed = append(r.result.Closed, closedRequest{
				ID: n.Short(), Class: h.Order.Class, Target: h.Order.Target.String(), RequestedBy: h.Made.RequestedBy,
			})
		}
	}
	return nil
}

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
	devices, _ := net.Interfaces() // without them, people are asked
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
