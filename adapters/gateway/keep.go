package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// People keep a guest in the recycle bin by starting it, or by removing its protection. At the host's own address, writ notices
// that later. The gateway keeps the guest at once. It asks for the privilege that the host would demand for the same click.

// keep keeps a guest in the recycle bin if a call says so. It reports whether it has answered.
func (g *Gateway) keep(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	at, one := guestIn(c)
	starts := c.Method == http.MethodPost && strings.HasSuffix(c.Path, "/status/start")
	keeps := starts || unprotects(c)
	if !one || !keeps {
		return false
	}

	x := g.recycledGuest(r.Context(), at.Guest.VMID)
	if x == nil || x.MarkedAt.IsZero() || *x.Order.Target.Guest != *at.Guest {
		return false
	}

	if starts {
		// Whatever goes wrong here, the host gets the call: people may need the guest urgently, and a start keeps it, too.
		if who, err := g.mayKeep(r, at, "VM.PowerMgmt"); err == nil && isPerson(r, who) {
			_, _ = g.keepFor(r.Context(), who, at, "clicked Start")
		}
		return false
	}

	who, err := g.mayKeep(r, at, "VM.Config.Options")
	if err != nil {
		refuseCaller(w, c, err)
		return true
	}
	// Tools send protection=0 with other changes, and don't mean to keep anything.
	if !isPerson(r, who) || !onlyUnprotects(c) {
		g.refuse(w, r, c, call.Verdict{
			Why: fmt.Sprintf("protection: %s is in the recycle bin: keep it first (writ keep %d)", x.Name(), at.Guest.VMID),
		})
		return true
	}

	// The keep removes the protection, unless that is a fence. So the host doesn't get this call.
	protected, err := g.keepFor(r.Context(), who, at, "unticked Protection")
	switch _, final := errors.AsType[*orders.RefusedError](err); {
	case final:
		g.refuse(w, r, c, call.Verdict{Why: err.Error()})
	case err != nil:
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
	case protected != "":
		why := x.Name() + " was kept, and won't be destroyed. But it is still protected: " + protected
		ReplyError(w, c.Format, http.StatusBadRequest, why, nil)
	default:
		ReplyData(w, c.Format, nil)
	}
	return true
}

// isPerson reports whether a person sent a request. A token is always a program's.
func isPerson(r *http.Request, who Caller) bool {
	return fromBrowser(r) && !strings.Contains(who.AuthID, "!")
}

// mayKeep returns the caller if it has a privilege on a guest.
func (g *Gateway) mayKeep(r *http.Request, at op.Target, privilege string) (Caller, error) {
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err == nil {
		err = g.cfg.Callers.MayOnGuest(r.Context(), r, at.Guest.VMID, privilege)
	}
	return who, err
}

func (g *Gateway) keepFor(ctx context.Context, who Caller, at op.Target, did string) (protected string, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), orderTime) // the page may give up first
	defer cancel()
	if protected, err = g.cfg.Orders.Keep(ctx, who.Client, *at.Guest, did); err != nil {
		g.cfg.Log.Warn("a guest in the recycle bin wasn't kept", "client", who.Client, "vmid", at.Guest.VMID, "err", err)
	}
	return protected, err
}

// unprotects reports whether a call removes a guest's protection.
func unprotects(c call.Call) bool {
	at, _ := changedBy(c)
	return at.Guest != nil && c.Unprotects()
}

// onlyUnprotects reports whether such a call changes nothing else.
func onlyUnprotects(c call.Call) bool {
	for name := range c.Params {
		isAllowed := slices.Contains([]string{"protection", "digest", "background_delay"}, name)
		deletesProtection := name == "delete" && c.Params.Get(name) == "protection"
		if !isAllowed && !deletesProtection {
			return false
		}
	}
	return true
}

// binHint returns the text for the notes of a guest in the recycle bin; "" for other guests.
func binHint(x *bin.Guest) string {
	if !tagged(x) {
		return ""
	}
	return "in the recycle bin: " + orders.HowToKeep
}
