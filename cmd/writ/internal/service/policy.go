package service

import (
	"context"
	"errors"
	"fmt"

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
	if err := s.checkUndoIsSafe(file.Document); err != nil {
		return nil, err
	}
	policy, err := s.policies.Enforce(ctx, file.Document, file.Source)
	if err != nil {
		return nil, fmt.Errorf("put policy in force: %w", file.Explain(err))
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
