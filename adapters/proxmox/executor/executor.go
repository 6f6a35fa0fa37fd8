package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Launcher sends the requests of ops.
type Launcher struct {
	*Connection

	root    *rootLogin // nil if disks can't be wiped
	Timeout time.Duration
	log     *slog.Logger
	// Digest returns the digest of what an op would remove from an observed target.
	Digest func(ctx context.Context, a host.Attempt, seen op.Observed) (string, error)

	mu       sync.Mutex
	launched map[string]bool // guarded by mu: op ids whose request was sent
}

// NewLauncher makes a launcher. Without the password of root@pam it can't wipe disks.
func NewLauncher(f *Connection, timeout time.Duration, wipePassword api.Secret, log *slog.Logger) *Launcher {
	l := &Launcher{Connection: f, Timeout: timeout, log: log, launched: make(map[string]bool)}
	if wipePassword != "" {
		l.root = &rootLogin{password: wipePassword}
	}
	return l
}

// executor carries out the ops of one class with its driver.
type executor struct {
	host   *Launcher
	driver *Driver
}

// Observe implements host.Executor.
func (x *executor) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	if err := a.Intent.Check(); err != nil {
		return op.Observed{}, fmt.Errorf("look at the target: %w", err)
	}
	d := x.driver.On(a.Intent.Target)
	if a.Survey != nil {
		seen, err := d.lastLook(ctx, x.host.Cluster, a.Intent, *a.Survey)
		if seen.DigestBeforeUID = ""; seen.Digest == a.Survey.Digest {
			seen.DigestBeforeUID = a.Survey.DigestBeforeUID
		}
		return seen, err
	}
	if a.Intent.About().Takes == class.TakesGuest {
		// This survey and its plan ask for several things more than once. Every answer is newer than the survey's start, from which
		// the engine counts its age. The last look, above, shares none of them.
		ctx = x.host.ReadOnce(ctx)
	}
	began := time.Now()
	seen, err := d.Observe(ctx, x.host.Cluster, a)
	if err == nil {
		err = x.host.CompareBeforeUID(ctx, &seen, a.SignedDigest)
	}
	// Only these need the time of the observation.
	if endsRun := a.Intent.About().Requires(class.Running); err == nil && seen.Found && (a.Nonce != "" || endsRun) {
		if seen.NodeTime, err = x.host.LookedAt(ctx, seen.Node, began); err == nil && endsRun && seen.NodeTime == 0 {
			seen.NodeTime = began.Unix() // without a start time, the order would be for any run
		}
	}
	if err != nil || !a.Planned || !seen.Found {
		return seen, err
	}
	if seen.Plan, err = x.host.Digest(ctx, a, seen); err != nil {
		return op.Observed{}, err
	}
	return seen, nil
}

// Request implements host.Executor. It omits parameters that the intent doesn't have, so that the host's defaults
// apply.
func (x *executor) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	intent := a.Intent
	if err := intent.Check(); err != nil {
		return op.Request{}, "", fmt.Errorf("make the request: %w", err)
	}
	if intent.Class != x.driver.Class {
		return op.Request{}, "", fmt.Errorf("make the request: class %s is not %s", intent.Class, x.driver.Class)
	}
	if err := matches(seen, intent.Target); err != nil {
		return op.Request{}, "", fmt.Errorf("make the request for %s: %w", intent.Target, err)
	}
	credential, err := x.host.credentialFor(a)
	if err != nil {
		return op.Request{}, "", fmt.Errorf("make the request for %s: %w", intent.Target, err)
	}
	return x.driver.On(intent.Target).Compose(intent, seen), credential, nil
}

// matches checks that the target was observed.
func matches(seen op.Observed, t op.Target) error {
	switch {
	case !seen.Found:
		return errors.New("no such target was observed")
	case t.Guest != nil && (seen.Type != t.Guest.Type || seen.VMID != t.Guest.VMID):
		return fmt.Errorf("what was observed is %s %d", seen.Type, seen.VMID)
	case t.Guest == nil && seen.Node != t.Node:
		return fmt.Errorf("it was observed on node %s", api.Clip(seen.Node))
	}
	return op.CheckNodeName(seen.Node)
}

// Launch implements host.Executor. The process sends the request of an op id at most once. A second call returns an
// ambiguous error, as the first may have taken effect.
//
// It first logs root@pam in to wipe a disk, or makes the attempt's token in ModeAttempt. Then an *host.OtherCopyError
// is possible, which is neither definite nor about this process's request.
func (x *executor) Launch(ctx context.Context, a host.Attempt, announced *op.Launching) (string, error) {
	upid, err := x.launch(ctx, a, announced)
	if host.IsDefinite(err) && api.Unavailable(err) {
		err = host.Unreached(err)
	}
	return upid, err
}

func (x *executor) launch(ctx context.Context, a host.Attempt, announced *op.Launching) (string, error) {
	h := x.host
	t, err := x.checkAnnounced(a, announced)
	if err != nil {
		return "", host.Definite(fmt.Errorf("launch: refused before anything was sent: %w", err))
	}
	log := h.log.With("op_id", announced.OpID, "attempt", announced.Attempt, "node", t.Node, "target", t.Target.String(), "mode", h.Service.Mode())
	if !h.claimLaunch(announced.OpID) {
		log.Error("a second launch of one attempt was refused")
		return "", fmt.Errorf("launch: the request of op id %s was let go before, what became of it is not known here", announced.OpID)
	}
	d, as := x.driver.On(t.Target), h.Token
	var p *tokenIssuer
	switch {
	case t.ByRoot:
		as, err = h.asRoot(ctx, d, t, a.ExpiresAt)
	case h.Service != nil:
		p = h.tokenIssuer(d, t, a)
		as, err = p.issue(ctx)
	}
	if err != nil {
		log.Warn("launch was not prepared, the request was not sent", "definite", host.IsDefinite(err), "err", err)
		return "", fmt.Errorf("prepare the launch: %w", err)
	}
	if inBin(t) {
		if err := h.openBin(ctx, t, p); err != nil {
			return "", err
		}
	}
	upid, err := "", h.stayedOff(ctx, a, t)
	if err == nil {
		upid, err = x.send(ctx, t, as, p, log)
	} else if p != nil {
		p.discard(ctx)
	}
	if inBin(t) && host.IsDefinite(err) {
		h.closeBin(ctx, t, log)
	}
	return upid, err
}

// stayedOff returns an error if a guest was started that had to stay off until its destroy. The host doesn't destroy a running
// guest, but one that was started and stopped again looks as before. This last look before the request leaves one round trip
// for that.
func (h *Launcher) stayedOff(ctx context.Context, a host.Attempt, t Attempt) error {
	if a.OffSince.IsZero() {
		return nil
	}
	task, _, err := h.StartedOn(ctx, t.Node, t.Guest.VMID, a.OffSince)
	switch {
	case err != nil:
		return host.Definite(fmt.Errorf("can't check whether the guest was started: %w", err))
	case task != "":
		return host.Definite(fmt.Errorf("the guest was started or replaced right before its destroy (%s)", task))
	}
	return nil
}

// send sends the announced request with a credential. p made it; nil: it is a shared one, or root's.
func (x *executor) send(ctx context.Context, t Attempt, as *api.Credential, p *tokenIssuer, log *slog.Logger) (string, error) {
	h, d, announced := x.host, x.driver.On(t.Target), t.Announced
	m := d.Mutation(t)
	if d.Complete != nil {
		var err error
		if m.Request, err = d.Complete(ctx, h.Cluster, t); err != nil {
			if p != nil {
				p.discard(ctx)
			}
			return "", host.Definite(fmt.Errorf("complete the request: %w", err))
		}
	}
	// From here until the answer is read, the host may have started the task without anyone here knowing.
	body, err := h.Send(ctx, h.At(t.Node), m, as, h.Timeout)
	if t.TaskType == "" && inventory.MayHaveWritten(err) {
		switch f, unread := x.Probe(ctx, announced, "", nil); {
		case unread == nil && f.Evidence.Effect == op.EffectDone:
			log.Warn("the host has reported an error after it had written the change", "err", err)
			err = nil
		case api.AsStatus(err).Status == http.StatusBadRequest && (unread != nil || f.Evidence.Effect != op.EffectNone):
			log.Warn("launch failed", "definite", false, "err", err)
			return "", fmt.Errorf("launch as %s: %v; yet the guest's configuration may have been changed", announced.Credential, err)
		}
	}
	if err != nil {
		proof, err := Verdict(d, t, fmt.Errorf("launch as %s: %w", announced.Credential, err))
		if p != nil && host.IsDefinite(err) {
			p.discard(ctx) // it is unused but still valid
		}
		if (p != nil || t.ByRoot) && host.IsDefinite(err) {
			err = x.checkRefusal(ctx, announced, err)
		}
		if host.IsDefinite(err) {
			err = noteLeftLocked(ctx, h.Cluster, t, err)
		}
		log.Warn("launch failed", "definite", host.IsDefinite(err), "proof", proof, "err", err)
		return "", err
	}
	if t.TaskType == "" {
		log.Info("the host has carried out the request")
		return "", nil
	}
	upid, err := readUPID(body, d.NothingToDo, t)
	if errors.Is(err, errNothingStarted) {
		log.Warn("the host found nothing to do")
		if p != nil {
			p.discard(ctx)
		}
		return "", host.Definite(fmt.Errorf("launch: %w: the guest is not on node %s any more", err, t.Node))
	}
	if err != nil {
		log.Error("the answer to a launch makes no sense", "err", err)
		return "", fmt.Errorf("launch: the host answered 200, but %w; it may have started the task", err)
	}
	log.Info("the host has started the task", "upid", upid)
	h.overruleOwnShutdowns(ctx, t, log)
	return upid, nil
}

// checkRefusal makes a refusal ambiguous if the host has a task of the attempt: then something in between has
// delivered the request twice, and this is the answer to the other one. A task of root@pam may be a person's, so a
// person must decide.
func (x *executor) checkRefusal(ctx context.Context, announced *op.Launching, refusal error) error {
	if api.AsStatus(refusal) == nil {
		return refusal
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if announced.Class.On(announced.Target).Synchronous(announced.Target.Kind()) {
		if f, err := x.Probe(ctx, announced, "", nil); err != nil || f.Evidence.Effect == op.EffectDone {
			return fmt.Errorf("%v; yet the guest may have been changed: then the request was delivered more than once", refusal)
		}
		return refusal
	}
	s, err := x.findTasks(ctx, announced)
	if err == nil && api.AsStatus(refusal).Text() == noWorker {
		s.UPIDs = withoutNeverStarted(ctx, x.host.Cluster, s.UPIDs)
	}
	switch {
	case err != nil || len(s.UPIDs) == 0:
		return refusal
	case x.driver.On(announced.Target).ByRoot:
		return fmt.Errorf("%v; yet the host has a task (%s) that a person has started, or the attempt: the request was then delivered more than once",
			refusal, api.Clip(s.UPIDs[0]))
	}
	return fmt.Errorf("%v; yet the host has a task of the attempt (%s): the request was delivered more than once", refusal, api.Clip(s.UPIDs[0]))
}

// claimLaunch reports true once per op id in the life of the process, which allows sending its request.
func (h *Launcher) claimLaunch(opID string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.launched[opID] {
		return false
	}
	h.launched[opID] = true
	return true
}

// checkAnnounced refuses an announcement that isn't exactly one request of this class by this attempt, on its target
// and with its credential.
func (x *executor) checkAnnounced(a host.Attempt, l *op.Launching) (Attempt, error) {
	t, err := x.announced(l)
	if err != nil {
		return Attempt{}, err
	}
	want, err := x.host.credentialFor(a)
	switch {
	case err != nil:
		return Attempt{}, err
	case l.OpID == "":
		return Attempt{}, errors.New("the announcement has no op id")
	case !l.Target.Equal(a.Intent.Target) || l.Class != a.Intent.Class:
		return Attempt{}, fmt.Errorf("%s of %s was announced, ordered is %s of %s", l.Class, l.Target, a.Intent.Class, a.Intent.Target)
	case l.Nonce != a.Nonce || l.Attempt != a.Number:
		return Attempt{}, fmt.Errorf("attempt %d was announced, this is attempt %d, or that of another op", l.Attempt, a.Number)
	case l.Credential != want:
		return Attempt{}, fmt.Errorf("%s was announced as the credential, this is %s", api.Clip(l.Credential), want)
	case l.Node != t.Node:
		return Attempt{}, fmt.Errorf("node %q was announced for a target that was observed on %s", api.Clip(l.Node), t.Node)
	}
	if err := x.driver.On(t.Target).Mutation(t).Check(); err != nil {
		return Attempt{}, fmt.Errorf("it is not a %s of %s: %w", l.Class, l.Target, err)
	}
	return t, nil
}

// announced reads an announcement of this class.
func (x *executor) announced(l *op.Launching) (Attempt, error) {
	if l != nil && l.Class != x.driver.Class {
		return Attempt{}, fmt.Errorf("class %q is not %s", api.Clip(string(l.Class)), x.driver.Class)
	}
	_, t, err := AnnouncedAttempt(l)
	return t, err
}

// AnnouncedAttempt returns the driver and the attempt of an announced launch.
func AnnouncedAttempt(l *op.Launching) (*Driver, Attempt, error) {
	if l == nil {
		return nil, Attempt{}, errors.New("nothing was announced")
	}
	d := DriverOf(l.Class)
	if d == nil {
		return nil, Attempt{}, fmt.Errorf("class %q is not carried out here", api.Clip(string(l.Class)))
	}
	if (l.Target.Guest != nil) != l.Class.ActsOnGuest() {
		return nil, Attempt{}, fmt.Errorf("read %s: class %s is not about such a target", l.Target, l.Class)
	}
	d = d.On(l.Target)
	t := Attempt{
		Announced: l, Class: l.Class, Request: l.Request, Target: l.Target, Node: l.Observed.Node, Seen: l.Observed, ByRoot: d.ByRoot,
	}
	if l.Target.Guest != nil {
		g, err := inventory.GuestOf(l.Target)
		if err != nil {
			return nil, Attempt{}, err
		}
		t.Guest = g
	}
	if err := matches(l.Observed, l.Target); err != nil {
		return nil, Attempt{}, err
	}
	t.TaskType, t.TaskID = taskOf(t)
	return d, t, nil
}

// errNothingStarted means that the host has answered a launch and started nothing.
var errNothingStarted = errors.New("the host found nothing to do")

// readUPID reads the answer to a launch and refuses any other task than this launch's.
func readUPID(body []byte, idle string, a Attempt) (string, error) {
	r, err := api.ParseReply(body)
	if err != nil {
		return "", err
	}
	var text string
	if err := r.Decode(&text); err != nil {
		return "", err
	}
	if idle != "" && text == idle {
		return "", errNothingStarted
	}
	u, err := api.ParseUPID(text)
	if err != nil {
		return "", err
	}
	want := api.UPID{Node: a.Node, PID: u.PID, PStart: u.PStart, Start: u.Start, Type: a.TaskType, ID: a.TaskID, User: a.Announced.Credential}
	if u != want {
		return "", fmt.Errorf("its task %s is not %s %s of %s on node %s", api.Clip(text), want.Type, want.ID, want.User, want.Node)
	}
	return text, nil
}

// PrecedesEffect implements host.Executor. With attempts' own tokens this is left to the probe, which also knows of
// other tasks of the attempt. So are classes whose task's log may report side effects.
func (x *executor) PrecedesEffect(exitStatus string) bool {
	return x.host.Service == nil && len(x.driver.SideEffects) == 0 && api.MatchAny(x.driver.NoEffect, exitStatus)
}

// Probe implements host.Executor.
func (x *executor) Probe(ctx context.Context, announced *op.Launching, exitStatus string, log []string) (host.Finding, error) {
	a, err := x.announced(announced)
	if err != nil {
		return host.Finding{}, fmt.Errorf("probe: %w", err)
	}
	if a.Token, err = x.host.tokenOf(announced); err != nil {
		return host.Finding{}, fmt.Errorf("probe %s: %w", announced.Target, err)
	}
	d := x.driver.On(a.Target)
	p := Probe{
		Host: x.host.Connection, Guest: a.Guest, Before: announced.Observed, ExitStatus: exitStatus, Log: log,
		Attempt: a, NoEffect: d.NoEffect, Decide: d.Probe,
	}
	decide := p.run
	if a.TaskType == "" {
		decide = func(ctx context.Context) (host.Finding, error) { return d.Probe(ctx, &p) }
	}
	f, err := decide(ctx)
	if err != nil {
		return host.Finding{}, fmt.Errorf("probe %s: %w", announced.Target, err)
	}
	for _, line := range p.Log {
		if f.Evidence.Effect == op.EffectNone && api.MatchAny(d.SideEffects, line) {
			return newFinding(op.EffectPartial, nil, fmt.Sprintf("the task ended with %q before it changed the guest", api.Clip(p.ExitStatus)),
				"but its log reports an earlier change: "+api.ClipTo(line, api.MaxReason)), nil
		}
	}
	return f, nil
}

// Executors returns an executor for each class.
func (h *Launcher) Executors() map[op.Class]host.Executor {
	all := map[op.Class]host.Executor{op.HostCall: callExecutor{h}}
	for _, c := range drivers() {
		all[c.Class] = &executor{host: h, driver: c}
	}
	return all
}

// Fence implements host.Executor. An error means that the announcement is invalid or ctx has ended.
func (x *executor) Fence(ctx context.Context, announced *op.Launching, recorded *op.Fenced) (host.Fence, error) {
	t, err := x.announced(announced)
	if err != nil {
		return host.Fence{}, fmt.Errorf("fence: %w", err)
	}
	if t.Token, err = x.host.tokenOf(announced); err != nil {
		return host.Fence{}, fmt.Errorf("fence: %w", err)
	}
	if t.requestDescription().Must["digest"] != "" {
		return invalidateDigest(ctx, x.host.Connection, t)
	}
	return raiseFence(ctx, x.host.Connection, t, recorded)
}

// LiftFence implements host.Executor.
func (x *executor) LiftFence(ctx context.Context, announced *op.Launching, fenced *op.Fenced, notBefore time.Time) (host.Lifting, error) {
	t, err := x.announced(announced)
	if err != nil {
		return host.Lifting{}, fmt.Errorf("lift the fence: %w", err)
	}
	l, err := liftFence(ctx, x.host.Connection, t, fenced.Protection, notBefore)
	if err != nil {
		return host.Lifting{}, fmt.Errorf("lift the fence of %s: %w", announced.Target, err)
	}
	return l, nil
}
