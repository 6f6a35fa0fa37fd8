package engine

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// findTasks carries out a job's command.
func (r *recovery) findTasks(ctx context.Context, c job.FindTasks) job.TasksFound {
	x := r.cfg.Executors[c.Announced.Class]
	if x == nil {
		return job.TasksFound{Err: host.ErrClassNotSupported}
	}

	s, err := x.FindTasks(ctx, c.Announced)
	return job.TasksFound{Search: s, Err: err}
}

// raiseFence raises a fence, unless another writer has moved the op on while the host was answering
// questions. The op may have ended, and a fence would only delay the next one on the target.
func (r *recovery) raiseFence(ctx context.Context, o op.Op, c job.RaiseFence) job.Fenced {
	moved, err := r.movedOn(ctx, o)
	switch {
	case err != nil:
		return job.Fenced{Err: fmt.Errorf("the op's stream could not be read again: %w", err)}
	case moved:
		return job.Fenced{MovedOn: true}
	}

	f := r.raiseFenceOnHost(ctx, c)
	f.RestsOn = r.protectedBy(o, f.Fence)
	return f
}

// movedOn reports whether an op's stream has new events.
func (r *recovery) movedOn(ctx context.Context, o op.Op) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.AppendTimeout)
	defer cancel()

	rec, _, err := journal.NewAppender(r.cfg.Store, o.Nonce.Stream()).Head(ctx)
	return rec.Revision+1 != o.Tail.Next, err
}

func (r *recovery) raiseFenceOnHost(ctx context.Context, c job.RaiseFence) job.Fenced {
	x := r.cfg.Executors[c.Announced.Class]
	if x == nil {
		return job.Fenced{Err: host.ErrClassNotSupported}
	}

	f, err := x.Fence(ctx, c.Announced, c.Recorded)
	return job.Fenced{Fence: f, Err: err}
}

// takeTask records that a task belongs to an attempt, as the first event of the task's own stream. It may be
// repeated after an error.
func (r *recovery) takeTask(ctx context.Context, c job.TakeTask) job.TaskTaken {
	if other, err := r.isOtherAttemptsTask(ctx, c); other || err != nil {
		return job.TaskTaken{Err: err}
	}

	stream := op.UPIDStream(c.UPID)
	data, err := op.Marshal(op.UPIDAdopted{
		UPID: c.UPID, OpID: c.OpID, Agent: r.cfg.Identity.Site.Agent, Instance: r.cfg.Identity.Instance, At: r.cfg.Clock.Now().UTC(),
	})
	if err != nil {
		return job.TaskTaken{Err: err}
	}
	rec, _, err := op.Tail{}.Seal(string(r.cfg.Store.LedgerID()), stream, c.OpID, op.TypeUPIDAdopted, data)
	if err != nil {
		return job.TaskTaken{Err: err}
	}

	switch done := journal.AppendRecord(ctx, r.cfg.Store, stream, rec); done.Outcome {
	case journal.AppendOK:
		return job.TaskTaken{Ours: true}
	case journal.AppendRefused, journal.AppendUnknown:
		return job.TaskTaken{Err: done.Err}
	case journal.AppendLost:
	}

	// The task is taken, perhaps by this very attempt before a crash.
	head, err := r.cfg.Store.Head(ctx, eventstore.StreamID(stream))
	if err != nil {
		return job.TaskTaken{Err: err}
	}
	var taken op.UPIDAdopted
	if err := op.Unmarshal(head.Data, &taken); err != nil {
		return job.TaskTaken{Err: fmt.Errorf("stream %s: %w", stream, err)}
	}
	return job.TaskTaken{Ours: taken.OpID == c.OpID}
}

// isOtherAttemptsTask reports whether a task is on record as another attempt's, or can belong to one on the same target
// that people settled before its task was known. The times of attempts don't tell, as a late request starts
// its task late. This reads the whole ledger, but is rarely needed.
func (r *recovery) isOtherAttemptsTask(ctx context.Context, c job.TakeTask) (bool, error) {
	known := make(map[string]bool) // ids of attempts whose task is on record
	for rec, err := range r.cfg.Store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if err != nil {
			return false, err
		}
		if rec.Type == op.TypeStarted || rec.Type == op.TypeLaunching || rec.Type == op.TypeVoided {
			continue
		}

		ev, err := op.Decode(rec.Type, rec.Data)
		if err != nil {
			continue // a corrupt stream only affects its own op
		}

		h := op.HeaderOf(ev)
		settled := false
		switch ev := ev.(type) {
		case *op.TaskRunning:
			if ev.UPID == c.UPID && h.OpID != c.OpID {
				return true, nil
			}
			known[h.OpID] = ev.UPID != ""
		case *op.Failed:
			settled = ev.Resolution != nil
		case *op.Succeeded:
			settled = ev.Resolution != nil
		}

		if settled && !known[h.OpID] && h.Target.Key() == c.Target.Key() {
			return true, nil
		}
	}
	return false, nil
}

// probe carries out a job's command.
func (r *recovery) probe(ctx context.Context, c job.ProbeHost) job.Probed {
	x := r.cfg.Executors[c.Announced.Class]
	if x == nil {
		return job.Probed{Err: host.ErrClassNotSupported}
	}

	f, err := x.Probe(ctx, c.Announced, c.ExitStatus, c.Log)
	return job.Probed{Finding: f, Err: err}
}
