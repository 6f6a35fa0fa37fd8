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
	param := identityParam(guest)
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

// carryKeep makes a keep cover the identity that a call gives its guest. It answers the call and returns false if it can't.
func (g *Gateway) carryKeep(w http.ResponseWriter, r *http.Request, c call.Call, at op.Target) bool {
	param := identityParam(*at.Guest)
	values := slices.Clone(c.Params[param])
	if slices.Contains(deletedBy(c), param) {
		values = append(values, "")
	}
	// Record the present identity first. The keep may have an older hostname or UUID, and only match the guest by other values that
	// this call changes.
	err := g.cfg.CarryKeep(r.Context(), at, func(id bin.Identity) bin.Identity { return id })
	for _, value := range values {
		if err == nil && len(value) <= maxIdentityValue {
			err = g.cfg.CarryKeep(r.Context(), at, func(id bin.Identity) bin.Identity { return withValue(id, value) })
		}
	}
	if err != nil {
		replyNotDone(w, c, "writ can't make sure that a keep still covers this guest", err)
	}
	return err == nil
}

// maxIdentityValue is longer than any hostname or smbios1 that the host accepts.
const maxIdentityValue = 4096

func identityParam(guest op.Guest) string {
	if guest.Type == op.LXC {
		return "hostname"
	}
	return "smbios1"
}

// withValue returns an identity after hostname or smbios1 was set to a value.
func withValue(id bin.Identity, value string) bin.Identity {
	if id.Type == op.LXC {
		id.Name = strings.TrimSpace(value)
		return id
	}
	id.SMBIOSUUID = ""
	for option := range strings.SplitSeq(value, ",") {
		if stated, ok := strings.CutPrefix(option, "uuid="); ok {
			id.SMBIOSUUID = strings.ToLower(strings.TrimSpace(stated))
		}
	}
	return id
}

// statesIdentity reports whether a value of hostname or smbios1 has a guest's name or UUID.
func statesIdentity(value string, id bin.Identity) bool {
	next := withValue(id, value)
	return next.Name == id.Name && strings.EqualFold(next.SMBIOSUUID, id.SMBIOSUUID)
}
