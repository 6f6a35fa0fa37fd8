package executor

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// protectTries is how often to try while the guest's configuration changes.
const protectTries = 3

// protect returns true if the guest is the announced one and every unfinished destroy of it will fail.
func (f *fencing) protect(ctx context.Context) bool {
	for range protectTries {
		config, ok := f.identify(ctx)
		if !ok {
			return false
		}

		now := config.Seen
		_, planned := f.recorded.Planned()
		if now.Protection && planned && now.Lock != "" {
			f.addReason("the guest is locked (%s), so writ can't tell yet who protected it", now.Lock)
			return false
		}
		if now.Protection {
			// The write that set the protection took the same lock as a destroy.
			// So every earlier destroy has ended or will fail, see fencing.
			return f.isProtected(ctx, &config)
		}

		if f.recordsWrite && (!planned || f.recorded.Before != now.Digest) {
			f.protection = planFor(&config)
			return false
		}

		err := f.setProtection(ctx, now)
		refused := inventory.IsConfigConflict(err) || inventory.IsNoGuest(err, now.Node, f.attempt.Guest) // it has changed since the read
		f.written = !refused && !errors.Is(err, errPending)
		if err == nil {
			f.addReason("protection was set on the guest (protection=1, digest %s before)", now.Digest)
		}
		if err == nil || refused {
			continue
		}

		// The write may have taken effect despite the error, so read again.
		if again, ok := f.identify(ctx); ok && again.Seen.Protection {
			return f.isProtected(ctx, &again)
		}
		if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
			f.addReason("the guest could not be protected: %v: give VM.Config.Options on /vms/%d", err, f.attempt.Guest.VMID)
		} else {
			f.addReason("the guest could not be protected: %v", err)
		}
		return false
	}

	f.addReason("the guest could not be protected: its configuration keeps changing")
	return false
}

// isProtected reports whether the protection in a configuration is in force. It records the protection, and attributes it to the
// recorded write if nothing else in the configuration has changed since that write was planned. A protection that a person set
// instead looks the same, so it counts as the person's unless the write may have been sent.
func (f *fencing) isProtected(ctx context.Context, config *inventory.GuestConfig) bool {
	if !f.inForce(ctx, config.Seen.Node) {
		return false
	}
	f.digest = config.Seen.Digest
	f.addReason("the guest is protected (protection=1); that blocks a late call")
	if rest, planned := f.recorded.Planned(); planned && f.written && sameWithoutProtection(config, rest) {
		f.protection = &op.Protection{Before: f.recorded.Before, After: f.digest, Line: f.recorded.Line}
	}
	return true
}

// inForce rules out that a machine's protection is only pending. The host stores each change as pending before it applies
// it, so a write can fail in between (qemu-server API2/Qemu.pm#update_vm_api). An ordinary read then shows the protection,
// but a destroy ignores it.
func (f *fencing) inForce(ctx context.Context, node string) bool {
	g := f.attempt.Guest
	if g.Type != op.QEMU {
		return true
	}
	current, err := f.host.ReadConfigOf(ctx, node, g, "?current=1", f.host.ListOnce())
	switch {
	case err != nil:
		f.addReason("the guest's protection could not be checked: %v", err)
	case !current.Seen.Protection:
		f.addReason("the guest's protection is only pending, so it doesn't stop a destroy. "+
			"To apply it: qm set %d --protection 1 (on node %s)", g.VMID, node)
	}
	return err == nil && current.Seen.Protection
}

// onlyProtected reports whether a configuration differs from the announced one only by the fence's protection. A
// container without a network has no other identity.
func (f *fencing) onlyProtected(config *inventory.GuestConfig) bool {
	if f.recorded == nil || f.recorded.Before != f.attempt.Seen.Digest {
		return false
	}
	rest, planned := f.recorded.Planned()
	return (planned && sameWithoutProtection(config, rest)) || f.recorded.After == config.Seen.Digest
}

// stayedInBin reports whether a guest without an identity is the one that openBin has unprotected: no task has made another
// one since. A container has no identity if it has no network, and no room for writ's line.
func (f *fencing) stayedInBin(ctx context.Context, now op.Observed) bool {
	before := f.attempt.Seen
	looksSame := now.Node == before.Node && now.Name == before.Name && slices.Equal(now.Volumes, before.Volumes)
	if !before.Protection || !looksSame {
		return false
	}
	task, moved, err := f.host.StartedOn(ctx, now.Node, now.VMID, f.attempt.Announced.At)
	return err == nil && task == "" && !moved
}

// protectionLine is the configuration key that a fence changes.
const protectionLine = "protection"

func planFor(config *inventory.GuestConfig) *op.Protection {
	line := ""
	if _, there := config.Raw[protectionLine]; there {
		line = "0"
	}
	return op.PlanProtection(config.Seen.Digest, digestWithoutProtection(config), line)
}

// sameWithoutProtection reports whether a configuration still has an earlier digestWithoutProtection. The fence's own write may
// have given the guest its uid.
func sameWithoutProtection(config *inventory.GuestConfig, digest string) bool {
	return digest == digestWithoutProtection(config) || digest == digestWithoutProtection(config.BeforeUID())
}

// digestWithoutProtection returns a digest of a configuration without its protection.
func digestWithoutProtection(config *inventory.GuestConfig) string {
	h := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(config.Raw)) {
		if key != protectionLine && key != "digest" {
			fmt.Fprintf(h, "%q %q\n", key, config.Raw[key])
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// identify finds the guest through a quorate node, and reports whether it is the announced one.
func (f *fencing) identify(ctx context.Context) (inventory.GuestConfig, bool) {
	where, err := f.host.LocateFor(ctx, f.attempt.Seen.Node, f.attempt.Guest)
	switch {
	case err != nil:
		f.addReason("the guest could not be read, so it was not protected: %v", err)
		return inventory.GuestConfig{}, false
	case !where.Found:
		f.gone = true
		f.addReason("there is no guest to protect: a call already past the check of its token "+
			"could hit the next guest with VMID %d", f.attempt.Guest.VMID)
		return inventory.GuestConfig{}, false
	}

	now := where.Config.Seen
	state, err := f.host.Identify(ctx, f.host.At(now.Node))
	switch {
	case err != nil:
		f.addReason("writ can't check whether node %s has a quorum, so the guest was not protected: %v", now.Node, err)
		return inventory.GuestConfig{}, false
	case !state.Quorate || !state.Online[now.Node]:
		f.addReason("node %s has no quorum: nothing can be written there and nothing is proven; "+
			"try again when it is back", now.Node)
		return inventory.GuestConfig{}, false
	case now.Lock == "destroyed":
		f.addReason("a destroy of the guest ended half-way (lock: destroyed), it can't be protected; "+
			"only root on node %s can remove what is left", now.Node)
		return inventory.GuestConfig{}, false
	}

	evidence := op.CompareGuests(f.attempt.Seen.Identity(), now.Identity()).Evidence()
	verdict := evidence.Verdict(false)
	nothingDiffers := verdict == op.Undecided && len(evidence.Unequal) == 0
	switch {
	case verdict == op.SameGuest, nothingDiffers && f.isUntouched(ctx, &where.Config):
		return where.Config, true
	case verdict == op.OtherGuest:
		f.gone = true
		f.addReason("VMID %d is another guest by now, which is not writ's to protect: %s", f.attempt.Guest.VMID, evidence.String())
	default:
		f.addReason("writ can't tell whether the guest is the announced one, so it was not protected: %s", evidence.String())
	}
	return inventory.GuestConfig{}, false
}

// isUntouched reports whether only writ has changed a guest since the announcement. That identifies a guest that has
// no identity of its own.
func (f *fencing) isUntouched(ctx context.Context, config *inventory.GuestConfig) bool {
	now := config.Seen
	return now.Digest == f.attempt.Seen.Digest || f.onlyProtected(config) || f.stayedInBin(ctx, now)
}

// setProtection makes the host refuse to destroy the guest, if the configuration hasn't changed since it was read. The
// guest's own node does it.
func (f *fencing) setProtection(ctx context.Context, now op.Observed) error {
	query := url.Values{"digest": {now.Digest}, "protection": {"1"}}
	return f.host.Configure(ctx, api.Mutation{
		Kind: api.Protect, Scope: api.Scope{Node: now.Node, Guest: f.attempt.Guest},
		Request: op.Request{
			Method: http.MethodPut, Path: api.GuestPath(now.Node, f.attempt.Guest) + "/config", Query: query.Encode(),
		},
	})
}
