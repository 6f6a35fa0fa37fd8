package orders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// HowToKeep tells users of the host's page how to take a guest out of the recycle bin.
const HowToKeep = "to keep the guest, click Start, or untick Protection under Options"

// howToKeep is HowToKeep for the guest of a plan. A template can't be started.
func howToKeep(plan op.Plan) string {
	if plan.Template {
		return "the guest is a template: to keep it, untick Protection under Options"
	}
	return HowToKeep
}

// A logLine is something that has happened to a guest in the recycle bin.
type logLine struct {
	at   time.Time
	text string
}

// recycledLog is the log of a task that has put its guest into the recycle bin. Although the task has ended, its log goes on until
// the guest is kept or destroyed.
func (d *Desk) recycledLog(ctx context.Context, r request.Request, reader Reader) ([]string, error) {
	events, err := d.eventsOfStay(ctx, r.Plan.Target, r.SetAside)
	if err != nil {
		return nil, err
	}
	day, later := cutFirstDay(events, r.NotBefore)
	history, err := d.historyOfStay(ctx, r, later, reader)
	if err != nil {
		return nil, err
	}

	log := d.binHeading(r, day)
	log = append(log, pruneWarnings(r.Plan, reader)...)
	for _, line := range history {
		log = append(log, text.Minute(line.at)+": "+line.text)
	}
	log = append(log, d.warningsAfterKeep(ctx, r, reader)...)

	if len(events) == 0 && r.OrderStatus().Phase != request.PhaseWaiting { // an older version has ended its stay
		log = append(log, "the guest has left the recycle bin since")
	}
	return append(log, LastLine(OK)), nil
}

// cutFirstDay returns the day with which a wait began, and all other events. If it hasn't begun, that is the requested day.
func cutFirstDay(events []bin.Event, requested time.Time) (time.Time, []bin.Event) {
	for i, e := range events {
		if began, ok := e.(*bin.Began); ok {
			return began.Day, slices.Concat(events[:i], events[i+1:])
		}
	}
	return requested, events
}

// historyOfStay returns the lines for a stay's events and for the approvals of its requests, oldest first.
func (d *Desk) historyOfStay(ctx context.Context, r request.Request, events []bin.Event, reader Reader) ([]logLine, error) {
	lines := approvalLines(r)
	for _, e := range events {
		head := e.Head()
		if _, replaced := e.(*bin.Replaced); replaced && head.Request != r.Nonce {
			newer, err := d.cfg.Requests.Get(ctx, request.Caller{Name: r.AskedBy, ReadsAll: true}, head.Request)
			if err != nil {
				return nil, err
			}
			lines = append(lines, approvalLines(newer)...)
			lines = append(lines, logLine{head.At, "a newer request replaces this one: " + d.whereToSee(newer)})
		}

		if line := d.describe(e, reader); line != "" {
			lines = append(lines, logLine{head.At, line})
		}
	}

	slices.SortStableFunc(lines, func(a, b logLine) int { return a.at.Compare(b.at) })
	return lines, nil
}

// binHeading returns the log's first lines: what will happen to the guest, and how to keep it. Some tools show only the first.
func (d *Desk) binHeading(r request.Request, day time.Time) []string {
	keep := fmt.Sprintf("writ keep %d", r.Plan.Target.Owner())

	if r.StandingOrder != "" {
		fate := "will be destroyed on " + text.Minute(day)
		switch s := r.OrderStatus(); {
		case isFrozen(s):
			fate = "is held there until the freeze ends"
		case s.IsHeld():
			fate = "is held there for now"
		}
		return []string{
			fmt.Sprintf("the guest is in the recycle bin, and %s, %s. You can keep it until then: %s",
				fate, r.UnderStandingOrder(), d.pageOr(r.Nonce, keep)),
			"this needs no approval; " + howToKeep(r.Plan) + ", or run " + keep,
		}
	}

	lines := []string{
		fmt.Sprintf("the guest is in the recycle bin, and can be destroyed from %s on. To keep it, run %s. To approve the removal: %s",
			text.Minute(day), keep, d.whereToApprove(r.Nonce)),
		"nothing is destroyed without approval; " + howToKeep(r.Plan),
	}
	if isFrozen(r.OrderStatus()) {
		lines = append(lines, "a freeze is in force, so the guest stays until people end the freeze")
	}
	if !r.KeptAt.IsZero() {
		return append(lines, "no standing order covers this removal, because the guest was kept on "+text.Minute(r.KeptAt))
	}
	if warning := host.OfflineWarning(r.Plan); warning != "" {
		return append(lines, warning)
	}
	return lines
}

// isFrozen reports whether a freeze holds an order back.
func isFrozen(s request.Status) bool {
	return s.WaitsFor == request.NeedUnfreeze || s.AlsoWaitsFor == request.NeedUnfreeze
}

// pruneWarnings describes how backup jobs affect a waiting guest's backups. It only names jobs if the reader may see jobs.
func pruneWarnings(plan op.Plan, reader Reader) []string {
	warnings := plan.PruneWarnings()
	if len(warnings) > 0 && !reader.SeesJobs {
		return []string{"writ protects its earlier backups from backup jobs while it waits, and writ bin says if it can't"}
	}
	return warnings
}

// warningsAfterKeep returns what people must know about a guest that was kept.
func (d *Desk) warningsAfterKeep(ctx context.Context, r request.Request, reader Reader) (lines []string) {
	s := r.OrderStatus()
	if !s.GuestKept() {
		return nil
	}

	if s.Damage != nil {
		if !reader.SeesGuests { // as in describe
			s.Damage.Finding = "check them before you use it"
		}
		lines = append(lines, s.Damage.String())
	}

	if warning := d.cfg.Standing.KeepWarning(ctx, r.Plan.Target.Owner()); warning != "" {
		lines = append(lines, warning)
	}
	return lines
}

func approvalLines(r request.Request) (lines []logLine) {
	for _, a := range r.Approvals {
		lines = append(lines, logLine{a.At, "approved by " + a.Person})
	}
	return lines
}

// eventsOfStay returns the events of a guest's stay in the recycle bin.
func (d *Desk) eventsOfStay(ctx context.Context, guest op.Target, id op.Nonce) (events []bin.Event, _ error) {
	within := false
	for rec, err := range journal.Records(d.cfg.Store.ReadStream(ctx, eventstore.StreamID(bin.StreamOf(guest)), 0)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}

		var e bin.Event
		if err == nil {
			e, err = bin.Decode(rec.Type, rec.Data)
		}
		if err != nil {
			return nil, err
		}

		switch e := e.(type) {
		case *bin.Ordered:
			within = e.SetAside == id
		case *bin.Replaced:
			within = e.SetAside == id
		}
		if within {
			events = append(events, e)
		}
	}
	return events, nil
}

// describe returns an event's line in a task's log; "" if people needn't read it.
func (d *Desk) describe(e bin.Event, reader Reader) string {
	withObstacle := func(text, obstacle string) string {
		if !reader.SeesGuests { // it can name those that use the guest's disks
			return text
		}
		return withReason(text, obstacle)
	}

	switch e := e.(type) {
	case *bin.Began:
		return "the guest now waits until " + text.Minute(e.Day)
	case *bin.DayMoved:
		return withObstacle("the guest now waits until "+text.Minute(e.Day), e.Reason)
	case *bin.Stranded:
		return withObstacle("the guest won't be destroyed unless that is requested again", e.Reason)
	case *bin.Failed:
		return withObstacle("destroying the guest has failed", e.Reason)
	case *bin.Destroyed:
		return "the guest was destroyed"
	case *bin.Vanished:
		return "the guest is gone, but this request didn't destroy it"
	case *bin.MarksRemoved:
		if len(e.Missing) > 0 {
			return strings.TrimSuffix("its storages have lost "+strings.Join(e.Missing, ", ")+"; "+e.UncoveredText(), "; ")
		}
		return e.UncoveredText()
	case *bin.Kept:
		if bin.IsCaller(e.By) {
			return withReason("the guest was kept by "+personOf(e.By), e.Reason)
		}
		return withReason("the guest was kept", e.Reason)
	}
	return ""
}

// withReason adds a recorded reason to a text, unless people gave none.
func withReason(text, reason string) string {
	if rest, none := strings.CutPrefix(reason, request.NoReason); none && (rest == "" || rest[0] == ';') {
		return text + rest
	}
	if reason == "" {
		return text
	}
	return text + ": " + reason
}
