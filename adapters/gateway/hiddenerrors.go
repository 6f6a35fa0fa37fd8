package gateway

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// A tool believes that a guest which it has put into the recycle bin is gone. But the guest still holds its number, its place in a
// pool, and its disks. If an error names such a guest, the tool's user can't find it, so the gateway says where it is.

// guestInText matches a VMID in an error, such as "VM 100", "qemu/100" or "vm-100-disk-0".
var guestInText = regexp.MustCompile(`(?i)\b(?:vm|ct|guest|container|qemu|lxc|subvol|base|basevol)[ /:-]'?([0-9]{3,9})\b`)

// hiddenGuestHint returns what to append to an error that names a guest which is hidden from the caller; "" for other errors.
func (g *Gateway) hiddenGuestHint(r *http.Request, text string) string {
	named := guestInText.FindAllStringSubmatch(text, -1)
	if len(named) == 0 || fromBrowser(r) || strings.Contains(text, "recycle bin") {
		return ""
	}
	all := g.recycled(r.Context())
	if len(all) == 0 {
		return ""
	}
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil {
		return ""
	}
	hidden := removedBy(all, who)
	for _, match := range named {
		if vmid, _ := strconv.Atoi(match[1]); hidden[vmid] {
			return fmt.Sprintf("; guest %d was removed, but still waits in the recycle bin (writ bin ls): "+
				"keep it (writ keep %[1]d), try again once it is destroyed, or request that now (writ bin destroy %[1]d)", vmid)
		}
	}
	return ""
}

// explained returns one of writ's own errors with that hint.
func (g *Gateway) explained(r *http.Request, text string) string {
	return text + g.hiddenGuestHint(r, text)
}

// passExplained forwards a request, and adds that hint to the host's error.
func (g *Gateway) passExplained(w http.ResponseWriter, r *http.Request, read func(HostAnswer)) (status int) {
	return g.cfg.Relay.passWithHint(w, r, read, func(text string) string { return g.hiddenGuestHint(r, text) })
}
