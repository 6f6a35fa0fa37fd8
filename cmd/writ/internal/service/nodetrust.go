package service

import (
	"context"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
)

// nodeCertificatesEvery is how often the service looks at the certificate of every node.
const nodeCertificatesEvery = time.Minute

// watchNodeCertificates connects to every node, also to idle ones. So a new certificate is vouched for while another node is
// still trusted, and people hear of an untrusted one before an operation needs that node.
func (s *Service) watchNodeCertificates(ctx context.Context) error {
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		for (clock.System{}).Wait(ctx, nodeCertificatesEvery) == nil {
			s.lookAtNodeCertificates(ctx)
		}
	})
	return nil
}

// lookAtNodeCertificates sends no request. s.trust notes the result of each handshake.
func (s *Service) lookAtNodeCertificates(ctx context.Context) { s.host.CheckConnections(ctx) }

// untrustedNodes lists the nodes whose certificates are refused.
func (s *Service) untrustedNodes(context.Context) ([]attention.Entry, error) {
	if s.trust == nil {
		return nil, nil
	}
	var entries []attention.Entry
	for _, e := range s.trust.Untrusted() {
		entries = append(entries, attention.Entry{
			Kind: attention.Node, Subject: e.Address + " " + e.Fingerprint, Text: e.Problem(), Remedy: "Run " + e.Command,
		})
	}
	return entries, nil
}
