package service

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
)

// requesterWarnings warns if the policy doesn't know a writ's requester. The gate reports problems
// with signatures.
func (h *httpServer) requesterWarnings(ctx context.Context, envelope []byte) []string {
	policy, err := h.service.policyInForce(ctx)
	if err != nil {
		return nil
	}
	file, err := writfile.ParseFile(envelope)
	if err != nil {
		return nil
	}
	if d := policy.Document().WarnAboutRequester(file.Terms().RequestedBy); d != nil {
		return []string{d.Error()}
	}
	return nil
}
