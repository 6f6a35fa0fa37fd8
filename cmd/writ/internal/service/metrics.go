package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/certchain"
	"github.com/writ-pve/writ/projections"
)

// metricSources reads the service's state for the metrics.
type metricSources struct{ service *Service }

func (m metricSources) register() {
	s := m.service
	var room func() (free, total uint64, err error)
	var kept func() (uint64, error)
	var syncs func() (count uint64, within map[float64]uint64, sum float64)
	if s.Store.Embedded != nil {
		room, syncs = s.Store.Embedded.DiskSpace, s.Store.Embedded.SyncTimes
		kept = func() (uint64, error) {
			space, err := ledger.SpaceOf(s.Store.Embedded, s.opts.Config.Limits.DiskReserve)
			return uint64(space.Kept()), err
		}
	}
	views, filters := make(map[string]func() projections.Lag), make(map[string]eventstore.Filter)
	for name, v := range s.views.byName {
		views[name], filters[name] = v.Lag, v.Filter()
	}
	s.metrics.Watch(metrics.Sources{
		Engine: s.Engine, Queue: s.views.opsInFlight, QueueLimit: s.opts.Config.Limits.Queue, DiskSpace: room, Kept: kept, Syncs: syncs,
		HostUsers: s.userConfig.lastSize, Views: views, ViewFilters: filters, Attention: s.attentionWithoutHost,
		OpenRequests: s.Desk.ListOpen, Bin: m.bin, Certificates: m.certificates, Newest: s.Store.Newest,
		Checks: func(ctx context.Context) map[string]bool { return s.api.Checks(ctx) },
	})
}

func (m metricSources) bin(ctx context.Context) ([]request.Recycled, error) {
	guests, _, err := m.service.Desk.ListBin(ctx, request.Caller{Name: "metrics", ReadsAll: true})
	return guests, err
}

// certificates returns the service's own certificates as their files hold them now, and those that others have last shown.
func (m metricSources) certificates() (all []metrics.Certificate) {
	add := func(name, certFile, keyFile string) {
		if certFile == "" {
			return
		}
		if cert, err := files.ReadKeyPair(certFile, keyFile); err == nil {
			all = append(all, metrics.Certificate{Name: name, NotAfter: certchain.FirstToExpire(certchain.Of(cert)).NotAfter})
		}
	}
	c := m.service.opts.Config
	add("api", c.TLS.CertFile, c.TLS.KeyFile)
	add("gateway", c.Serve.ProxmoxTLS.CertFile, c.Serve.ProxmoxTLS.KeyFile)
	add("events", c.Serve.EventsTLS.CertFile, c.Serve.EventsTLS.KeyFile)
	for _, to := range c.Notify {
		add("notify "+to.Name, to.CertFile, to.KeyFile)
	}
	if cert := m.service.Store.Certificate(); cert != nil {
		all = append(all, metrics.Certificate{Name: "database", NotAfter: cert.NotAfter})
	}
	return append(all, m.service.nodeCertificates.list()...)
}
