package service

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/notice"
)

// attentionTimeout leaves writ status time to answer within ten seconds.
const attentionTimeout = 5 * time.Second

// attention returns what needs attention now.
func (s *Service) attention(ctx context.Context) []attention.Entry {
	return s.collectAttention(ctx, hostReads{
		check: s.checkHost, recovery: s.api.Recovery, bin: s.binAttention, release: s.releases.attention,
	})
}

// attentionWithoutHost is attention for metrics. It uses what the service already knows about the host.
func (s *Service) attentionWithoutHost(ctx context.Context) []attention.Entry {
	return s.collectAttention(ctx, hostReads{
		check: s.hostHealth.recall, recovery: s.api.RecoveryWithoutHost,
		bin: s.recordedBinAttention, release: s.releases.recordedAttention,
	})
}

// hostReads are the sources of attention that may call the host.
type hostReads struct {
	check        func(context.Context) error
	recovery     ops.RecoveryReader
	bin, release func(context.Context) ([]attention.Entry, error)
}

func (s *Service) collectAttention(ctx context.Context, host hostReads) []attention.Entry {
	ctx, cancel := context.WithTimeoutCause(ctx, attentionTimeout, errors.New("no answer in time"))
	defer cancel()
	all := attention.Collect(ctx, s.attentionSources(host))
	for i := range all {
		all[i].Text = notice.Plain(all[i].Text)
	}
	return all
}

// attentionSources lists everything that can need attention.
func (s *Service) attentionSources(host hostReads) []attention.Source {
	return []attention.Source{
		readinessSource(attention.Ledger, "ledger", s.Store.Health,
			"The service can't reach its ledger, so nothing runs, and requests and the recycle bin are unknown",
			"Check the ledger's database or disk. "+attention.RunDoctor),
		readinessSource(attention.Host, "host", host.check, "The service can't reach Proxmox VE", attention.RunDoctor),
		readinessSource(attention.NotReady, "disk", func(context.Context) error { return s.checkDiskSpace() },
			"The service isn't ready: the ledger's disk has no room for new operations", "Free some space on that disk"),
		readinessSource(attention.NotReady, "mark", func(context.Context) error { return s.engine.MarkUnsaved() },
			"The service isn't ready: it can't save its high-water mark", attention.RunDoctor),
		readinessSource(attention.NotReady, "views", s.checkViews,
			"The service isn't ready: its lists are being rebuilt, and may be incomplete", "Wait. If it lasts, see the service's log"),
		{About: "whether operations can start", Read: s.launchingAttention},
		{About: "running operations", Read: opsAttention(host.recovery)},
		{About: "the freeze", Read: s.freezeAttention},
		{About: "open requests", Read: s.requestsAttention},
		{About: "the recycle bin", Read: host.bin},
		{About: "the policy", Read: s.policyAttention},
		{About: "the service's certificates", Read: s.certificateAttention},
		{About: "the nodes' certificates", Read: s.untrustedNodes},
		{About: "the callers' tokens", Read: s.tokenAttention},
		{About: "the token for Proxmox VE", Read: s.hostTokenAttention},
		{About: "the host's release", Read: host.release},
	}
}

// readinessSource lists a failing check of readiness. Every caller may see the entry, so it leaves out the error.
func readinessSource(kind attention.Kind, name string, check func(context.Context) error, text, remedy string) attention.Source {
	return attention.Source{
		Read:    func(ctx context.Context) ([]attention.Entry, error) { return nil, check(ctx) },
		Failure: attention.Entry{Kind: kind, Subject: name, Text: text, Remedy: remedy},
	}
}

func (s *Service) checkViews(context.Context) error {
	return errors.Join(viewReady(s.appliedKeys), viewReady(s.attemptsView), viewReady(s.inFlightView))
}

func (s *Service) launchingAttention(context.Context) ([]attention.Entry, error) {
	if why := s.engine.Suspended(); why != nil {
		remedy := "Find the cause, then restart the service. See writ recovery ls"
		if _, passes := errors.AsType[*leader.TemporaryError](why); passes {
			remedy = "Operations resume once the cause is gone. See writ recovery ls"
		}
		return []attention.Entry{{
			Kind: attention.Halted, Text: "No operation starts: " + why.Error(), Remedy: remedy, Notify: attention.Elsewhere,
		}}, nil
	}
	if route.Ended(s.Ready()) {
		return nil, nil
	}
	if name := s.engine.Leadership().Leader; name != "" {
		return []attention.Entry{{
			Kind: attention.Standby, Subject: name, Text: "This instance is a standby, and the leader is " + name,
			Remedy: "Send requests and approvals to the leader", Notify: attention.Elsewhere,
		}}, nil
	}
	return []attention.Entry{{
		Kind: attention.NotReady, Subject: "starting", Text: "The service isn't ready: it has just started, or is taking over",
		Remedy: "Wait a minute. If it lasts, see the service's log", Notify: attention.IfLasting,
	}}, nil
}
