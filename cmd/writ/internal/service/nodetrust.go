package service

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
)

// nodeCertificatesEvery is how often the service looks at the certificate of every node.
const nodeCertificatesEvery = time.Minute

// nodeCertificates remembers when the last certificate of each node expires.
type nodeCertificates struct {
	service *Service

	mu       sync.Mutex
	notAfter map[string]time.Time // by the name in the metrics
}

// start connects to every node, also to idle ones. So a new certificate is vouched for while another node is
// still trusted, and people hear of an untrusted one before an operation needs that node.
func (c *nodeCertificates) start(_ context.Context, w *workers) error {
	w.every(nodeCertificatesEvery, c.look)
	return nil
}

// look sends no request. The service's trust notes the result of each handshake.
func (c *nodeCertificates) look(ctx context.Context) {
	for _, conn := range c.service.Host.CheckConnections(ctx) {
		name := "host" // at host.proxmox.url
		if conn.For != "" {
			name = "node " + conn.For
		}
		// After a failed handshake, the last certificate stays: it may have failed because it has expired.
		if conn.Certificate != nil {
			first := c.service.trust.FirstToExpire(hosttrust.AddressOf(conn.URL), conn.Certificate.Chain)
			c.note(name, first.NotAfter)
		}
	}
}

func (c *nodeCertificates) note(name string, notAfter time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.notAfter == nil {
		c.notAfter = make(map[string]time.Time)
	}
	c.notAfter[name] = notAfter
}

func (c *nodeCertificates) list() (all []metrics.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, notAfter := range c.notAfter {
		all = append(all, metrics.Certificate{Name: name, NotAfter: notAfter})
	}
	return all
}
