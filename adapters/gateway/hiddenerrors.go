package gateway

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// A tool believes that a guest which it has put into the recycle bin is gone. But the guest still holds its number, its place in a
// pool, and its disks. If an error names such a guest, the tool's user can't find it, so the gateway says where it is.

// guestInText matches a VMID in an error, such as "VM 100", "qemu/100" or "vm-100-disk-0".
var guestInText = regexp.MustCompile(`(?i)\b(?:vm|ct|guest|container|qemu|lxc|subvol|base|basevol)[ /:-]'?([0-9]{3,9})\b`)

// heldWithoutName matches the calls that a hidden guest can make fail, although their errors name no guest. A subnet can't be deleted
// while a guest has an address there (pve-network Ipams/PVEPlugin.pm#del_subnet), and HA checks a rule against all others.
var heldWithoutName = regexp.MustCompile(`^(DELETE /cluster/sdn/vnets/[^/]+/subnets/.+|(POST|PUT) /cluster/ha/rules(/.+)?)$`)

// hiddenFrom returns the guests that the sender of a request can't see.
func (g *Gateway) hiddenFrom(r *http.Request) map[int]bool {
	all := g.recycled(r.Context())
	if len(all) == 0 || fromBrowser(r) {
		return nil
	}

	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil {
		return nil
	}
	return removedBy(all, who)
}

// guestsNamedIn returns the VMIDs in an error.
func guestsNamedIn(text string) (vmids []int) {
	for _, match := range guestInText.FindAllStringSubmatch(text, -1) {
		vmid, _ := strconv.Atoi(match[1])
		vmids = append(vmids, vmid)
	}
	return vmids
}

// hiddenGuestHint returns what to append to an error that names a guest which is hidden from the caller; "" for other errors.
func (g *Gateway) hiddenGuestHint(r *http.Request, text string) string {
	named := guestsNamedIn(text)
	if len(named) == 0 || strings.Contains(text, "recycle bin") {
		return ""
	}

	hidden := g.hiddenFrom(r)
	for _, vmid := range named {
		if hidden[vmid] {
			return fmt.Sprintf("; guest %d was removed, but still waits in the recycle bin (writ bin ls): "+
				"keep it (writ keep %[1]d), try again once it is destroyed, or request that now (writ bin destroy %[1]d)", vmid)
		}
	}
	return ""
}

// poolHint returns what to append to the error for the deletion of a pool that has a guest in the recycle bin. People at the page need
// it too: they see that guest, and would just take it out. A keep is no remedy, because it doesn't empty the pool.
func (g *Gateway) poolHint(r *http.Request, text string) string {
	all := g.recycled(r.Context())
	for _, vmid := range guestsNamedIn(text) {
		if x := all[vmid]; x != nil && x.Removed() {
			return fmt.Sprintf("; guest %d was removed, but still waits in the recycle bin (writ bin ls): "+
				"try again once it is destroyed, or request that now (writ bin destroy %[1]d). "+
				"If you take waiting guests out of the pool, writ won't destroy those that a role or standing order only covers by this pool", vmid)
		}
	}
	return ""
}

// hintFor returns what to append to the host's error for a call; "" if the recycle bin can't be its cause.
func (g *Gateway) hintFor(r *http.Request, c call.Call, text string) string {
	if c.Method == http.MethodDelete && isPoolPath(c.Path) {
		return g.poolHint(r, text)
	}

	hint := g.hiddenGuestHint(r, text)
	if hint == "" && heldWithoutName.MatchString(c.Method+" "+c.Path) && len(g.hiddenFrom(r)) > 0 {
		return "; guests that you have removed still wait in the recycle bin with their addresses and HA rules, which may be the cause " +
			"(writ bin ls): try again once they are destroyed, or request that now (writ bin destroy)"
	}
	return hint
}

// explained returns one of writ's own errors with a hint about the hidden guest that it names.
func (g *Gateway) explained(r *http.Request, text string) string {
	return text + g.hiddenGuestHint(r, text)
}

// passExplained forwards a request, and adds a hint to the host's error.
func (g *Gateway) passExplained(w http.ResponseWriter, r *http.Request, c call.Call, read func(HostAnswer)) (status int) {
	return g.cfg.Relay.passWithHint(w, r, read, func(text string) string { return g.hintFor(r, c, text) })
}
