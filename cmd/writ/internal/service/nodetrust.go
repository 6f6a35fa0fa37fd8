package service

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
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
func (s *Service) lookAtNodeCertificates(ctx context.Context) {
	for _, c := range s.host.CheckConnections(ctx) {
		name := "host" // at host.proxmox.url
		if c.For != "" {
			name = "node " + c.For
		}
		// After a failed handshake, the last certificate stays: it may have failed because it has expired.
		if c.Certificate != nil {
			s.nodeCertificates.note(name, c.Certificate.NotAfter)
		}
	}
}

// shownCertificates remembers when the last certificate of each node expires.
type shownCertificates struct {
	mu       sync.Mutex
	notAfter map[string]time.Time // by the name in the metrics
}

func (c *shownCertificates) note(name string, notAfter time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.notAfter == nil {
		c.notAfter = make(map[string]time.Time)
	}
	c.notAfter[name] = notAfter
}

func (c *shownCertificates) list() (all []metrics.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, notAfter := range c.notAfter {
		all = append(all, metrics.Certificate{Name: name, NotAfter: notAfter})
	}
	return all
}
