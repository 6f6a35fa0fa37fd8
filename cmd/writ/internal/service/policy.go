package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// ReloadPolicy reads the policy file and puts it in force. After an error the old policy stays in
// force.
func (s *Service) ReloadPolicy(ctx context.Context) (*gate.Policy, error) {
	return s.ReloadPolicyFile(ctx, op.Digest{})
}

// ReloadPolicyFile is ReloadPolicy for a file whose bytes have this digest. Only callers who can read the file know it,
// and editing the file changes it.
func (s *Service) ReloadPolicyFile(ctx context.Context, source op.Digest) (*gate.Policy, error) {
	if lead := s.engine.Leadership(); !lead.Leads {
		return nil, fmt.Errorf("this instance is not the leader (%s): it reloads its policy when it takes over", lead.DescribeLeader())
	}
	return s.enforcePolicy(ctx, source)
}

// enforcePolicy accepts any file if source is zero.
func (s *Service) enforcePolicy(ctx context.Context, source op.Digest) (*gate.Policy, error) {
	file, err := config.ReadPolicy(s.opts.Config.Policy.Path)
	if err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	if !source.IsZero() && file.Source != source {
		return nil, fmt.Errorf("%s has changed, or is another file than the one that the command has written", file.Path)
	}
	return s.enforceFile(ctx, file)
}

// enforceAtTakeover puts the file in force, unless that would undo another instance's change. Only an explicit reload does that.
func (s *Service) enforceAtTakeover(ctx context.Context) error {
	file, err := config.ReadPolicy(s.opts.Config.Policy.Path)
	if err != nil {
		return fmt.Errorf("policy: %w", err)
	}
	outdated, err := s.whyOutdated(ctx, file.Document)
	if err != nil {
		return err
	}
	if outdated == "" {
		_, err = s.enforceFile(ctx, file)
		return err
	}
	policy, err := s.policies.Adopt(ctx, s.checkUndoIsSafe)
	if err != nil {
		return err
	}
	s.opts.Log.Warn("going on under the ledger's policy, because the policy file "+outdated, "file", file.Path, "serial", policy.Serial())
	return nil
}

// whyOutdated returns why a file would undo another instance's change, or "". An embedded ledger has only one instance, even if
// that has got another name.
func (s *Service) whyOutdated(ctx context.Context, file gate.PolicyDocument) (string, error) {
	c := s.opts.Config
	if !c.Store.Remote() {
		return "", nil
	}
	history, err := s.pastPolicies.Read(ctx)
	return history.Outdated(file, c.Instance, clock.System{}.Now()), err
}

// removalsEvery is how often an instance looks for people whom another one has removed.
const removalsEvery = 2 * time.Second

// watchRemovals lets the instance refuse the tokens of removed people, even if its own tokens file still has them.
func (s *Service) watchRemovals(ctx context.Context) error {
	read := func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, leadershipTimeout)
		defer cancel()
		_, _ = s.pastPolicies.Read(ctx) // what was read before still counts, and the readiness check reports the ledger's errors
	}
	read(ctx)
	if !s.opts.Config.Store.Remote() {
		return nil
	}
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		for (clock.System{}).Wait(ctx, removalsEvery) == nil {
			read(ctx)
		}
	})
	return nil
}

func (s *Service) enforceFile(ctx context.Context, file *config.PolicyFile) (*gate.Policy, error) {
	if err := s.checkUndoIsSafe(file.Document); err != nil {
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

func (s *Service) checkUndoIsSafe(doc gate.PolicyDocument) error {
	if s.opts.Config.Host.Proxmox.User == "" && doc.HasUndo() {
		return errors.New("policy: undo needs a service user (host.proxmox.user): " +
			"without one, a lost request could destroy a guest that was kept")
	}
	return nil
}
