package rehearse

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// This file has everything that the rehearsal asks of the service. Each request expects the test guest's name and MAC address,
// and the service binds the order to the guest that it has compared with them. Everything else names a request by its nonce.

// The reasons that approvers read.
const (
	reasonBin      = "Rehearsal of the recycle bin. You needn't approve this one."
	reasonKeep     = "Rehearsal: keep a test guest."
	reasonRollback = "Rehearsal: roll a test guest back."
	reasonDestroy  = "Rehearsal: destroy a test guest."
	reasonRestore  = "Rehearsal: restore a test guest."
	reasonBackup   = "Rehearsal: back a test guest up at a full retention."
	reasonDelete   = "Rehearsal: delete the backup of a test guest."
	reasonEnded    = "The rehearsal that requested this has ended."
)

// request makes a request for a test guest, unless the intent names its backup.
func (d *drill) request(ctx context.Context, g *guest, o client.Request) (*requests.OpRequest, error) {
	o.Key = rand.Text()
	if o.Intent.Target.Volume == "" {
		o.Intent.Target, o.Expect = g.target(), &g.Expect
	}

	return d.post(ctx, func() (*requests.OpRequest, error) { return d.service.API().Request(ctx, o) })
}

func (d *drill) withdraw(ctx context.Context, n op.Nonce, reason string) (*requests.OpRequest, error) {
	return d.post(ctx, func() (*requests.OpRequest, error) { return d.service.Withdraw(ctx, n, reason) })
}

// post repeats a call while its obstacle may pass: the service may be restarting, or still working for an earlier run. A new
// request has a key, which makes that safe.
func (d *drill) post(ctx context.Context, call func() (*requests.OpRequest, error)) (r *requests.OpRequest, err error) {
	var problem *route.Problem
	d.poll(ctx, d.stepTimeout/6, func() bool {
		r, err = call()
		return err == nil || (errors.As(err, &problem) && !isTemporary(problem))
	})
	if errors.As(err, &problem) {
		return nil, refusal(problem)
	}
	if err != nil {
		return nil, failure("the service didn't answer", err.Error())
	}
	return r, nil
}

func isTemporary(p *route.Problem) bool {
	if p == nil {
		return false
	}
	return p.Status == http.StatusServiceUnavailable || p.Reason == route.RateLimited || p.Reason == "not-now"
}

// refusal returns the verdict for a request that the service has refused.
func refusal(p *route.Problem) error {
	if slices.Contains([]gate.Reason{gate.OutOfScope, gate.RoleNotPermitted, gate.Self}, gate.Reason(p.Reason)) {
		return skip("the policy doesn't allow it ("+p.Reason+")", p.Detail)
	}
	return failure("the service has refused the request ("+p.Reason+")", p.Error())
}

// follow reads a request until done accepts it.
func (d *drill) follow(
	ctx context.Context, r *requests.OpRequest, done func(*requests.OpRequest) bool,
) (*requests.OpRequest, error) {
	var unread error
	ended := done(r) || d.poll(ctx, d.stepTimeout, func() bool {
		var now requests.OpRequest
		if now, unread = d.service.Request(ctx, op.Nonce(r.Nonce)); unread == nil {
			r = &now
		}
		return done(r)
	})
	switch {
	case ended:
		return r, nil
	case unread != nil:
		return r, failure("the service didn't answer", unread.Error())
	case r.Op != nil && r.Op.Answer != nil:
		return r, failure("the operation is still "+r.Op.Answer.Outcome, r.Op.Answer.Detail)
	case r.Wait != nil:
		return r, waitFailure(r.Wait)
	}
	return r, failure("the operation didn't begin", r.Why)
}

func stateOf(r *requests.OpRequest) bin.State {
	if r.Wait == nil {
		return bin.StateNone
	}
	return r.OrderStatus().Guest
}

// waitFailure returns the verdict for a guest that is in another state than the step should leave it in.
func waitFailure(w *requests.GuestWait) error {
	if w == nil {
		return failure("the service didn't make the guest wait", "")
	}
	why := "the service says that the guest is " + w.State //nolint:forbidigo // only printed
	if w.Cause != "" {
		why += " (" + w.Cause + ")"
	}
	return failure(why, w.Why)
}

// requestBin requests a guest's removal in the ordinary way, and waits until the guest is in the recycle bin.
func (d *drill) requestBin(ctx context.Context, g *guest) error {
	r, err := d.request(ctx, g, client.Request{Intent: op.Intent{Class: op.GuestDestroy}, Reason: reasonBin})
	if err != nil {
		return err
	}
	g.inBin = op.Nonce(r.Nonce)
	r, err = d.follow(ctx, r, func(r *requests.OpRequest) bool { return r.Wait != nil && stateOf(r) != bin.StateEntering })
	if err == nil && stateOf(r) != bin.StateWaiting {
		return waitFailure(r.Wait)
	}
	return err
}

// requestKeep keeps a guest by withdrawing its request. The route of writ keep only takes a VMID.
func (d *drill) requestKeep(ctx context.Context, g *guest) error {
	r, err := d.withdraw(ctx, g.inBin, reasonKeep)
	if err != nil {
		return err
	}
	g.inBin = ""
	r, err = d.follow(ctx, r, func(r *requests.OpRequest) bool { return stateOf(r) != bin.StateLeaving })
	if err == nil && stateOf(r) != bin.StateKept {
		return waitFailure(r.Wait)
	}
	return err
}

// requestApproval makes a request that people must approve. It expires when the rehearsal stops waiting.
func (d *drill) requestApproval(ctx context.Context, g *guest, s step, o client.Request) error {
	o.ValidFor = min(d.flags.wait, g.allowed.lifetimes[s]).Truncate(time.Second).String()

	r, err := d.request(ctx, g, o)
	if err == nil {
		g.pending[s] = append(g.pending[s], r)
	}
	return err
}

// awaitApprovals asks people for one approval of the pending requests of some steps, and waits until they have decided.
func (d *drill) awaitApprovals(ctx context.Context, of ...step) {
	var counts, nonces, people []string
	for _, s := range of {
		before := len(nonces)
		for _, g := range d.guests {
			for _, r := range g.pending[s] {
				nonces = append(nonces, r.Nonce)
				people = append(people, r.MaySign...)
			}
		}

		if n := len(nonces) - before; n > 0 {
			noun := string(s)
			if s == stepRetention {
				noun = "backup"
			}
			counts = append(counts, console.Count(n, noun, noun+"s"))
		}
	}
	if len(nonces) == 0 || ctx.Err() != nil {
		return
	}

	what := strings.Replace(strings.Join(counts, " and "), " and ", ", ", max(len(counts)-2, 0))
	d.askPeople(ctx, what, nonces, people)
	d.poll(ctx, d.flags.wait, func() bool { return d.peopleHaveDecided(ctx, nonces) })
}

// peopleHaveDecided reports whether none of the requests waits for approvals. It reads the list first, because reading one open
// request makes the service read the host. But the list may lag, so it doesn't have the last word.
func (d *drill) peopleHaveDecided(ctx context.Context, nonces []string) bool {
	open, err := d.service.OpenRequests(ctx)
	if err != nil {
		return false
	}
	for _, r := range open {
		if slices.Contains(nonces, r.Nonce) && lacksApprovals(&r) {
			return false
		}
	}
	for _, n := range nonces {
		if r, err := d.service.Request(ctx, op.Nonce(n)); err != nil || lacksApprovals(&r) {
			return false
		}
	}
	return true
}

func lacksApprovals(r *requests.OpRequest) bool {
	return r.OrderStatus().LacksApprovals()
}

func (d *drill) askPeople(ctx context.Context, what string, nonces, people []string) {
	var short []string
	for _, n := range nonces {
		short = append(short, fmt.Sprintf("%.8s", n))
	}

	slices.Sort(people)
	d.say("\nPlease approve %s with one signature. Who may: %s.", what, strings.Join(slices.Compact(people), ", "))
	d.say("  writ approve %s", strings.Join(short, " "))
	if session, err := d.service.Session(ctx); err == nil && session.URL != "" {
		link := session.URL + "/#/together/" + strings.Join(nonces, ",")
		d.say("Or on the page:\n  %s", link)
		const mostInCode = 8 // a longer link doesn't fit 80 columns
		if console.IsTerminal(d.Err) && len(nonces) <= mostInCode {
			code, _ := console.QRText(link, console.IsColoured(d.Err)) // the link works without it
			fmt.Fprint(d.Err, code)
		}
	}
	d.say("")
}

// awaitOps waits for the operations of a guest's pending requests, and returns the first error.
func (d *drill) awaitOps(ctx context.Context, g *guest, s step) (first error) {
	pending := g.pending[s]
	delete(g.pending, s)

	for _, r := range pending {
		first = cmp.Or(first, d.awaitOp(ctx, r.Nonce))
	}
	return first
}

func (d *drill) awaitOp(ctx context.Context, nonce string) error {
	asked := &requests.OpRequest{Nonce: nonce} // it seems to be waiting, so it is read again
	r, err := d.follow(ctx, asked, hasEnded)
	if err != nil {
		return err
	}
	switch status := r.OrderStatus(); {
	case succeeded(r):
		return nil
	case r.Op != nil && r.Op.Problem != nil:
		return opFailure(r.Op.Problem)
	case stateOf(r) == bin.StateStranded:
		return waitFailure(r.Wait)
	case status.EndedBy != "":
		return unapproved("people have declined it")
	case status.IsOver() && status.Outcome != request.OutcomeExpired:
		return failure("the service has ended the request", r.Why)
	case len(r.Approvals) < r.Needed:
		return unapproved("it wasn't approved in time")
	}
	return failure("the request has expired after its approval", r.Why)
}

func succeeded(r *requests.OpRequest) bool {
	return r.Op != nil && r.Op.Answer != nil && slices.Contains([]string{"succeeded", "already-applied"}, r.Op.Answer.Outcome)
}

// hasEnded reports whether there is nothing more to wait for, once people have had their time.
func hasEnded(r *requests.OpRequest) bool {
	if r.Op != nil {
		return succeeded(r) || r.Op.Problem != nil
	}
	s := r.OrderStatus()
	return s.IsOver() || s.LacksApprovals()
}

func opFailure(p *route.Problem) error {
	codes := p.Reason
	if p.Effect != "" {
		codes += ", effect " + p.Effect
	}

	v := failure("the operation has failed ("+codes+")", p.Detail)
	v.rejected = p.Reason == string(op.KindRejected)

	return v
}

// withdrawEarlierRequests withdraws what an interrupted run has asked people to approve. An approved rollback would take its
// guest out of the recycle bin.
func (d *drill) withdrawEarlierRequests(ctx context.Context) {
	if !slices.ContainsFunc(d.guests, func(g *guest) bool { return g.earlier }) {
		return
	}
	open, err := d.service.OpenRequests(ctx)
	for _, r := range open {
		isOwn := func(g *guest) bool {
			if r.Target.Volume != "" {
				return slices.Contains(g.backups, r.Target.Volume)
			}

			return r.Name == g.Expect.Name && r.Target.Guest != nil && r.Target.Guest.VMID == g.Guest.VMID
		}
		needsPeople := slices.Contains([]string{reasonRollback, reasonRestore, reasonBackup, reasonDestroy, reasonDelete}, r.Reason)
		if needsPeople && lacksApprovals(&r) && slices.ContainsFunc(d.guests, isOwn) {
			_, refused := d.withdraw(ctx, op.Nonce(r.Nonce), reasonEnded)
			err = errors.Join(err, refused)
		}
	}
	if err != nil && ctx.Err() == nil {
		d.paragraph(fmt.Sprintf("Can't withdraw the requests of an earlier run, which will expire: %v", err))
	}
}

// reportToService ends the suggestion to rehearse.
func (d *drill) reportToService(ctx context.Context, hostVersion string) {
	_, f := apiclient.Post[httpapi.HostRelease](ctx, d.service,
		"/v1/release/rehearsals", map[string]string{"version": hostVersion}, "")
	if f.Code != console.ExitOK {
		d.say("The service didn't record this rehearsal, so writ status may still suggest one.\n")
	}
}
