package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// callTime is how long a client lends its credential to a host-call. The host's page gives up after 30 s.
const callTime = 25 * time.Second

// needsUsualNode refuses a cluster-wide call. People sign the usual node as its target. With a fallback node as the target, the same
// call would get a second request, and each approval would run once.
const needsUsualNode = "this change of the whole cluster needs approval, so it only goes through the node of host.proxmox.url. " +
	"That node is unreachable or has no quorum: repeat the change when it is back, or see writ status"

// hostCall asks people to approve a call. Once they have, the same call runs its op, and gets the host's answer.
func (g *Gateway) hostCall(w http.ResponseWriter, r *http.Request, c call.Call, who Caller, in op.Intent) {
	if g.answerShell(w, r, c, who, in) || g.refuseMaxfiles(w, r, c) {
		return
	}
	if in.Target.Node == "" && g.cfg.Relay.usesFallback(r) {
		g.refuse(w, r, c, call.Verdict{Why: needsUsualNode})
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), callTime) // as for an order
	defer cancel()
	session, err := g.cfg.Callers.SessionOf(r)
	if err != nil {
		refuseCaller(w, c, err)
		return
	}

	lent := &lentCredential{g: g, session: session, params: in.Params, started: cancel}
	defer lent.end()
	old, digest, err := lent.Look(ctx)
	switch {
	case err != nil:
		refuseCaller(w, c, err)
		return
	case c.Params.Has("digest") && digest != "" && c.Params.Get("digest") != digest:
		ReplyError(w, c.Format, http.StatusInternalServerError, checksumMismatch, nil)
		return
	case in.Target.Volume != "" && old == unprotected:
		// There is nothing to change. If the call were forwarded, it could remove a protection that is being set right now.
		ReplyData(w, c.Format, nil)
		return
	}

	in.Params.Old, in.Params.Caller = old, who.AuthID
	n, err := g.cfg.Orders.SubmitCall(ctx, g.callerFor(r, who), in, lent)
	if err == nil {
		err = g.cfg.Orders.AwaitCall(ctx, n)
	}
	a := lent.end()

	waiting, waits := errors.AsType[*orders.WaitsError](err)
	if waits {
		n = waiting.Order
	}
	nameOrder(w, n)

	_, no := errors.AsType[*orders.RefusedError](err)
	switch {
	case a.FromAPI && a.Status == http.StatusOK:
		ReplyData(w, c.Format, a.Data)
	case a.FromAPI && a.Status <= http.StatusNotImplemented, a.Status == http.StatusUnauthorized:
		ReplyError(w, c.Format, a.Status, a.Text(), a.Errors)
	case err == nil && topicOf(in) == class.Shell:
		g.refuse(w, r, c, call.Verdict{Why: "another window has opened the approved shell: try again to ask for another one"})
	case err == nil:
		ReplyData(w, c.Format, nil) // a concurrent repetition has run it
	case waits:
		ReplyError(withoutRefusalHook(w), c.Format, http.StatusBadRequest, err.Error()+meanwhile(in), nil)
	case errors.Is(err, orders.ErrNoGuest):
		g.replyGuestMissing(w, r, c, in.Target)
	case no:
		g.refuse(w, r, c, call.Verdict{Why: err.Error() + g.missingTopicHint(ctx, in)})
	default:
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
	}
}

// meanwhile returns a sentence on what is amiss while a host-call waits; empty if nothing is.
func meanwhile(in op.Intent) string {
	c, err := in.Params.ParseCall()
	if err != nil || !c.Old.Has(op.OldMeanwhile) {
		return ""
	}
	return ". Until then, " + c.Old.Get(op.OldMeanwhile)
}

// A lentCredential is the host.Caller of one repeated call.
type lentCredential struct {
	g       *Gateway
	params  op.Params // as the verdict has them
	started func()    // is called once the host has answered with a task

	mu      sync.Mutex // is held during each request, so none is under way after end
	session Session
	ended   bool
	answer  SessionResponse // to the call; zero if there is none
}

var errCallerLeft = errors.New("its caller isn't waiting any more")

// end takes the credential back, and returns the host's answer to the call.
func (l *lentCredential) end() SessionResponse {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session, l.ended = Session{}, true
	return l.answer
}

// Look implements host.Caller.
func (l *lentCredential) Look(ctx context.Context) (old, digest string, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return "", "", errCallerLeft
	}
	c, err := l.params.ParseCall()
	if err != nil {
		return "", "", err
	}
	digest, err = readOld(ctx, changeReader{l.g, l.session}, c)
	return c.Old.Encode(), digest, err
}

// Send implements host.Caller.
func (l *lentCredential) Send(ctx context.Context, r op.Request) (upid string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return "", host.Unreached(errCallerLeft)
	}
	l.answer, err = l.session.Do(ctx, r)
	if errors.Is(err, errNotSent) {
		return "", host.Unreached(err)
	}
	if err != nil {
		return "", err
	}
	if err := errorIn(r, l.answer); err != nil {
		return "", err
	}
	if json.Unmarshal(l.answer.Data, &upid) != nil || !strings.HasPrefix(upid, "UPID:") {
		return "", nil // other data means that the call has no task
	}
	l.started()
	return upid, nil
}

// errorIn returns what an answer to a host-call proves, or nil for a success.
//
// The host checks rights and parameters before it changes anything, except that it can reject a guest's options after it has
// written others. An answer that isn't the API's may be a proxy's, while the host goes on.
func errorIn(r op.Request, a SessionResponse) error {
	text := fmt.Sprintf("%d %s", a.Status, a.Text())
	for _, name := range slices.Sorted(maps.Keys(a.Errors)) {
		text += fmt.Sprintf("; %s: %s", name, strings.TrimSpace(a.Errors[name]))
	}
	err := errors.New(text)
	isDenied := a.Status == http.StatusUnauthorized || (a.FromAPI && a.Status == http.StatusForbidden)
	hasBadParams := a.FromAPI && a.Status == http.StatusBadRequest && len(a.Errors) > 0
	mayHaveWrittenSome := strings.HasSuffix(r.Path, "/config")
	switch {
	case a.Status == Unreachable:
		return host.Unreached(err)
	case isDenied, hasBadParams && !mayHaveWrittenSome:
		return host.Definite(err)
	case !a.FromAPI || a.Status > http.StatusNotImplemented:
		return err
	case a.Status != http.StatusOK:
		return &host.AnsweredError{Err: err}
	}
	return nil
}

// refuseMaxfiles refuses the retention that Proxmox VE 9 no longer knows, so that people aren't asked to approve a call that can only
// fail. It reports whether it has answered.
func (g *Gateway) refuseMaxfiles(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	if !c.Params.Has("maxfiles") {
		return false
	}

	who, err := g.cfg.Callers.credentialOf(r.Header)
	if err != nil {
		refuseCaller(w, c, err)
		return true
	}

	switch old, err := g.cfg.Callers.isBefore9(r.Context(), who); {
	case err != nil:
		refuseCaller(w, c, err)
	case old:
		return false
	default:
		g.refuse(w, r, c, call.Verdict{
			Why: "maxfiles: Proxmox VE 9 has dropped this parameter: use prune-backups, such as prune-backups=keep-last=3",
		})
	}
	return true
}
