package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// Without a uid, a guest whose identifying values are all new looks like its successor, and its wait no longer holds it. That
// takes another hostname for a container, and another UUID for a machine (op.GuestComparison.ProvenOther). So these two stay.

// refuseNewIdentity refuses a change that could make a waiting guest look like another one. It reports whether it has answered.
func (g *Gateway) refuseNewIdentity(w http.ResponseWriter, r *http.Request, c call.Call, guest op.Guest) bool {
	param := "smbios1"
	if guest.Type == op.LXC {
		param = "hostname"
	}
	deleted := slices.Contains(deletedBy(c), param)
	if !deleted && !c.Params.Has(param) {
		return false
	}
	waiting, err := g.cfg.Orders.Waiting(r.Context(), guest.VMID)
	if err != nil {
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
		return true
	}
	if waiting == nil || waiting.Order.Identity.UID != "" {
		return false
	}
	differs := func(value string) bool { return !statesIdentity(value, waiting.Order.Identity) }
	if !deleted && !slices.ContainsFunc(c.Params[param], differs) {
		return false
	}
	why := fmt.Sprintf("%s: %s, and writ recognises it by this value: keep it first (writ keep %d)",
		param, waiting.WaitText(), guest.VMID)
	g.refuse(w, r, c, call.Verdict{Why: why})
	return true
}

// statesIdentity reports whether a value of hostname or smbios1 has a guest's name or UUID.
func statesIdentity(value string, id bin.Identity) bool {
	if id.Type == op.LXC {
		return value == id.Name
	}
	uuid := ""
	for option := range strings.SplitSeq(value, ",") {
		if stated, ok := strings.CutPrefix(option, "uuid="); ok {
			uuid = stated
		}
	}
	return strings.EqualFold(uuid, id.SMBIOSUUID)
}
