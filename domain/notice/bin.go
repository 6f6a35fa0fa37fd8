package notice

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// cannotGo is how long after its day a guest may still be in the recycle bin before people are notified.
const cannotGo = 10 * time.Minute

// toKeepIt begins the last line of a notice about one guest.
const toKeepIt = "\nTo keep it: "

// promptEntry is how soon after its request a guest must reach the recycle bin for the request's notice to cover that. A later
// entry is news, because the guest is destroyed later, too.
const promptEntry = 10 * time.Minute

// entersBin reports whether a request puts its guest into the recycle bin without waiting for an approval.
func entersBin(r request.Request) bool { return r.SetAside != "" && !r.AtOnce && !r.ByAgent }

// stayText is what a request's notice says about the recycle bin, so that people need no second notice.
func stayText(r request.Request, g op.Guest) string {
	verb := "is in"
	if r.Since.IsZero() {
		verb = "goes into"
	}
	return fmt.Sprintf("It %s the recycle bin %s.%s%s", verb, untilText(r), toKeepIt, keepCommand(g))
}

// untilText says how long a guest stays. It names the day of a held guest, too, because the hold can end any time.
func untilText(r request.Request) string {
	if r.OrderStatus().IsHeld() {
		return "at least until " + dayText(r)
	}
	return "until " + dayText(r)
}

// dayText says when a waiting order runs at the earliest. Notices are timed by the recorded day instead, because this one follows
// the clock while approvals are late.
func dayText(r request.Request) string { return clockTime(r.OrderStatus().RunsAt) }

func keepCommand(g op.Guest) string { return fmt.Sprintf("writ keep --%s %d", g.Type, g.VMID) }

// A waitingTarget is a guest or volume that waits for a request.
type waitingTarget struct {
	request.Request

	target op.Target
	name   string
}

func (w waitingTarget) notice(what string, at time.Time, title, text string) Notice {
	view, keep := "request/"+string(w.Nonce), "writ decline "+shortNonce(w.Nonce)
	if w.SetAside != "" {
		view = "bin"
	}
	if g := w.target.Guest; g != nil {
		keep = keepCommand(*g)
	}
	return Notice{
		ID: "bin-" + w.Nonce.Short() + "-" + what, Kind: GuestRecycled, At: at, Title: title, Text: text + toKeepIt + keep,
		Details: map[string]string{
			"request": w.Nonce.Short(), "target": w.target.String(), "requested_by": w.RequestedBy,
			"asked_by": w.AskedBy, "by_agent": strconv.FormatBool(w.ByAgent),
			"state": string(w.OrderStatus().Guest), "day": w.Wait.Day.UTC().Format(time.RFC3339),
		},
		Nonce: w.Nonce, view: view, ofWait: true,
	}
}

// problem returns a notice that the guest needs attention.
func (w waitingTarget) problem(what string, at time.Time, title, text string) Notice {
	n := w.notice(what, at, title, text)
	n.alsoFor = Alarm
	return n
}

// stays returns the notice that the guest is still there after its day. People who get alarms hear of an overdue order that way,
// together with all others that have its cause.
func (w waitingTarget) stays(now time.Time, why string) Notice {
	return w.unlessAlarmed(w.problem("stays", now, w.name+" can't be destroyed and stays in the recycle bin", Plain(why)), now)
}

func (w waitingTarget) unlessAlarmed(n Notice, now time.Time) Notice {
	if w.OrderStatus().IsOverdue(now) {
		n.coveredBy = Alarm
	}
	return n
}

func (w waitingTarget) isHeld() bool { return w.OrderStatus().IsHeld() }

// waitsInBin reports whether the guest's days have begun, and its order can still run.
func (w waitingTarget) waitsInBin() bool {
	s := w.OrderStatus()
	return s.Phase == request.PhaseWaiting && (s.Guest == bin.StateWaiting || s.Guest == bin.StateDue)
}

// whyItStays returns what holds a guest back after its day. Without an obstacle, it may only be late, such as after an outage.
func (w waitingTarget) whyItStays(now time.Time) (why op.Obstacle) {
	switch s := w.OrderStatus(); {
	case !now.After(w.Wait.Day.Add(cannotGo)):
	case s.LacksApprovals():
		why.Text = w.withBackupNote(s.MissingApprovals)
	case s.Guest != bin.StateDue, s.WaitsFor == request.NeedQueue:
	case s.WaitsFor == request.NeedBackup:
		why.Text = w.Why // empty until writ has searched
	default:
		why.Text = s.Why
	}
	return why
}

func (w waitingTarget) withBackupNote(text string) string {
	if w.NoBackup {
		return text + "\n" + w.Why
	}
	return text
}

// reminder returns the notice that the guest's day is near. A guest that is held gets one, too, because its hold can end any time.
func (w waitingTarget) reminder(at time.Time, text string) Notice {
	title := fmt.Sprintf("%s is destroyed at %s", w.name, dayText(w.Request))
	if w.isHeld() {
		title = fmt.Sprintf("%s is due at %s, but is held back for now", w.name, dayText(w.Request))
		text += "\nIt is " + Plain(w.OrderStatus().WaitText())
	}
	return w.notice(fmt.Sprint("tomorrow-", w.Wait.AnnouncedDay()), at, title, text)
}

// entered returns the notice that the guest is in the recycle bin.
func (w waitingTarget) entered(text string) Notice {
	n := w.notice("in", w.Since, fmt.Sprintf("%s is in the recycle bin %s", w.name, untilText(w.Request)), text)
	n.alsoFor = RequestWaiting
	return n
}

// OfKeepWithWarning returns the notice of a keep that no person chose, or that has a warning; nil for others. Proxmox VE shows no
// warning to a person who clicks Start.
func OfKeepWithWarning(e *bin.Kept, r request.Request, d signedop.Document, warning string) *Notice {
	byAgent := r.ByAgent && e.By == r.AskedBy
	if r.OrderStatus().KeepCameTooLate() || (e.Cause == bin.KeptByPerson && !byAgent && warning == "") {
		return nil
	}
	n := &Notice{
		ID: "bin-" + r.Nonce.Short() + "-kept", Kind: GuestRecycled, At: e.At,
		Title:   e.GuestName(nameOf(d)) + " was kept, and won't be destroyed",
		Text:    reasonText(e.By, e.Reason) + "\nIf you still want it destroyed, make a new request.",
		Details: requestDetails(r, d), Nonce: r.Nonce, view: "request/" + string(r.Nonce), alsoFor: Alarm,
	}
	n.Details["state"] = string(bin.StateKept)
	if e.Cause == bin.KeptRunning {
		n.Title = "The request for " + nameOf(d) + " has ended without its shutdown"
	}
	if d.SetAside != "" && e.Cause != bin.KeptRunning && r.Plan.MayLoseBackups() {
		n.Text += "\nThe next backup job may prune its earlier backups, so protect those that you need."
	}
	if warning != "" {
		n.Text += "\n" + warning
	} else if r.HasLapsed() {
		n.coveredBy = RequestExpired
	}
	return n
}

// isHeldOnItsWayIn reports whether an obstacle has kept an entering guest out of the recycle bin for a day.
func (w waitingTarget) isHeldOnItsWayIn(now time.Time) bool {
	unmarked := w.SetAside != "" && w.Since.IsZero()
	return unmarked && w.Wait.Why != "" && now.Sub(w.Wait.At) >= 24*time.Hour
}

// delayNotice returns the notice that the guest is held, that its day has moved, or that its order can't run any more; nil
// otherwise.
func (w waitingTarget) delayNotice(now time.Time) *Notice {
	switch wait, s := w.Wait, w.OrderStatus(); {
	case s.Guest == bin.StateStranded:
		title := "The request for " + w.name + " can't run any more"
		if w.SetAside != "" && !w.Since.IsZero() {
			title = w.name + " can't be destroyed and stays in the recycle bin"
		}
		return new(w.problem(string(wait.Cause)+"-stays", wait.At, title, Plain(wait.Why)))
	case s.Guest == bin.StateEntering && w.isHeldOnItsWayIn(now):
		return new(w.unlessAlarmed(w.problem("held", now, w.name+" has not reached the recycle bin yet", Plain(wait.Why)), now))
	case s.Guest == bin.StateWaiting && wait.Cause != "":
		title := fmt.Sprintf("The day of %s has moved to %s", w.name, clockTime(wait.Day))
		return new(w.notice(fmt.Sprint("moved-", wait.AnnouncedDay()), now, title, Plain(wait.Why)))
	}
	return nil
}

// OfWait returns the notice that a guest or volume which waits outside the recycle bin has a later day, or is stranded; nil
// otherwise.
func OfWait(r request.Request, d signedop.Document, now time.Time) *Notice {
	if r.Wait == nil || r.SetAside != "" {
		return nil
	}
	return waitingTarget{r, d.Target, nameOf(d)}.delayNotice(now)
}

// OfRecycled returns the notices about a guest in the recycle bin, by its order's status: when it is put there, when its day
// moves, a day before it is destroyed, and if it can't be.
func OfRecycled(r request.Recycled, now time.Time) (all []Notice) {
	w := waitingTarget{r.Request, op.Target{Node: r.Node, Guest: &r.Guest}, cmp.Or(r.Name, fmt.Sprint("Guest ", r.Guest.VMID))}
	if r.StandingOrder != "" {
		return ofStanding(w, now)
	}

	if w.waitsInBin() && !r.AtOnce {
		why := whoAsked(r.Request, r.Cause)
		n := w.entered(why)
		n.member = batchMember{batch: "recycled", title: "# guests are in the recycle bin", intro: why, view: "bin"}
		if entersBin(r.Request) && r.Since.Sub(r.MadeAt) <= promptEntry {
			n.repeats = waitingID(r.Request)
		}
		all = append(all, n)
	}

	if n := w.delayNotice(now); n != nil {
		all = append(all, *n)
	}

	dayBefore := r.Wait.Day.Add(-24 * time.Hour)
	isLastDay := !now.Before(dayBefore) && now.Before(r.Wait.Day)
	switch why := w.whyItStays(now); {
	case !w.waitsInBin():
	case why.Exists():
		all = append(all, w.stays(now, why.Text))
	case !r.Wait.JustMoved() && r.Since.Before(dayBefore) && isLastDay:
		text := "It is approved."
		if s := r.OrderStatus(); s.LacksApprovals() {
			text = "Only if it is approved: " + s.MissingApprovals + ". An approval this late moves its day."
		} else if s.WaitsFor == request.NeedApproval {
			text = "Only if it is approved again, because a key expires before its day."
		}

		text = w.withBackupNote(text)
		n := w.reminder(dayBefore, text)
		n.member = batchMember{batch: "tomorrow " + text, title: "# guests are destroyed within a day", intro: text, view: "bin"}
		if w.isHeld() {
			n.member.batch, n.member.title = "held "+text, "# guests are due within a day, but are held back for now"
		}
		all = append(all, n)
	}
	return all
}
