// Package instances lets the instances of a ledger in a database know each other.
//
// What people revoke goes into the ledger, and applies everywhere. What they grant is in files that they copy, so each instance
// reports digests of those, along with its health.
package instances

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// ReportEvery is how often an instance repeats its report while another one is running.
	ReportEvery = 5 * time.Minute
	// SilentAfter is how long an instance counts as running after its last report. It may miss one.
	SilentAfter = 2*ReportEvery + time.Minute
	// ForgetAfter is how long an instance that has gone needs attention.
	ForgetAfter = 24 * time.Hour
	// recentReports is how many reports a start reads. Six instances make fewer in a day.
	recentReports = 2000
)

// A sighting is the newest report of one process.
type sighting struct {
	op.InstanceReported

	heard time.Time // by this machine's clock, if the report is live
	live  bool      // it was recorded after the roster's first read
}

// runs reports whether the process is running, as far as its reports show. An instance that is alone makes none, until another
// one starts.
func (s sighting) runs(now time.Time) bool {
	return s.Phase != op.InstanceStopped && now.Sub(s.heard) < SilentAfter
}

// A roster has the recent reports. It is never changed, so goroutines can share it. The zero value has read nothing.
type roster struct {
	byProcess map[string]sighting
	next      eventstore.Revision
	loaded    bool
	lastStart eventstore.Revision // of the newest report of a start
}

// read returns the roster with the reports that were recorded since.
func (r roster) read(ctx context.Context, store eventstore.Reader, now time.Time) (roster, error) {
	newer := r
	newer.loaded = true

	head, err := store.Head(ctx, op.InstancesStream)
	switch {
	case errors.Is(err, eventstore.ErrStreamNotFound):
		return newer, nil
	case err != nil:
		return r, fmt.Errorf("read the instances' reports: %w", err)
	case head.Revision < r.next:
		return newer, nil
	case !r.loaded && head.Revision >= recentReports:
		newer.next = head.Revision + 1 - recentReports
	}

	newer.byProcess = make(map[string]sighting)
	maps.Copy(newer.byProcess, r.byProcess)
	for e, err := range store.ReadStream(ctx, op.InstancesStream, newer.next) {
		if err != nil {
			return r, fmt.Errorf("read the instances' reports: %w", err)
		}
		newer.next = e.Revision + 1

		seen := sighting{heard: now, live: r.loaded}
		if e.Type != op.TypeInstanceReported || op.Unmarshal(e.Data, &seen.InstanceReported) != nil {
			continue // the audit reports it, and it must not hide later reports
		}
		if !seen.live && seen.At.Before(now) {
			seen.heard = seen.At
		}

		if seen.Phase == op.InstanceStarted {
			// It replaces earlier processes of its name. One that is still running answers the start, and so comes back.
			maps.DeleteFunc(newer.byProcess, func(_ string, s sighting) bool { return s.Instance == seen.Instance })
			newer.lastStart = e.Revision
		}
		newer.byProcess[seen.Process] = seen
	}
	return newer, nil
}

// all returns the sightings in a stable order.
func (r roster) all() []sighting {
	return slices.SortedFunc(maps.Values(r.byProcess), func(a, b sighting) int {
		return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Process, b.Process))
	})
}

// peersOf returns the processes that have run at the same time as an instance, and aren't forgotten. That leaves out its
// predecessors, whatever their names were.
func (r roster) peersOf(own op.InstanceReported, now time.Time) []sighting {
	known := slices.DeleteFunc(r.all(), func(s sighting) bool {
		ranTogether := s.live || slices.Contains(s.Peers, own.Instance)
		return s.Process == own.Process || !ranTogether || now.Sub(s.heard) >= ForgetAfter
	})

	running := map[string]bool{own.Instance: true}
	for _, s := range known {
		running[s.Instance] = running[s.Instance] || s.runs(now)
	}
	return slices.DeleteFunc(known, func(s sighting) bool { return !s.runs(now) && running[s.Instance] })
}

func namesOf(all []sighting) (names []string) {
	for _, s := range all {
		names = append(names, s.Instance)
	}
	return slices.Compact(names)
}
