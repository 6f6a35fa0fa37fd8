package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/views/traceview"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/restore"
)

const (
	vetoesEvery = 2 * time.Second
	// vetoesRetry is the longest pause after a failure. Each write takes the lock of user.cfg, which destroys also need.
	vetoesRetry = 30 * time.Second
	// vetoesTimeout limits how long writ status and a stop wait for the host.
	vetoesTimeout = 3 * time.Second
)

// vetoes leaves a trace on the host for each keep, freeze, policy, revocation, and added or voided order.
type vetoes struct {
	service *Service
	traces  *restore.Traces // nil without a service user
	// listed holds the host's credentials from the last check for other copies. So missing a trace takes no further call.
	listed atomic.Pointer[[]string]
}

var _ drainer = (*vetoes)(nil)

func (v *vetoes) start(ctx context.Context, w *workers) (err error) {
	s := v.service
	if s.Host.Entries() == nil {
		return nil
	}
	v.traces, err = restore.NewTraces(ctx, s.Store.Store, s.Host.Entries(), s.provenance.Accepted, traceview.Index(s.views.of(traceview.View{})))
	if err != nil {
		return err
	}
	v.traces.MaintainAccepted(s.opts.Config.Host.Proxmox.User)
	w.run(func(ctx context.Context) {
		for pause := time.Duration(0); (clock.System{}).Wait(ctx, pause) == nil; {
			pause = min(2*pause+vetoesEvery, vetoesRetry)
			if v.sync(ctx) == nil {
				pause = vetoesEvery
			}
		}
	})
	return nil
}

func (v *vetoes) sync(ctx context.Context) error {
	if listed := v.listed.Swap(nil); listed != nil {
		v.traces.Compare(*listed)
	}

	var unrecorded error
	mayWrite := v.service.Engine.LeadsNewestCopy()
	if mayWrite {
		unrecorded = v.service.revocations.recordNoted(ctx)
	}
	return errors.Join(unrecorded, v.traces.Sync(ctx, mayWrite))
}

// witness writes the trace of a guest's event at once.
func (v *vetoes) witness(ctx context.Context, stream string, revision uint64) error {
	if v.traces == nil {
		return nil
	}
	if err := v.traces.Add(ctx, stream, revision); err != nil {
		return err
	}
	return v.sync(ctx)
}

// drain writes the last traces, because people may be stopping the service to roll its machine back.
func (v *vetoes) drain() func(context.Context) error {
	mayWrite := v.traces != nil && v.service.Engine.LeadsNewestCopy() // the term is about to end
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, vetoesTimeout)
		defer cancel()
		if !mayWrite {
			return nil
		}

		_ = v.service.revocations.recordNoted(ctx) // the notes stay for the next start
		if missing, _ := v.traces.Missing(ctx); missing {
			_ = v.traces.Sync(ctx, true) // the next leader tries again
		}
		return nil
	}
}

func (l look) vetoes(ctx context.Context) ([]attention.Entry, error) {
	if e := l.service.Engine; e.Leadership().IsHalted() && !e.LeadsNewestCopy() {
		return nil, nil // this entry warns against restoring, and an old copy's remedy is to put the newest one back
	}
	v := &l.service.vetoes
	if v.traces == nil {
		return nil, nil
	}
	var failure error
	if l.askHost {
		brief, cancel := context.WithTimeout(ctx, vetoesTimeout)
		defer cancel()
		failure = v.sync(brief)
	}
	switch missing, err := v.traces.Missing(ctx); {
	case missing:
		return []attention.Entry{attention.OfMissingTrace(failure)}, nil
	case err != nil:
		return nil, err
	}
	return nil, failure
}
