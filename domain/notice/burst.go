package notice

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Under a standing order with undo, a tool can remove many guests, minutes apart, and no one is asked. People get one notice for
// such a burst, and one reminder. Programs get each guest's own notices.
//
// These are notices of the present state, so the sender holds nothing. It only leaves them out until their burst is ready, and a
// new leader comes to the same result.

const (
	// burstPause is the time without a new member that ends a burst, and burstWait the longest that a member waits.
	burstPause = 5 * time.Minute
	burstWait  = time.Hour
	// minAnnouncedUndo is the shortest wait that notices of the present state can't miss.
	minAnnouncedUndo = 10 * time.Minute
)

// A burstMember describes a notice as a part of a burst.
type burstMember struct {
	burst string // equal for all members; empty: the notice isn't one
	// The burst is ready once all members are quiet, or one is overdue.
	quietAt, overdueAt time.Time

	title   [2]string // of the burst, before and after its size
	text    string
	guest   string
	client  string
	removed time.Time
}

// ofStanding is OfRecycled for a guest that was removed under a standing order.
func ofStanding(w waitingTarget, now time.Time) (all []Notice) {
	day, wait := w.Wait.Day, w.Wait.Day.Sub(w.Since)
	// add adds a notice that waits for others of its kind, from a time on. People keep three quarters of a short wait.
	add := func(n Notice, burst string, from time.Time, before, after string) {
		text, _, _ := strings.Cut(n.Text, toKeepIt)
		n.burst = burstMember{
			burst: burst + " " + w.AskedBy, quietAt: from.Add(min(burstPause, wait/4)), overdueAt: from.Add(min(burstWait, wait/4)),
			title: [2]string{before, after}, text: text,
			guest: fmt.Sprintf("%s (%d)", w.name, w.target.Guest.VMID), client: w.AskedBy, removed: w.Since,
		}
		all = append(all, n)
	}
	theirs := " guests that " + w.AskedBy + " removed "
	if n := w.delayNotice(now); n != nil {
		switch {
		case w.Since.IsZero(): // it hasn't reached the recycle bin
			all = append(all, *n)
		case w.OrderStatus().Guest == bin.StateStranded:
			add(*n, "stranded "+string(w.Wait.Cause), w.Wait.At, "", theirs+"can't be destroyed and stay in the recycle bin")
		default:
			add(*n, "moved", time.Time{}, "", theirs+"have a later day")
		}
	}
	if !w.waitsInBin() {
		return all
	}
	why := fmt.Sprintf("Removed by %s, %s. No one is asked before the destroy.", w.AskedBy, w.UnderStandingOrder())
	lines := []string{why}
	for _, warning := range w.Plan.Warnings() { // no request has warned people
		lines = append(lines, w.name+": "+warning.String())
	}
	in := w.entered(strings.Join(append(lines, w.Plan.PruneWarnings()...), "\n"))
	fate := "destroyed"
	if w.isHeld() {
		fate = "due"
	}
	add(in, "in", w.Since, w.AskedBy+" removed ", " guests. The first is "+fate+" at "+dayText(w.Request))

	lead := min(24*time.Hour, wait/2)
	switch due, cause := day.Add(-lead), w.whyItStays(now); {
	case cause.Exists():
		n := w.stays(now, cause.Text)
		add(n, "stays", day.Add(cannotGo), "", theirs+"can't be destroyed and stay in the recycle bin")
	case !w.Wait.JustMoved() && !now.Before(due.Add(-lead/2)) && now.Before(day):
		// A reminder is ready early, so that the first one that is due takes those of the same night along.
		text := w.withBackupNote(why)
		add(w.reminder(due, text), "reminder "+fate, due, "", theirs+"are "+fate+" from "+dayText(w.Request)+" on")
		reminder := &all[len(all)-1].burst
		reminder.quietAt, reminder.overdueAt = due, due
	}
	return all
}

// UnderUndo marks the notice of an op under a standing order whose guests wait that long. If the op has simply succeeded, the
// notices about the recycle bin say all that people need, and they don't get one more for each stop and each destroy.
func UnderUndo(n *Notice, undo time.Duration) *Notice {
	if n != nil && n.Kind == OpSucceeded && n.Text == "" && undo >= minAnnouncedUndo {
		n.coveredBy = GuestRecycled
	}
	return n
}

// beginsShortWait reports whether an event begins a wait so short that the next regular read of the recycle bin could miss it.
func beginsShortWait(e eventstore.Recorded) bool {
	var began bin.Began
	return e.Type == bin.TypeBegan && op.Unmarshal(e.Data, &began) == nil && began.Day.Sub(began.At) < minAnnouncedUndo
}

// readBin returns the notices about the recycle bin once a minute, and none in between. A list reads several streams for each guest.
// If guests only wait briefly, their combined notice must not be a minute late, so the next read comes earlier.
func (d *delivery) readBin(ctx context.Context) (all []Notice) {
	now := d.cfg.Clock.Now()
	if d.cfg.Bin == nil || (!d.shortWait.Swap(false) && now.Sub(d.binReadAt).Abs() < d.binPause) {
		return nil
	}
	guests, _, err := d.cfg.Bin(ctx, request.Caller{Name: "notify", ReadsAll: true})
	d.binReadAt, d.binPause = now, time.Minute
	if err != nil {
		d.binPause = 0
	}
	for _, r := range guests {
		for _, n := range OfRecycled(r, now) {
			all = append(all, n)
			if n.burst.quietAt.After(now) && r.Wait.Day.Sub(r.Since) < burstWait {
				d.binPause = min(d.binPause, n.burst.quietAt.Sub(now))
			}
		}
	}
	return all
}

// sendBursts sends the bursts that are ready among some notices of the present state, and returns the notices outside bursts.
func (d *delivery) sendBursts(ctx context.Context, all []Notice) (others []Notice, _ error) {
	now := d.cfg.Clock.Now()
	var order []string
	bursts := make(map[string][]Notice)
	for _, n := range all {
		switch key := n.burst.burst; {
		case key == "":
			others = append(others, n)
		case d.to.Program && !n.At.After(now):
			others = append(others, n)
		case !d.to.Program && d.needs(&n):
			if bursts[key] == nil {
				order = append(order, key)
			}
			bursts[key] = append(bursts[key], n)
		}
	}

	for _, key := range order {
		if !isReady(bursts[key], now) {
			continue
		}

		var members []builder
		for _, n := range bursts[key] {
			members = append(members, func(context.Context) (*Notice, error) { return &n, nil })
		}
		if err := d.send(ctx, members...); err != nil {
			return nil, err
		}
	}
	return others, nil
}

func isReady(burst []Notice, now time.Time) bool {
	goesOn := slices.ContainsFunc(burst, func(n Notice) bool { return now.Before(n.burst.quietAt) })
	overdue := slices.ContainsFunc(burst, func(n Notice) bool { return !now.Before(n.burst.overdueAt) })
	return !goesOn || overdue
}

// The notice of a burst names so many guests, and has so many lines of their own texts.
const (
	maxInBurst    = 20
	maxBurstLines = 4
)

// mergeBurst returns one notice for the members of a burst, of which the first is destroyed first.
func mergeBurst(all []Notice) Notice {
	n, first := all[0], all[0].burst
	var guests, lines []string
	for _, one := range all {
		for line := range strings.SplitSeq(one.burst.text, "\n") {
			if len(lines) < maxBurstLines && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	for _, one := range all[:min(len(all), maxInBurst)] {
		guests = append(guests, one.burst.guest)
	}
	if len(all) > maxInBurst {
		guests = append(guests, fmt.Sprintf("and %d more", len(all)-maxInBurst))
	}
	since := slices.MinFunc(all, func(a, b Notice) int { return a.burst.removed.Compare(b.burst.removed) }).burst.removed
	n.ID = fmt.Sprint(n.ID, "-and-", len(all)-1)
	n.Title = fmt.Sprintf("%s%d%s", first.title[0], len(all), first.title[1])
	n.Text = fmt.Sprintf("%s\n%s\nTo keep them, and all that it has removed since: writ keep --removed-by %s --since %s",
		strings.Join(lines, "\n"), strings.Join(guests, ", "), shellWord(first.client), since.UTC().Format("2006-01-02T15:04Z"))
	return n
}

var plainWord = regexp.MustCompile(`^[\w@.-]+$`)

// shellWord quotes a name such as terraform@pve!ci, which a shell would change.
func shellWord(name string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
