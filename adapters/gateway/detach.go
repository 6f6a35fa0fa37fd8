package gateway

import (
	"net/http"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin/keeper"
)

// detachFromBin forwards a call that only detaches other VMIDs' volumes from a guest in the recycle bin, whose protection would
// trap them. The call keeps its caller's credential. It reports whether it has answered.
func (g *Gateway) detachFromBin(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	at, one := guestIn(c)
	drives := c.DetachedDrives()
	if !one || len(drives) == 0 || g.recycledGuest(r.Context(), at.Guest.VMID) == nil {
		return false
	}

	who, err := g.mayKeep(r, at, "VM.Config.Disk")
	if err != nil {
		refuseCaller(w, c, err)
		return true
	}

	sent, err := g.cfg.Detach(r.Context(), keeper.Detach{
		Target: at, Drives: drives, Digest: c.Params.Get("digest"), By: who.Client,
		Send: func(digest string, answered func(inTask bool)) {
			if c.Params.Has("digest") { // the caller has read the guest with its protection
				setParam(r, c, "digest="+digest)
			}
			g.pass(w, r, c, func(a HostAnswer) { answered(taskOf(a) != "") })
		},
	})
	if err != nil {
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
	}
	return sent || err != nil
}
