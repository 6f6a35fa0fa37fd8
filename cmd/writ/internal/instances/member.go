package instances

import (
	"context"
	"crypto/rand"
	"slices"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A State is what an instance has to report.
type State struct {
	Problem op.InstanceProblem
	Gateway bool
	Digests op.InstanceDigests
}

// A Member reports one running instance, and follows the reports of the others. Only View may be called concurrently.
type Member struct {
	store   eventstore.Store
	reports *journal.Appender
	view    atomic.Pointer[View]

	// The last report that is known to be on record.
	last       op.InstanceReported
	revision   eventstore.Revision
	hadCompany bool // another instance was running then
}

// knowsPins ends the id of each process, as part of the frozen report. During a rolling upgrade, a leader of format 1 stops protecting
// backups once an instance reports without it.
const knowsPins = "-pins"

// NewMember returns the member for a process that has just started.
func NewMember(store eventstore.Store, name string, lease time.Duration, now time.Time) *Member {
	m := &Member{store: store, reports: journal.NewAppender(store, op.InstancesStream)}
	own := op.InstanceReported{Instance: name, Process: rand.Text() + knowsPins}
	m.view.Store(&View{own: own, lease: lease, began: now, readAt: now})
	return m
}

// View returns what the member knew at its last read.
func (m *Member) View() *View { return m.view.Load() }

// Read reads the new reports, and compares them with this instance's state.
func (m *Member) Read(ctx context.Context, state State, now time.Time) error {
	v := *m.View()
	v.own.Problem, v.own.Gateway, v.own.Digests = state.Problem, state.Gateway, state.Digests

	var err error
	if v.roster, err = v.roster.read(ctx, m.store, now); err == nil {
		v.readAt = now
	}
	v.peers = v.roster.peersOf(v.own, now)
	v.own.Peers = namesOf(v.peers)

	switch {
	case !v.standbyIsBetter(now):
		v.betterSince = time.Time{}
	case v.betterSince.IsZero():
		v.betterSince = now
	}

	m.view.Store(&v)
	return err
}

// Report records the state of the last read, if a report is due.
func (m *Member) Report(ctx context.Context, now time.Time) error {
	switch {
	case m.last.Phase == "":
		return m.record(ctx, op.InstanceStarted, now)
	case m.isDue(now):
		return m.record(ctx, op.InstanceRunning, now)
	}
	return nil
}

// ReportStop records that the instance stops, unless its start isn't on record.
func (m *Member) ReportStop(ctx context.Context, now time.Time) error {
	if m.last.Phase == "" {
		return nil
	}
	return m.record(ctx, op.InstanceStopped, now)
}

func (m *Member) isDue(now time.Time) bool {
	v := m.View()
	changed := v.own.Problem != m.last.Problem || v.own.Digests != m.last.Digests || !slices.Equal(v.own.Peers, m.last.Peers)

	// A new process can only tell a running instance from a crashed one by its answer.
	owesAnswer := v.roster.lastStart > m.revision

	// After a long outage of the database, all instances seem silent. Without hadCompany, each would wait for the others.
	repeats := (m.hadCompany || v.HasCompany(now)) && now.Sub(m.last.At).Abs() >= ReportEvery

	return changed || owesAnswer || repeats
}

// record appends a report. After an error the report stays due, and a duplicate does no harm.
func (m *Member) record(ctx context.Context, phase op.InstancePhase, now time.Time) error {
	if err := journal.ConfirmOpen(ctx, m.store); err != nil {
		return err // nothing may be appended to a store that the ledger has left
	}

	v := m.View()
	report := v.own
	report.Phase, report.At = phase, now.UTC()
	revision, err := m.reports.Append(ctx, report.Instance, op.TypeInstanceReported, func(uint64) ([]byte, error) { return op.Marshal(report) })
	if err != nil {
		return err
	}

	m.last, m.revision, m.hadCompany = report, eventstore.Revision(revision), v.HasCompany(now)
	return nil
}
