package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/certchain"
)

// A look reads the facts for the rules of package attention, once.
type look struct {
	service *Service
	now     time.Time
	// askHost lets it call the host. Otherwise it uses what the service already knows about the host.
	askHost bool
}

func (l look) host(ctx context.Context) error {
	if l.askHost {
		return l.service.hostHealth.check(ctx)
	}
	return l.service.hostHealth.recall(ctx)
}

func (l look) instance(context.Context) ([]attention.Entry, error) {
	e := l.service.Engine
	return attention.OfInstance(attention.Instance{
		Suspended: e.Suspended(), Ready: route.Ended(e.Ready()), Leader: e.Leadership().Leader,
	}), nil
}

func (l look) ops(ctx context.Context) (all []attention.Entry, _ error) {
	read := l.service.api.RecoveryWithoutHost
	if l.askHost {
		read = l.service.api.Recovery
	}
	isUnchecked := l.service.Engine.Unchecked() // first, so that an op whose check ends meanwhile is in one of the two lists
	queue, err := read(ctx)
	unchecked := 0
	for _, item := range queue.Ops {
		if isUnchecked[op.Nonce(item.Nonce)] && !item.Indeterminate && item.Corrupt == "" {
			unchecked++
		}
	}
	return append(recoveryEntries(queue), attention.OfUnchecked(unchecked)...), err
}

func recoveryEntries(queue ops.Recovery) (all []attention.Entry) {
	for _, item := range queue.Ops {
		o := attention.Op{Nonce: item.Nonce, ID: item.OpID, Class: item.Class, Target: targetName(item.Target, item.Name)}
		switch {
		case item.Corrupt != "":
			all = append(all, attention.OfCorruptOp(o))
		case item.NeedsAttention():
			if item.Advice != nil {
				o.Why = item.Advice.Why
			}
			all = append(all, attention.OfUnknownOutcome(o))
		}
	}
	for _, g := range queue.Fenced {
		if g.LeftToPeople {
			all = append(all, attention.OfProtected(attention.Op{Nonce: g.Nonce, ID: g.OpID, Target: targetName(g.Target, g.Name)}))
		}
	}
	failed := 0
	for _, destroy := range queue.Outside {
		if destroy.Failed != "" {
			failed++
		}
	}
	all = append(all, attention.OfBypassed(len(queue.Outside)-failed)...)
	return append(all, attention.OfFailedBypasses(failed)...)
}

func targetName(t ops.Target, name string) string {
	return attention.TargetName(ops.IntentBody{Target: ops.TargetBody(t)}.Op().Target, name)
}

func (l look) standingOrders(ctx context.Context) ([]attention.Entry, error) {
	r, err := l.service.standingOrders.Registry(ctx)
	if err != nil {
		return nil, err
	}
	orders, _, _, err := l.service.StandingDesk.ListRecent(ctx)
	return slices.Concat(attention.OfFreeze(r), attention.OfEndingOrders(orders, l.now), l.tools(ctx, orders)), err
}

func (l look) requests(ctx context.Context) ([]attention.Entry, error) {
	damaged, err := l.service.Desk.CountDamaged(ctx)
	if err != nil {
		return nil, err
	}
	all := attention.OfDamagedRequests(damaged)
	if _, err := l.service.policyInForce(ctx); err != nil {
		return all, nil //nolint:nilerr // look.policy lists that
	}
	open, err := l.service.Desk.ListOpen(ctx)
	statuses, unread := l.unfinishedOrders(ctx, open)
	dropped, unlisted := l.service.droppedCalls(ctx)
	all = slices.Concat(all, attention.OfRequests(open), attention.OfOverdue(statuses, l.now), attention.OfDroppedCalls(dropped, l.now))
	wrong, unknown := l.service.wrongGuests(ctx)
	return append(all, attention.OfWrongGuests(wrong, l.now)...), cmp.Or(err, unread, unlisted, unknown)
}

// unfinishedOrders returns the open requests, the ops in flight, and the calls that are being prepared.
func (l look) unfinishedOrders(ctx context.Context, open []request.Request) (all []attention.Order, _ error) {
	s, listed := l.service, make(map[op.Nonce]bool)
	for i := range open {
		if r := &open[i]; !r.Status.Incomplete {
			all, listed[r.Nonce] = append(all, attention.Order{Status: *r.Status, AskedBy: r.AskedBy}), true
		}
	}

	inFlight, err := s.views.opsInFlight.List(ctx)
	var others []op.Nonce
	for _, item := range inFlight {
		if item.Corrupt == "" { // look.ops lists the rest
			others = append(others, item.Nonce)
		}
	}

	if err == nil && s.opts.Config.Serve.ProxmoxListen != "" {
		var calls []*client.Order
		calls, err = s.openCalls(ctx, l.now)
		for _, call := range calls {
			others = append(others, call.Nonce)
		}
	}

	for _, n := range others {
		status, unread := s.Desk.Status(ctx, request.Caller{Name: "status", ReadsAll: true}, n)
		err = cmp.Or(err, unread)
		if unread == nil && !listed[n] {
			all, listed[n] = append(all, attention.Order{Status: status}), true
		}
	}
	return all, err
}

func (l look) bin(ctx context.Context) ([]attention.Entry, error) {
	list := l.service.Desk.ListBin
	if l.askHost {
		list = l.service.Desk.UpdateAndListBin
	}
	guests, unreadable, err := list(ctx, request.Caller{Name: "status", ReadsAll: true})
	pins := attention.OfPins(l.service.Desk.PinTroubles(ctx))
	return slices.Concat(attention.OfBin(guests, unreadable, l.now), l.unprotected(ctx, guests), pins), err
}

func (l look) policy(ctx context.Context) ([]attention.Entry, error) {
	policy, err := l.service.policyInForce(ctx)
	leads := l.service.Engine.Leadership().Leads
	switch lacksPolicy := errors.Is(err, engine.ErrNoPolicy) || errors.Is(err, engine.ErrStalePolicy); {
	case lacksPolicy && !leads:
		return nil, nil // it loads the policy when it takes over
	case lacksPolicy:
		return []attention.Entry{attention.OfMissingPolicy()}, nil
	case err != nil:
		return nil, err
	}
	serve := l.service.opts.Config.Serve
	pages := attention.Pages{Own: serve.LinkedPage(), Others: serve.AllowOrigins, OfKey: l.passkeyOrigins}
	approvers := attention.OfApprovers(policy, pages, l.service.pastPolicies.AnyRemoved(), l.now)
	endingKeys := attention.OfEndingKeys(policy.Document(), l.now)
	return slices.Concat(attention.OfPolicyFile(l.policyFile(ctx), policy, leads), approvers, endingKeys), nil
}

func (l look) policyFile(ctx context.Context) attention.PolicyFile {
	history, _ := l.service.pastPolicies.Read(ctx) // the entry then only says that the file differs
	return policychange.Inspect(l.service.opts.Config, history, l.service.provenance, l.now)
}

func (l look) passkeyOrigins(k gate.Key) []string {
	if config.WhyKeyDoesNotCount(l.now, k).Exists() {
		return nil
	}
	key, _ := config.ParseKey(k) // the policy has compiled
	return key.Origins
}

func (l look) ownCertificates(context.Context) (all []attention.Entry, err error) {
	c := l.service.opts.Config
	seen := map[string]bool{"": true}
	for _, pair := range []config.TLS{c.TLS, c.Serve.ProxmoxTLS, c.Serve.EventsTLS} {
		if seen[pair.CertFile] {
			continue
		}
		seen[pair.CertFile] = true
		loaded, unreadable := files.ReadKeyPair(pair.CertFile, pair.KeyFile)
		if unreadable != nil {
			err = unreadable
			continue
		}
		cert := certchain.FirstToExpire(certchain.Of(loaded))
		all = append(all, attention.OfOwnCertificate(pair.CertFile, cert.NotBefore, cert.NotAfter, l.now)...)
	}
	return all, err
}

func (l look) databaseCertificate(context.Context) ([]attention.Entry, error) {
	cert := l.service.Store.Certificate()
	if cert == nil {
		return nil, nil
	}
	return attention.OfDatabaseCertificate(cert.Subject.String(), cert.NotBefore, cert.NotAfter, l.now), nil
}

func (l look) untrustedNodes(context.Context) (all []attention.Entry, _ error) {
	if l.service.trust == nil {
		return nil, nil
	}
	for _, e := range l.service.trust.Untrusted() {
		all = append(all, attention.OfUntrustedNode(e.Address, e.Fingerprint, e.Problem(), e.Command))
	}
	return all, nil
}

func (l look) callerTokens(context.Context) (all []attention.Entry, _ error) {
	path := l.service.opts.Config.TokensFile
	if path == "" {
		return nil, nil
	}
	file, err := config.ReadTokens(path)
	if err != nil {
		return nil, errors.New(console.OneLine(err.Error()))
	}
	for _, t := range file.Tokens {
		if !l.service.revocations.current().HasToken(t.Name, t.Created) {
			all = append(all, attention.OfCallerToken(t.Name, t.Created, t.Expires, l.now)...)
		}
	}
	return all, nil
}

func (l look) hostToken(context.Context) ([]attention.Entry, error) {
	expires, due := l.service.hostToken.dueAt(l.now)
	if !due {
		return nil, nil
	}
	return []attention.Entry{attention.OfHostToken(l.service.Host.Credential(), expires, l.now)}, nil
}

func (l look) release(ctx context.Context) ([]attention.Entry, error) {
	if l.askHost {
		l.service.releases.check(ctx)
	}
	history, err := l.service.releases.book.Read(ctx)
	if err != nil {
		return nil, err
	}
	return attention.OfRelease(history), nil
}
