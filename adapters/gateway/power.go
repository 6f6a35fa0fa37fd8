package gateway

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// The policy can let stop, shutdown, reboot and reset pass without approval. They are then recorded like any other change.

// needsNoApproval reports whether a caller may stop or restart a guest without approval.
func (g *Gateway) needsNoApproval(ctx context.Context, r *http.Request, who Caller, in op.Intent) (bool, error) {
	by := orderCaller(r, who)
	by.Page = fromBrowser(r) // consoles have these buttons, too
	return g.cfg.Orders.Passes(ctx, by, in)
}

// passPower forwards a call that needs no approval instead of ordering it. It reports whether it has answered.
func (g *Gateway) passPower(w http.ResponseWriter, r *http.Request, c call.Call, who Caller, in op.Intent) bool {
	passes, err := g.needsNoApproval(r.Context(), r, who, in)
	if err != nil {
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
	} else if passes {
		g.pass(w, r, c, nil)
	}
	return passes || err != nil
}

// passSome forwards a call for many guests with only some of them, and returns the host's answer.
func (g *Gateway) passSome(w http.ResponseWriter, r *http.Request, c call.Call, vmids []int) (a HostAnswer) {
	c.Params["vms"] = nil
	for _, vmid := range vmids {
		c.Params["vms"] = append(c.Params["vms"], strconv.Itoa(vmid))
	}
	setForm(r, c)
	g.pass(w, r, c, func(got HostAnswer) { a = got })
	return a
}

// setForm replaces the query and body of a request by the call's parameters.
func setForm(r *http.Request, c call.Call) {
	form := url.Values(c.Params).Encode()
	r.URL.RawQuery = ""
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(form)), int64(len(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
}
