package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// ReloadPolicy reads the policy file and puts it in force. After an error the old policy stays in
// force, unless ctx has ended: that only ends the wait.
func (s *Service) ReloadPolicy(ctx context.Context) (*gate.Policy, error) {
	return s.ReloadPolicyFile(ctx, op.Digest{})
}

// ReloadPolicyFile is like ReloadPolicy, but the file's bytes must have this digest. Only callers who can read the file know the
// digest, and editing the file changes it.
func (s *Service) ReloadPolicyFile(ctx context.Context, source op.Digest) (*gate.Policy, error) {
	if lead := s.Engine.Leadership(); !lead.Leads {
		return nil, fmt.Errorf("this instance is not the leader (%s): it reloads its policy when it takes over", lead.DescribeLeader())
	}

	// A caller that leaves must not end the append. The policy would be on record but not in force, and nothing could run.
	recording, stop := context.WithCancel(context.WithoutCancel(ctx))
	var policy *gate.Policy
	ended := make(chan error, 1)
	go func() {
		defer stop()
		s.reloading.Lock() // otherwise a slow reload could record its file after a newer one
		defer s.reloading.Unlock()

		err := ctx.Err()
		if err == nil {
			policy, err = policyFile{s}.enforcePolicy(recording, source)
		}
		ended <- err
	}()
	go func() {
		select {
		case <-s.engineStopped:
			stop()
		case <-recording.Done():
		}
	}()

	select {
	case err := <-ended:
		return policy, err
	case <-ctx.Done():
		return nil, fmt.Errorf("the policy may still come into force: %w", ctx.Err())
	}
}

// A policyFile puts the configured file in force.
type policyFile struct{ service *Service }

// enforcePolicy accepts any file if source is zero.
func (f policyFile) enforcePolicy(ctx context.Context, source op.Digest) (*gate.Policy, error) {
	file, err := config.ReadPolicy(f.service.opts.Config.Policy.Path)
	if err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	if !source.IsZero() && file.Source != source {
		return nil, fmt.Errorf("%s has changed, or is another file than the one that the command has written", file.Path)
	}
	return f.enforceFile(ctx, file)
}

// enforceAtTakeover puts the file in force, unless it is invalid or would undo a change. The instance then goes on under the
// ledger's policy, so that people can still keep guests.
func (f policyFile) enforceAtTakeover(ctx context.Context) error {
	s := f.service
	history, err := s.pastPolicies.Read(ctx)
	if err != nil {
		return err
	}
	file, unfit := policychange.ReadForStart(s.opts.Config, history, s.provenance, clock.System{}.Now())
	if unfit == nil {
		_, err = f.enforceFile(ctx, file)
		return err
	}
	policy, err := s.policies.Adopt(ctx, f.checkUndoIsSafe)
	if err != nil {
		return errors.Join(unfit, err)
	}
	s.opts.Log.Warn("going on under the ledger's policy, because "+unfit.Error(), "file", s.opts.Config.Policy.Path, "serial", policy.Serial())
	return nil
}

func (f policyFile) enforceFile(ctx context.Context, file *config.PolicyFile) (*gate.Policy, error) {
	s := f.service
	if err := f.checkUndoIsSafe(file.Document); err != nil {
		return nil, err
	}
	policy, err := s.policies.Enforce(ctx, file.Document, file.Source)
	if err != nil {
		return nil, fmt.Errorf("put policy in force: %w", file.Explain(err))
	}
	if _, err := s.pastPolicies.Read(ctx); err != nil {
		s.opts.Log.Warn("can't read who was removed from the policy, so their tokens may still work", "err", err)
	}
	for _, w := range policy.Warnings() {
		s.opts.Log.Warn("the policy may allow more than is meant", "file", file.Path, "warning", w)
	}
	s.opts.Log.Info("policy in force", "file", file.Path, "serial", policy.Serial())
	return policy, nil
}

func (f policyFile) checkUndoIsSafe(doc gate.PolicyDocument) error {
	return policychange.CheckUndoIsSafe(f.service.opts.Config, doc)
}

// guestFacts reads what the policy's rules ask about a guest.
func (s *Service) guestFacts(ctx context.Context, vmid int) (op.Facts, error) {
	target, found, err := s.Host.FindGuest(ctx, vmid)
	if err != nil || !found {
		return op.Facts{}, err
	}
	return s.Host.Facts(ctx, target)
}

// findGuest reads the guest that has a VMID now.
func (s *Service) findGuest(ctx context.Context, vmid int) (op.Observed, error) {
	target, found, err := s.Host.FindGuest(ctx, vmid)
	if err != nil || !found {
		return op.Observed{}, err
	}
	return s.Host.ReadGuest(ctx, target)
}

// policyEvery is how often an instance looks for a policy that another one has put in force.
const policyEvery = 5 * time.Second

// A policyWatch keeps the gateway's policy up to date, so that a standby has it when the database fails.
type policyWatch struct{ service *Service }

func (p policyWatch) start(_ context.Context, w *workers) error {
	s := p.service
	if c := s.opts.Config; c.Serve.ProxmoxListen == "" || !c.Store.Remote() {
		return nil
	}

	refresh := func(ctx context.Context) { s.gateway.lastPolicy(ctx) }
	w.run(refresh) // as a worker, because only the election shows whether the ledger is an old copy
	w.every(policyEvery, refresh)
	return nil
}

// removalsEvery is how often an instance looks for people whom another one has removed.
const removalsEvery = 2 * time.Second

// A removalsWatch lets the instance refuse the tokens of removed people, even if its own tokens file still has them.
type removalsWatch struct{ service *Service }

func (r removalsWatch) start(ctx context.Context, w *workers) error {
	read := func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, leadershipTimeout)
		defer cancel()
		_, _ = r.service.pastPolicies.Read(ctx) // what was read before still counts, and the readiness check reports the ledger's errors
	}
	read(ctx)
	if !r.service.opts.Config.Store.Remote() {
		return nil
	}
	w.every(removalsEvery, read)
	return nil
}
