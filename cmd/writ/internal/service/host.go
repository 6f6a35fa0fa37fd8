package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

func (s *Service) openHost(context.Context) error {
	var observe api.Observer
	if s.tracer != nil {
		observe = s.tracer.HostCall
	}
	s.trust = hosttrust.ForService(s.opts.Config, s.opts.Log)
	var err error
	if s.host, err = pvehost.OpenObserved(s.opts.Config, s.opts.Log, observe, s.trust); err != nil {
		return err
	}
	s.closers = append(s.closers, func() error { s.host.Close(); return nil })
	s.opts.Log.Info("requests to the host are sent", "credentials", string(s.host.Mode()), "as", s.sender())
	return nil
}

// sender returns the user or token that destructive requests are sent as.
func (s *Service) sender() string {
	if s.host.Mode() == access.ModeAttempt {
		return s.opts.Config.Host.Proxmox.User
	}
	return s.host.Credential()
}
