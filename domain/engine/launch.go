package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/internal/turns"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// launch sends the request. The outcome of a canceled request is unknown, so only the adapter's own timeout and the end of
// Stop's grace end it early.
func (e *Engine) launch(l *liveJob, c job.Launch) job.LaunchDone {
	if why := e.obstacleToLaunch(c); why.Exists() {
		return job.LaunchDone{NotSent: why.String(), LedgerSilent: why.On(leader.FieldLedger)}
	}

	x := e.cfg.Executors[c.Announced.Class]
	if x == nil {
		return job.LaunchDone{Err: host.Definite(host.ErrClassNotSupported)}
	}

	ctx := e.withLastLook(l.traceContext(e.running), l)
	launched := make(chan job.LaunchDone, 1)
	d := &departure{engine: e, job: *l.job, launch: c, turn: l.turn}
	go func() {
		upid, err := x.Launch(ctx, d.attempt(), c.Announced)
		launched <- job.LaunchDone{UPID: upid, Err: err, NodeTime: d.nodeTime}
	}()

	select {
	case done := <-launched:
		if host.IsOtherCopy(done.Err) {
			e.elector.ReportOtherCopy(c.Epoch, done.Err)
		}
		e.reportLaunch(c.Attempt)
		return done
	case <-e.running.Done():
		// The adapter may still be revoking its token at a silent host, which Stop can't wait for. This is the same as a crash: the error
		// is ambiguous, so the op stays launching, and the next leader fences it before it draws any conclusion.
		return job.LaunchDone{Err: errors.New("the service stopped before the host answered")}
	}
}

func (e *Engine) obstacleToLaunch(c job.Launch) op.Obstacle {
	// The host may have dropped this op's credential (recovery_tokens.go). This check comes first, because a comparison suspends
	// launching before it counts as done.
	if c.FromBin && !e.detector.ComparedWithHost(comparedWithin) {
		return op.Because("the host has not confirmed lately that this ledger is the newest copy")
	}
	return e.elector.ObstacleToSending(c.Epoch)
}

// A departure holds the checks of a call between its announcement and the moment when it leaves. The executor runs them one at a time.
type departure struct {
	engine   *Engine
	job      job.Job // a copy, because the job moves on if the engine is killed
	launch   job.Launch
	turn     *turns.Turn // may be nil
	nodeTime int64       // see job.LaunchDone
}

// attempt returns the attempt with the checks.
func (d *departure) attempt() host.Attempt {
	a := d.launch.Attempt
	a.AfterToken = d.afterToken
	a.BeforeSend = d.beforeSend
	a.OnLeaving = d.onLeaving
	return a
}

// maxSurveyAge is how old an op's knowledge of other guests may be when its call leaves.
func (d *departure) maxSurveyAge() time.Duration {
	return d.engine.cfg.Timing.StaleSurvey + d.engine.cfg.Timing.StaleLook
}

// afterToken looks again if a slow token has let the survey go stale. It leaves time for the executor's last steps.
func (d *departure) afterToken(ctx context.Context) error {
	if d.job.SurveyAge(d.engine.detector.Now()) <= d.maxSurveyAge()-d.engine.cfg.Timing.StaleLook/2 {
		return nil
	}
	return d.recheck(ctx)
}

// beforeSend looks again if a delegate has let the last look go stale.
func (d *departure) beforeSend(ctx context.Context) error {
	if !d.job.LookIsStale(d.engine.detector.Now()) {
		return nil
	}
	return d.recheck(ctx)
}

func (d *departure) recheck(ctx context.Context) (err error) {
	e := d.engine
	l := newLiveJob(&d.job)
	d.nodeTime, err = d.job.Recheck(e.detector.Now, func(cmd job.Command) job.Result {
		res, _ := e.carryOut(ctx, l, cmd) // after a kill, the nil result ends the look
		return res
	})
	if err != nil {
		return err
	}

	// Last, because another instance may have taken over during the look.
	if why := e.obstacleToLaunch(d.launch); why.Exists() { //nolint:contextcheck // it has its own timeout
		return &host.WithheldError{Why: why.String()}
	}
	return nil
}

// onLeaving ends the op's turn, and stops a call that this process has held for too long, for example because it hung.
func (d *departure) onLeaving() error {
	d.turn.End()

	if why := d.engine.elector.ObstacleToLeaving(d.launch.Epoch); why.Exists() {
		return &host.WithheldError{Why: why.String()}
	}

	if age := d.job.SurveyAge(d.engine.detector.Now()); age > d.maxSurveyAge() {
		why := fmt.Sprintf("the host is slow or busy: what writ knew of other guests was %s old when the call was ready, %s are allowed",
			age.Round(time.Millisecond), d.maxSurveyAge())
		return &host.WithheldError{Why: why}
	}
	return nil
}

func (e *Engine) reportLaunch(a host.Attempt) {
	if e.cfg.OpLaunched == nil {
		return
	}

	ctx, cancel := context.WithTimeout(e.running, e.cfg.AppendTimeout)
	defer cancel()

	if err := e.cfg.OpLaunched(ctx, a.Nonce, a.Intent); err != nil {
		e.cfg.Log.Warn("can't update the clients' records after a launch", "class", a.Intent.Class, "err", err)
	}
}
