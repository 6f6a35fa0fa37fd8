package request

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/internal/wait"
)

// These limit the default validity of a document. It is longer for a guest that waits, because its day can move.
const (
	maxValid        = 24 * time.Hour
	maxValidWaiting = 7 * 24 * time.Hour
)

// A draftRequest is a request's document, and what was read to write it.
type draftRequest struct {
	doc   signedop.Document
	plan  op.Plan
	wait  draftWait
	seen  op.Observed
	facts op.Facts
}

// draft reads the target, and writes the document.
func (d *Desk) draft(ctx context.Context, p *gate.Policy, n op.Nonce, by Caller, spec Spec) (draftRequest, error) {
	spec.Reason = signedop.TidyReason(spec.Reason)
	if err := spec.check(); err != nil {
		return draftRequest{}, err
	}

	queued, stopQueueing := context.WithTimeout(ctx, hostTimeout)
	defer stopQueueing()
	// The caller's own queue comes first, so that a caller with many requests doesn't delay others.
	for _, queue := range []chan struct{}{d.hostSlotsOf(by.Name, spec.Intent.Class), d.slotsFor(spec.Intent.Class)} {
		if !wait.ForSlot(queued, queue) {
			return draftRequest{}, unavailable("too many requests are being made; nothing was asked for")
		}
		defer func() { <-queue }()
	}

	ctx, cancel := context.WithTimeout(ctx, hostTimeout) // the time in the queue must not cut the plan short
	defer cancel()
	ctx = d.advisory(host.WithLook(ctx, d.draftLook(ctx, spec)))

	dr := drafter{desk: d, policy: p, nonce: n, by: by, spec: spec, intent: spec.Intent.Clone()}
	if err := dr.gather(ctx); err != nil {
		return draftRequest{}, err
	}
	return draftRequest{doc: dr.document(), plan: dr.plan, wait: dr.wait, seen: dr.seen, facts: dr.facts}, nil
}

// check refuses what is wrong whatever the host and the policy say.
func (s Spec) check() error {
	switch c := s.Intent.Class; {
	case !c.Known():
		return refused(string(gate.UnknownClass), "class", "%.64q is not one of %v", string(c), op.Orderable())
	case c.Benign():
		return refused(string(gate.NotPermitted), "class", "%s is benign and takes no signatures: submit it as it is", c)
	case s.Intent.About().SubmittedByCaller && !s.AtGateway:
		return refused(string(gate.NotPermitted), "class", "%s can't be requested like this: send the call to the gateway", c)
	case s.Reason == "":
		return refused(reasonMalformed, "reason", "missing: people will read it before they sign")
	case s.ValidFor < 0 || s.ValidFor%time.Second != 0:
		return refused(reasonMalformed, "valid_for", "%s is not a time in whole seconds", s.ValidFor)
	case s.In < 0 || s.In%time.Second != 0:
		return refused(reasonMalformed, "in", "%s is not a time in whole seconds", s.In)
	}
	return nil
}

// A drafter gathers what the document of one request needs.
type drafter struct {
	desk   *Desk
	policy *gate.Policy
	nonce  op.Nonce
	by     Caller
	spec   Spec
	intent op.Intent // a copy of the spec's, which gets the target's present node

	// gather sets these, in this order.
	skip       host.Skip
	facts      op.Facts
	terms      gate.RoleTerms
	seen       op.Observed
	wait       draftWait
	planDigest op.Digest // of the whole plan
	plan       op.Plan   // cut to fit into the ledger
}

func (dr *drafter) gather(ctx context.Context) (err error) {
	dr.skip.Routine = dr.spec.Cover != nil
	if err := dr.locateTarget(ctx); err != nil {
		return err
	}
	if err := dr.chooseRole(); err != nil {
		return err
	}

	if dr.terms.Undo > 0 {
		dr.skip.Guests = dr.desk.waitingGuests(ctx)
	}
	if err := dr.readTarget(ctx); err != nil {
		return refusedOrUnavailable(err)
	}
	if err := dr.checkTarget(ctx); err != nil {
		return err
	}

	if dr.wait, err = dr.desk.draftWait(ctx, dr.by, dr.spec, dr.intent, dr.seen, dr.binTerms()); err != nil {
		return err
	}
	if err := dr.refuseRepeat(ctx); err != nil {
		return err
	}
	if err := dr.makePlan(ctx); err != nil {
		return err
	}
	return dr.prepareWait(ctx)
}

// locateTarget finds the target's node, and reads the facts by which the policy decides.
func (dr *drafter) locateTarget(ctx context.Context) (err error) {
	h := dr.desk.cfg.Host
	h.ReadAhead(ctx, dr.intent, dr.skip)

	if target := &dr.intent.Target; target.Guest != nil {
		if target.Node, err = findNode(ctx, h, *target.Guest, target.Node); err != nil {
			return refusedOrUnavailable(err)
		}
	}
	if err := dr.intent.Check(); err != nil {
		return refused(reasonMalformed, "", "%v", err)
	}

	if dr.facts, err = h.Facts(ctx, dr.intent.Target); err != nil {
		return refusedOrUnavailable(err)
	}
	return nil
}

func (dr *drafter) chooseRole() error {
	spec := dr.spec
	terms, no := gate.RoleFor(dr.policy, dr.desk.cfg.Identity.Site, dr.intent, dr.facts, spec.Role, dr.by.Requester(), spec.AtOnce)
	if terms.Role == "" && dr.intent.Target.Guest == nil && !dr.facts.Found { // only the node decides that, and no rule could help
		return refused(reasonNotThere, "target.node", "the cluster has no node %.64q: check its name, including upper and lower case",
			dr.intent.Target.Node)
	}
	if terms.Role == "" {
		advice := dr.desk.howToDestroyAtOnce(dr.policy, dr.intent, dr.facts, dr.by, spec)
		return refused(string(no.Reason), "", "%s", cmp.Or(advice, no.Detail))
	}
	if spec.ValidFor > terms.MaxLifetime {
		return refused(reasonLifetime, "valid_for", "%s, and role %s allows at most %s",
			text.FormatDuration(spec.ValidFor), terms.Role, text.FormatDuration(terms.MaxLifetime))
	}

	dr.terms = terms
	return nil
}

func (dr *drafter) readTarget(ctx context.Context) (err error) {
	cfg := &dr.desk.cfg
	if dr.seen, err = ReadTargetSkipping(ctx, cfg.Host, dr.intent, dr.skip); err != nil {
		return err
	}
	dr.intent.Target.Node = dr.seen.Node

	_, err = bin.KeepIfUnchecked(ctx, cfg.Store, cfg.Clock, cfg.Identity, dr.seen)
	return err
}

// checkTarget refuses a target that the caller doesn't mean, or that can't wait.
func (dr *drafter) checkTarget(ctx context.Context) error {
	if dr.spec.Means != nil {
		onItsDay := dr.seen
		if dr.terms.Undo > 0 {
			onItsDay.Clones = dr.desk.clonesOutsideBin(ctx, dr.seen.Clones)
		}
		if other := dr.spec.Means(onItsDay); other != "" {
			return refused(reasonOther, "target", "%s", other)
		}
	}

	if dr.terms.Undo > 0 {
		if err := dr.desk.refuseUsedTemplate(ctx, dr.seen); err != nil {
			return err
		}
	}

	force := dr.intent.Params.Force
	forced := dr.intent.Class == op.GuestDestroy && force != nil && *force
	waitsWhileRunning := dr.spec.In > 0 && dr.spec.after == "" && dr.seen.Status == "running"
	if forced && waitsWhileRunning {
		// The desk would see it running, assume that people have started it again, and withdraw the request.
		no := refused(reasonNotNow, "", "a running container can't wait to be destroyed with force: stop it first")
		no.Remedy = refusal.RemedyShutDown
		return no
	}
	return nil
}

// binTerms returns the terms of the guest's stay in the recycle bin. They are empty if the role has no undo.
func (dr *drafter) binTerms() bin.Terms {
	if dr.terms.Undo <= 0 {
		return bin.Terms{}
	}

	outline := signedop.Document{
		Class: dr.intent.Class, Target: dr.intent.Target, Role: dr.terms.Role,
		Expect: signedop.Expect{Volumes: dr.seen.Volumes}, SetAside: dr.nonce,
	}
	terms := keeper.TermsOf(dr.policy, outline, dr.facts, dr.spec.In)
	terms.BackupDemand = terms.AtLeast(dr.terms.Backup)
	return terms
}

func (dr *drafter) makePlan(ctx context.Context) error {
	plan, err := dr.desk.readPlan(ctx, dr.intent, dr.skip, dr.wait)
	if err != nil {
		return refusedOrUnavailable(err)
	}
	if dr.planDigest, err = plan.Digest(); err != nil {
		return refused(reasonPlan, "", "%v. Give the service's token what it lacks", err)
	}

	dr.plan, err = fitPlan(plan)
	return err
}

func (dr *drafter) prepareWait(ctx context.Context) error {
	if dr.wait.drafted == nil {
		return nil
	}

	ahead, err := dr.desk.keeper.PrepareWait(ctx, dr.intent.Target, dr.wait.marked)
	if err != nil {
		return refusedOrUnavailable(err)
	}
	dr.wait.drafted.NodeAhead = ahead
	return nil
}

// document returns what people sign.
func (dr *drafter) document() signedop.Document {
	expect := signedop.ExpectSeen(dr.intent, dr.seen, dr.spec.Strict)
	if dr.wait.setAside == "" {
		expect.Plan = dr.planDigest.String()
	} else {
		expect = dr.wait.expect(expect, dr.seen)
	}

	from := dr.desk.cfg.Clock.Now().UTC().Add(dr.wait.wait).Truncate(time.Second) // round once: the wait may end at a fixed time
	return signedop.Document{
		Version: signedop.Version, Nonce: dr.nonce, Audience: dr.desk.cfg.Identity.Site.Audience(),
		Class: dr.intent.Class, Target: dr.intent.Target, Params: dr.intent.Params, Expect: expect,
		Role: dr.terms.Role, RequestedBy: dr.by.Requester(), Reason: signedop.WithCallerReason(dr.spec.Reason, dr.spec.CallerReason),
		NotBefore: from, ExpiresAt: from.Add(dr.validFor()),
		SetAside: dr.wait.setAside, AtOnce: dr.wait.atOnce,
	}
}

func (dr *drafter) validFor() time.Duration {
	limit := maxValid
	if dr.wait.drafted != nil && !dr.wait.atOnce {
		limit = maxValidWaiting
	}
	return cmp.Or(dr.spec.ValidFor, min(dr.terms.MaxLifetime, limit))
}
