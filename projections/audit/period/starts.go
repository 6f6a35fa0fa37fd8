package period

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
)

// maxStarts limits how many starts the page lists, and how many destroys it names for each.
const maxStarts = 20

// A start is the moment at which an instance began to lead.
type start struct {
	instance       string
	at, lastRecord time.Time // lastRecord is zero for the first start
	destroys       []string  // outside writ, in between
}

// followStarts notes a start if the time since the last record touches the period.
func (p *replay) followStarts(rec *eventstore.Recorded) {
	var e op.TookOver
	isTakeover := rec.Type == op.TypeTookOver && op.Unmarshal(rec.Data, &e) == nil
	byCommand := e.Instance == "accept-rollback" || e.Instance == "store-copy" || rec.Stream == op.LedgerStream
	byStandby := rec.Type == op.TypeHeartbeatsRequested || rec.Stream == op.InstancesStream
	byRevocation := rec.Stream == op.RevocationsStream
	ofFormat := rec.Stream == feature.Stream || rec.Type == op.TypeNewerWritRequired
	if byCommand || byStandby || byRevocation || ofFormat { // these need no leader, and would hide the gap before a start
		return
	}
	if isTakeover && !e.At.Before(p.From) {
		if last := audit.TimeOf(&p.lastRecord); p.before(cmp.Or(last, e.At)) {
			p.starts = append(p.starts, &start{instance: e.Instance, at: e.At, lastRecord: last})
		}
	}
	p.lastRecord = *rec
}

// addToStart lists a destroy under the start before which it happened. Without a task, its time is unknown.
func (p *replay) addToStart(e outside.Destroyed) {
	for _, s := range p.starts {
		if e.UPID != "" && !e.Time.Before(s.lastRecord.Truncate(time.Second)) && e.Time.Before(s.at) { // the host's times are whole seconds
			s.destroys = append(s.destroys, text(e.String()))
			return
		}
	}
}

func (s *start) gap() time.Duration { return s.at.Sub(cmp.Or(s.lastRecord, s.at)) }

// notableStarts returns those that the page lists: first the starts with destroys, and then those after the longest gaps.
func notableStarts(all []*start) []*start {
	some := slices.SortedStableFunc(slices.Values(all), func(a, b *start) int {
		return cmp.Or(cmp.Compare(len(b.destroys), len(a.destroys)), cmp.Compare(b.gap(), a.gap()))
	})[:min(len(all), maxStarts)]
	slices.SortFunc(some, func(a, b *start) int { return a.at.Compare(b.at) })
	return some
}

func startNotes(starts []*start) (all []Note) {
	for _, s := range starts {
		said := []string{"The record begins here"}
		if !s.lastRecord.IsZero() {
			said[0] = "No record for " + span(s.gap()) + ", since " + when(s.lastRecord)
		}
		said = append(said, s.destroys[:min(len(s.destroys), maxStarts)]...)
		if len(s.destroys) > maxStarts {
			said = append(said, "In all, that time has "+count(len(s.destroys), "destroy")+" without an operation on record")
		}
		title := "Instance " + audit.SafeLine(s.instance) + " started or took over"
		all = append(all, Note{At: s.at, Title: title, Text: strings.Join(said, ". ") + "."})
	}
	return all
}
