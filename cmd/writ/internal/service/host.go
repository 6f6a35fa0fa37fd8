package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
)

// A hostPart opens the client for Proxmox VE.
type hostPart struct{ service *Service }

var _ closer = hostPart{}

func (p hostPart) start(_ context.Context, w *workers) error {
	s := p.service
	var observe api.Observer
	if s.tracer != nil {
		observe = s.tracer.HostCall
	}
	s.trust = trustfiles.ForService(s.opts.Config, s.opts.Log)
	var err error
	if s.Host, err = pvehost.OpenObserved(s.opts.Config, s.opts.Log, observe, s.trust); err != nil {
		return err
	}
	if len(s.Host.Nodes) > 1 {
		w.run(s.followFront)
	}
	s.opts.Log.Info("requests to the host are sent", "credentials", string(s.Host.Mode()), "as", p.sender())
	return nil
}

// sender returns the user or token that destructive requests are sent as.
func (p hostPart) sender() string {
	s := p.service
	if s.Host.Mode() == access.ModeAttempt {
		return s.opts.Config.Host.Proxmox.User
	}
	return s.Host.Credential()
}

func (p hostPart) close() error {
	if p.service.Host != nil {
		p.service.Host.Close()
	}
	return nil
}
