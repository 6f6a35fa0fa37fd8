package gateway

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// An Engine knows which guests ops act on.
type Engine interface {
	WhileIdle(ctx context.Context, in op.Intent, do func()) error
}

// passIf forwards a call if its conditions are met. Otherwise it follows the verdict.
func (g *Gateway) passIf(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}

	about := v.PassesIf[0] // all are about the same guest
	if about.Fact == orders.RemovedSeed && len(removedBy(g.recycled(r.Context()), who)) == 0 {
		g.order(w, r, c, v) // without reading every guest of the cluster first
		return
	}

	g.awaitNewGuest(r.Context(), about.Guest.VMID)
	l, why, err := g.cfg.Harmless.FindObstacle(r.Context(), who.Client, v.PassesIf)
	var later *orders.UnavailableError
	switch {
	case err == nil && !why.Exists():
	case v.Kind == call.Orders && (err == nil || !v.Intent.About().SubmittedByCaller):
		g.order(w, r, c, v)
		return
	case errors.Is(err, orders.ErrNoGuest):
		g.replyGuestMissing(w, r, c, op.Target{Node: about.Node, Guest: &about.Guest})
		return
	case errors.As(err, &later):
		ReplyError(w, c.Format, http.StatusInternalServerError, later.Why, nil)
		return
	case err != nil:
		replyNotDone(w, c, "the guest can't be read", err)
		return
	case c.Params.Has("digest") && l.Seen.Found && c.Params.Get("digest") != l.Seen.Digest:
		// The name of an unused disk may stand for another volume by now.
		ReplyError(w, c.Format, http.StatusInternalServerError, checksumMismatch, nil)
		return
	default:
		v.Why = g.whyUnmet(r, l, why.String())
		g.askOrRefuse(w, r, c, v, l.Seen)
		return
	}

	g.cfg.Log.Info("a call passes because its conditions are met", "client", who.Client, "method", c.Method, "path", c.Path)
	// The host refuses the call if the configuration has changed since it was read: people may have protected the guest,
	// or attached the disk.
	if l.Seen.Found && !addDigest(r, c, l.Seen.Digest) {
		ReplyError(w, c.Format, http.StatusInternalServerError, checksumMismatch, nil)
		return
	}

	switch {
	case !l.Removes():
		g.forwardWrite(w, r, c, v, nil)
		return
	case !l.Unprotects:
		g.forwardRemoval(w, r, c, v, l)
		return
	}

	guest := op.Guest{Type: l.Seen.Type, VMID: l.Seen.VMID}
	destroy := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: l.Seen.Node, Guest: &guest}}
	ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
	defer cancel()
	err = g.cfg.Engine.WhileIdle(ctx, destroy, func() { g.forwardRemoval(w, r, c, v, l) })
	if err != nil {
		replyNotDone(w, c, "the protection can't be removed now", err)
	}
}

// checksumMismatch is the host's error for a call whose digest is outdated.
const checksumMismatch = "checksum mismatch (file change by other user?)"

// forwardRemoval lets a client remove its own protection or disks. This is recorded before the request is sent. So even if the
// answer is lost, a later protection or disk of that name doesn't count as the client's.
func (g *Gateway) forwardRemoval(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict, l orders.Evidence) {
	if err := g.cfg.Harmless.GiveUp(r.Context(), l); err != nil {
		replyNotDone(w, c, "writ can't record what the client removes", err)
		return
	}
	g.forwardWrite(w, r, c, v, func(a HostAnswer) { //nolint:contextcheck // it is in the request
		// An error doesn't prove that nothing was removed: the host may have done so before it met the error, or
		// may still do so after a 596. People may protect the guest next.
		if !failed(a) || a.Status >= Unreachable || !g.cfg.Harmless.Unchanged(r.Context(), l) {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), g.recordTime())
		defer cancel()
		if err := g.cfg.Harmless.TakeBack(ctx, l); err != nil {
			g.cfg.Log.Warn("a client can't remove its own protection or disks later: they aren't on record",
				"client", l.Client, "vmid", l.Seen.VMID, "err", err)
		}
	})
}

func (g *Gateway) noteProtection(ctx context.Context, l orders.Evidence) {
	ctx, cancel := context.WithTimeout(ctx, g.recordTime())
	defer cancel()
	if err := g.cfg.Harmless.Protected(ctx, l); err != nil {
		g.cfg.Log.Warn("a client can't remove its protection of a guest later: it isn't on record",
			"client", l.Client, "vmid", l.Seen.VMID, "err", err)
	}
}

// thenRecordProtection returns a function that records that the client has protected a guest, if it may undo that,
// and then calls then.
func (g *Gateway) thenRecordProtection(r *http.Request, c call.Call, at op.Target, then func(HostAnswer)) func(HostAnswer) {
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil {
		return then // the host will refuse the call
	}
	g.awaitNewGuest(r.Context(), at.Guest.VMID)
	l := g.cfg.Harmless.Unprotected(r.Context(), who.Client, !strings.Contains(who.AuthID, "!"), at)
	if l == nil || !addDigest(r, c, l.Seen.Digest) {
		return then
	}
	return func(a HostAnswer) { //nolint:contextcheck // as above
		if !failed(a) && taskOf(a) == "" { // what a task will do isn't known yet
			g.noteProtection(r.Context(), *l)
		}
		if then != nil {
			then(a)
		}
	}
}

// failed reports whether the host refused a call. On /api2/extjs, errors have status 200.
func failed(a HostAnswer) bool {
	return a.Status >= http.StatusBadRequest || bytes.Contains(a.Body, []byte(`"success":0`))
}

// addDigest makes a change conditional on the configuration that was read. It returns false if the client has read
// another one.
func addDigest(r *http.Request, c call.Call, digest string) bool {
	added := "digest=" + url.QueryEscape(digest)
	switch {
	case c.Params.Has("digest"):
		return c.Params.Get("digest") == digest
	case !strings.Contains(r.URL.RawQuery, added):
		addQuery(r, added)
	}
	return true
}

// addQuery adds parameters to a call. The host merges those of query and body.
func addQuery(r *http.Request, more string) {
	if r.URL.RawQuery != "" {
		more = r.URL.RawQuery + "&" + more
	}
	r.URL.RawQuery = more
}

// setParam sets one parameter of a call, given as NAME=VALUE. The query overrides the body, but the host would make a list of two
// values in the query.
func setParam(r *http.Request, c call.Call, param string) {
	name, value, _ := strings.Cut(param, "=")
	c.Params[name] = []string{value} // for the record
	pairs := strings.FieldsFunc(r.URL.RawQuery, func(r rune) bool { return r == '&' || r == ';' })
	r.URL.RawQuery = strings.Join(slices.DeleteFunc(pairs, func(pair string) bool {
		key, _, _ := strings.Cut(pair, "=")
		key, _ = url.QueryUnescape(key)
		return key == name
	}), "&")
	addQuery(r, name+"="+url.QueryEscape(value))
}
