package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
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

	mu sync.Mutex // guards launched
	// launched has the op ids whose request was sent, each with its tokenIssuer.rereadAt.
	launched map[string]time.Time
}

// NewLauncher makes a launcher. Without the password of root@pam it can't wipe disks.
func NewLauncher(f *Connection, timeout time.Duration, wipePassword api.Secret, log *slog.Logger) *Launcher {
	l := &Launcher{Connection: f, Timeout: timeout, log: log, launched: make(map[string]time.Time)}
	if wipePassword != "" {
		l.root = &rootLogin{password: wipePassword}
	}
	return l
}

// Launch implements host.Executor. The process sends the request of an op id at most once. A second call returns an
// ambiguous error, as the first may have taken effect.
//
// It first logs root@pam in to wipe a disk, or makes the attempt's token in ModeAttempt. Then an *host.OtherCopyError
// is possible, which is neither definite nor about this process's request.
func (x *executor) Launch(ctx context.Context, a host.Attempt, announced *op.Launching) (string, error) {
	ctx = inventory.WithPriority(ctx)
	upid, err := x.launch(api.ReadAgain(ctx), a, announced, host.LookOf(ctx))
	if host.IsDefinite(err) && api.Unavailable(err) {
		err = host.Unreached(err)
	}
	return upid, err
}

func (x *executor) launch(ctx context.Context, a host.Attempt, announced *op.Launching, look *host.Look) (string, error) {
	h := x.host
	t, err := x.checkAnnounced(a, announced)
	if err != nil {
		return "", host.Definite(fmt.Errorf("launch: refused before anything was sent: %w", err))
	}

	log := h.log.With("op_id", announced.OpID, "attempt", announced.Attempt, "node", t.Node, "target", t.Target.String(),
		"mode", h.Service.Mode())
	isFirst := h.claimLaunch(announced.OpID)
	if !isFirst {
		log.Error("a second launch of one attempt was refused")
		return "", fmt.Errorf("launch: the request of op id %s may already have been sent, and its outcome is unknown",
			announced.OpID)
	}

	d := x.driver.On(t.Target)
	as := h.Token

	// Marking a guest for the recycle bin may reuse earlier reads, and so may its pins. A destroy from there needs new ones.
	if t.Class == op.GuestSetAside || t.Class.ChangesPin() {
		t.recheck = cmp.Or(look, new(host.Look))
	} else if inBin(t) {
		t.recheck = new(host.Look)
	}

	var p *tokenIssuer
	switch {
	case t.ByRoot:
		as, err = h.asRoot(ctx, d, t, a.ExpiresAt)
	case h.Service != nil:
		p = h.tokenIssuer(d, t, a)
		as, err = p.issue(ctx)
		h.noteReread(announced.OpID, p.rereadAt)
	}
	if err != nil {
		log.Warn("launch was not prepared, the request was not sent", "definite", host.IsDefinite(err), "err", err)
		return "", fmt.Errorf("prepare the launch: %w", err)
	}

	return x.openAndSend(ctx, a, t, as, p, log)
}

// openAndSend takes the steps that must come right before the request, and sends it.
func (x *executor) openAndSend(
	ctx context.Context, a host.Attempt, t Attempt, as *api.Credential, p *tokenIssuer, log *slog.Logger,
) (upid string, err error) {
	if err := afterToken(ctx, a); err != nil {
		if p != nil {
			p.discard(ctx)
		}
		return "", err
	}

	var isOpen bool
	var unready error
	to := delegation{delegate: a.Delegate, check: a.BeforeSend, leave: func() error { return onLeaving(a) }}
	to.prepare = func(ctx context.Context) error {
		if inBin(t) {
			unready = x.host.openBin(ctx, t, p)
			if unready != nil {
				return unready
			}
			isOpen = true
		}

		unready = x.host.stayedOff(ctx, a, t)
		if unready != nil && p != nil {
			p.discard(ctx)
		}
		return unready
	}

	// A guest in the recycle bin stays protected while a delegate is working. Only Send can destroy it, and Send prepares for itself.
	if to.delegate == nil || !inBin(t) {
		err = to.prepare(ctx)
	}
	if err == nil {
		upid, err = x.send(ctx, to, t, as, p, log)
	}

	// After an ambiguous error the destroy may be running, so nothing is undone.
	if !host.IsDefinite(err) {
		return upid, err
	}

	if isOpen { // otherwise people may have removed the protection to keep the guest
		x.host.closeBin(ctx, t, log)
	}
	return "", cmp.Or(unready, err) // unready says whether the guest gets another attempt
}

// afterToken runs the attempt's check of that name. Its error means that nothing was sent.
func afterToken(ctx context.Context, a host.Attempt) error {
	if a.AfterToken == nil {
		return nil
	}
	if err := a.AfterToken(ctx); err != nil {
		return host.Unreached(err)
	}
	return nil
}

// onLeaving runs the attempt's check of that name.
func onLeaving(a host.Attempt) error {
	if a.OnLeaving == nil {
		return nil
	}
	return a.OnLeaving()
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

// send sends the announced request with a credential. p is its issuer, or nil for a shared token or root's ticket.
func (x *executor) send(
	ctx context.Context, to delegation, t Attempt, as *api.Credential, p *tokenIssuer, log *slog.Logger,
) (string, error) {
	h := x.host
	d := x.driver.On(t.Target)
	announced := t.Announced

	m, err := x.readyMutation(ctx, t, as)
	if err != nil {
		if p != nil {
			p.discard(ctx)
		}
		return "", err
	}

	// From here until the answer is read, the host may have started the task without anyone here knowing.
	body, err := x.deliver(ctx, to, t, m, as)
	if t.TaskType == "" && inventory.MayHaveWritten(err) {
		switch f, unread := x.Probe(ctx, announced, "", nil); {
		case unread == nil && f.Evidence.Effect == op.EffectDone:
			log.Warn("the host has reported an error after it had written the change", "err", err)
			err = nil
		case api.AsStatus(err).Status == http.StatusBadRequest && (unread != nil || f.Evidence.Effect != op.EffectNone):
			log.Warn("launch failed", "definite", false, "err", err)
			return "", fmt.Errorf("launch as %s: %v; yet the guest's configuration may have been changed",
				announced.Credential, err)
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

// readyMutation prepares the target, if its class needs that, and returns the complete request.
func (x *executor) readyMutation(ctx context.Context, t Attempt, as *api.Credential) (m api.Mutation, err error) {
	d := x.driver.On(t.Target)
	if d.Prepare != nil {
		if err := d.Prepare(ctx, x.host, t, as); err != nil {
			return m, err
		}
	}

	m = d.Mutation(t)
	if d.Complete != nil {
		m.Request, err = d.Complete(host.WithLook(ctx, t.recheck), x.host.Cluster, t)
		if err != nil {
			return m, host.Definite(fmt.Errorf("complete the request: %w", err))
		}
	}
	return m, nil
}

// deliver sends a mutation, once, and returns the body of the host's answer. An ordinary destroy leaves writ here.
func (x *executor) deliver(ctx context.Context, to delegation, t Attempt, m api.Mutation, as *api.Credential) ([]byte, error) {
	if err := to.leave(); err != nil {
		return nil, withheld(m, err)
	}

	if to.delegate != nil {
		return x.sendThroughDelegate(ctx, to, t, m, as)
	}
	return x.host.Send(ctx, x.host.At(t.Node), m, as, x.host.Timeout)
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
			return fmt.Errorf("%v; yet the guest may have been changed: then the call was delivered more than once", refusal)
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
		return fmt.Errorf("%v; yet the host has a task (%s) that a person has started, or the attempt: "+
			"the call was then delivered more than once",
			refusal, api.Clip(s.UPIDs[0]))
	}
	return fmt.Errorf("%v; yet the host has a task of the attempt (%s): the call was delivered more than once",
		refusal, api.Clip(s.UPIDs[0]))
}

// claimLaunch reports true once per op id in the life of the process, which allows sending its request.
func (h *Launcher) claimLaunch(opID string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()

	if _, claimed := h.launched[opID]; claimed {
		return false
	}

	h.launched[opID] = time.Time{}
	return true
}

func (h *Launcher) noteReread(opID string, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.launched[opID] = at
}

// rereadAt returns when this process began to read an attempt's target after the wait for its token, by the node's clock. It is zero
// if there was no such read, and after a restart.
func (h *Launcher) rereadAt(opID string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.launched[opID]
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

	want := api.UPID{
		Node: a.Node, PID: u.PID, PStart: u.PStart, Start: u.Start, Type: a.TaskType, ID: a.TaskID,
		User: a.Announced.Credential,
	}
	if u != want {
		return "", fmt.Errorf("its task %s is not %s %s of %s on node %s", api.Clip(text), want.Type, want.ID, want.User, want.Node)
	}
	return text, nil
}
