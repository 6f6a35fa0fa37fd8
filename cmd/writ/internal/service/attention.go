package service

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/notice"
)

// attentionTimeout leaves writ status time to answer within ten seconds.
const attentionTimeout = 5 * time.Second

// attention returns what needs attention now.
func (s *Service) attention(ctx context.Context) []attention.Entry {
	return look{service: s, now: clock.System{}.Now(), askHost: true}.collect(ctx)
}

// attentionWithoutHost is like attention, but uses what the service already knows about the host. Metrics and notices call it.
func (s *Service) attentionWithoutHost(ctx context.Context) []attention.Entry {
	return look{service: s, now: clock.System{}.Now()}.collect(ctx)
}

func (l look) collect(ctx context.Context) []attention.Entry {
	ctx, cancel := context.WithTimeoutCause(ctx, attentionTimeout, errors.New("no answer in time"))
	defer cancel()
	all := attention.Collect(ctx, l.sources())
	for i := range all {
		all[i].Text = notice.Plain(all[i].Text)
	}
	return all
}

// sources lists everything that can need attention.
func (l look) sources() []attention.Source {
	s := l.service
	readiness := attention.Readiness{
		Ledger: s.Store.Health, Host: l.host, Views: s.views.checkUnlessStopped,
		Disk: func(context.Context) error { return s.checkDiskSpace() },
		Mark: func(context.Context) error { return s.Engine.MarkUnsaved() },
	}

	return append(readiness.Sources(), []attention.Source{
		{About: "whether operations can start", Read: l.instance},
		{About: "the cluster's nodes and writ's rights", Read: l.checkup, NeedsHost: true},
		{About: "the traces of keeps, voids and freezes", Read: l.vetoes, NeedsHost: true},
		{About: "the size of the host's user.cfg", Read: s.userConfig.attention},
		{About: "the ledger's version", Read: l.newerFormat},
		{About: "the other instances", Read: l.otherInstances},
		{About: "background work", Read: l.backgroundWork},
		{About: "the views", Read: s.views.attention},
		{About: "the certificate's renewal", Read: l.renewal},
		{About: "notices", Read: l.notices},
		{About: "running operations", Read: l.ops},
		{About: "failed operations", Read: l.endedOps},
		{About: "standing orders", Read: l.standingOrders},
		{About: "open requests", Read: l.requests},
		{About: "the recycle bin", Read: l.bin},
		{About: "disks that were left behind", Read: l.leftovers},
		{About: "the guests that a restore has found", Read: l.restore, NeedsHost: true},
		{About: "the policy", Read: l.policy},
		{About: "the service's certificates", Read: l.ownCertificates},
		{About: "the database's certificate", Read: l.databaseCertificate},
		{About: "the nodes' certificates", Read: l.untrustedNodes},
		{About: "the callers' tokens", Read: l.callerTokens},
		{About: "the token for Proxmox VE", Read: l.hostToken},
		{About: "the host's release", Read: l.release},
	}...)
}
