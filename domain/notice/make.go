package notice

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// OfRequest returns the notice that a request waits for approval; nil if no one can approve it any more.
func OfRequest(r request.Request, d signedop.Document) *Notice {
	if r.OrderStatus().Phase != request.PhaseWaiting || len(r.MaySign) == 0 {
		return nil
	}

	m := batchMember{
		batch: fmt.Sprint("requests of ", asker(r), r.MaySign), title: d.Intent().About().Order + " # " + plural(d) + "?",
		warning: titleWarning(d.Class, r.Plan), intro: whoAsked(r, d.Reason), request: r.Nonce, noUndo: request.HasNoUndo(d),
	}
	title := strings.TrimSpace(IntentText(d) + "? " + m.warning)
	if m.noUndo {
		title = request.NoBinLabel + ": " + title
	}

	var lines []string
	for _, warning := range r.Plan.Warnings() {
		lines = append(lines, strings.TrimPrefix(warning.String(), m.warning+" ")) // the title already has this warning
	}
	lines = append(lines, m.intro)
	if len(r.Plan.Obstacles) > 0 {
		lines = append(lines, "It can't run yet: "+Plain(r.Plan.Obstacles.String()))
	}
	lines = append(lines, r.Plan.AddressWarnings()...)
	lines = append(lines, r.Plan.PruneWarnings()...)

	if m.inBin = entersBin(r) && d.Target.Guest != nil; m.inBin {
		lines = append(lines, stayText(r, *d.Target.Guest))
	}
	if r.AtOnce {
		lines = append(lines, "It destroys a guest in the recycle bin as soon as it is approved.")
		m.batch, m.title = m.batch+" at once", "Destroy # guests in the recycle bin now?"
	}

	if missing := r.Needed - len(r.Approvals); missing > 1 {
		lines = append(lines, fmt.Sprintf("It needs %d approvals.", missing))
	}
	lines = append(lines, fmt.Sprintf("Approve or decline it by %s: writ approve %s", clockTime(r.ExpiresAt), shortNonce(r.Nonce)))

	return &Notice{
		ID: waitingID(r), Kind: RequestWaiting, At: r.MadeAt,
		Title: title, Text: strings.Join(lines, "\n"), Details: requestDetails(r, d), Nonce: r.Nonce,
		view: "request/" + string(r.Nonce), people: append([]string{}, r.MaySign...), member: m,
	}
}

// waitingID returns the id of OfRequest's notice. Among 100,000 requests, two probably share the beginning of their nonce, and
// receivers drop an id that they know.
func waitingID(r request.Request) string {
	return fmt.Sprintf("request-%s-%d-waiting", r.Nonce.Short(), r.MadeAt.Unix())
}

func requestDetails(r request.Request, d signedop.Document) map[string]string {
	return map[string]string{
		"request": r.Nonce.Short(), "class": string(d.Class), "target": d.Target.String(), "requested_by": r.RequestedBy,
		"asked_by": r.AskedBy, "by_agent": strconv.FormatBool(r.ByAgent), "no_undo": strconv.FormatBool(request.HasNoUndo(d)),
	}
}

// OfOp returns the notice that a signed op has ended; nil for any other event. d is the op's document, if it can be read.
func OfOp(e op.Event, d signedop.Document) *Notice {
	h := op.HeaderOf(e)
	if h.Class.Benign() {
		return nil
	}

	d.Class, d.Target = h.Class, h.Target
	n := &Notice{
		ID: "op-" + h.OpID + "-ended", At: h.At, Nonce: h.Nonce, answers: unresolvedID(h.OpID),
		Details: map[string]string{"op": h.OpID, "request": h.Nonce.Short(), "class": string(h.Class), "target": h.Target.String()},
		view:    "op/" + string(h.Nonce),
	}

	switch e := e.(type) {
	case *op.Succeeded:
		if d.StandingOrder != "" && d.SetAside == "" && h.Class == op.GuestDestroy { // no other notice names this removal
			n.alsoFor = RequestWaiting
		}
		n.Kind, n.Title = OpSucceeded, outcomeText(d, "was")
		if len(e.Residue) > 0 {
			n.Title += ", but disks were left behind"
			n.Text = "Proxmox VE left behind: " + strings.Join(e.Residue, ", ")
			if h.Class == op.GuestDestroy {
				n.Text += "\nTo see how to delete them, run: writ status"
			}
			break
		}

		title := "# " + plural(d) + " were " + d.Intent().About().Outcome
		n.member = batchMember{batch: "done " + string(h.Class), title: title, view: "ops"}
	case *op.Failed:
		verb := map[op.Effect]string{op.EffectNone: "was not", op.EffectPartial: "was only partly"}[e.Effect]
		n.Kind = OpFailed
		n.Title = outcomeText(d, cmp.Or(verb, "may have been"))
		n.Text, n.cause = Plain(e.Message), Plain(e.Cause())
		n.Details["effect"] = string(e.Effect)
	default:
		return nil
	}
	return n
}

// ProtectionAdvice recommends what also works where writ is bypassed.
const ProtectionAdvice = "Protect important guests in Proxmox VE: the host then refuses to destroy them, even in a node's shell."

// OfOutside returns the notice of something that was destroyed without an op, or of tasks that were never read. It is nil if
// people expect the destruction.
func OfOutside(id op.ID, e journal.Event) *Notice {
	n := &Notice{ID: "outside-" + id.String(), Kind: Alarm}
	switch e := e.(type) {
	case *outside.Destroyed:
		if e.Expected {
			return nil
		}

		n.At = e.At
		n.Title = Plain(e.String())
		n.Text = "It is on record. Check whether it was meant to go."
		if e.User != "" {
			n.Text = fmt.Sprintf("If %s may do that without writ, say so in its configuration: host.proxmox.no_alarm_for", e.User)
		}
		if e.Target.Guest != nil && e.UPID != "" {
			n.Text += "\n" + ProtectionAdvice + " writ doctor --bypass lists the guests without it."
		}
		n.Details = map[string]string{"target": e.Target.String(), "user": e.User, "task": e.UPID}
	case *outside.TasksRead:
		if len(e.Missed) == 0 {
			return nil
		}

		n.At = e.At
		n.Title = "Some tasks of Proxmox VE were never read"
		n.Text = Plain(outside.Missed(e.Missed))
	}
	return n
}

// OfLateCall returns the notice of a call that has reached the host after its op had ended. Its id names the task, which may be on
// record twice.
func OfLateCall(c outside.LateCall) *Notice {
	n := &Notice{
		ID: fmt.Sprintf("late-%.32s", op.DigestOf([]byte(c.UPID)).String()), Kind: Alarm, At: c.At, Title: Plain(c.String()),
		Text: fmt.Sprintf("The call was writ's own. Check the target in Proxmox VE, and the log of the task %s\n"+
			"For the operation, run: writ ops show %.8s", c.UPID, c.NonceShort),
		Details: map[string]string{"op": c.OpID, "task": c.UPID},
	}
	if c.Nonce != "" {
		n.view = "op/" + string(c.Nonce)
	}
	return n
}

// OfUnresolved returns the notice that people have to settle an op. d is its document, if that can be read.
func OfUnresolved(opID string, n op.Nonce, d signedop.Document, detail string, since time.Time, resolvers []string) Notice {
	title := "The outcome of an operation is unknown"
	if d.Class != "" {
		title = outcomeText(d, "may have been")
	}
	return Notice{
		ID: unresolvedID(opID), Kind: OpUnresolved, At: since, Nonce: n,
		Title:   title,
		Text:    text.Capitalize(Plain(detail)) + "\nCheck it in Proxmox VE, and then settle it: writ recovery show " + shortNonce(n),
		Details: map[string]string{"op": opID, "request": n.Short()},
		view:    "op/" + string(n), people: append([]string{}, resolvers...),
	}
}

// WithAdvice replaces the text of an unresolved op's notice, unless the advice is nil.
func (n Notice) WithAdvice(a *job.Advice) Notice {
	if a != nil {
		n.Text = strings.Join(a.Lines(), "\n") + "\nFor the evidence, run writ recovery show " + shortNonce(n.Nonce)
	}
	return n
}

func unresolvedID(opID string) string { return "op-" + opID + "-unresolved" }

func clockTime(t time.Time) string { return t.UTC().Format("2 January 15:04 UTC") }

// OfTest returns the notice that people send to test a recipient.
func OfTest(agent, to string, at time.Time) Notice {
	return Notice{
		ID: fmt.Sprintf("test-%d", at.UnixNano()), Kind: Test, At: at, Title: "writ: a test",
		Text: fmt.Sprintf("Agent %s notifies %s here. Nothing has happened.", agent, to), Details: map[string]string{"recipient": to},
	}
}

// A collector that refuses a connection can do so after the first write. Test checks the connection this often.
const (
	testChecks = 20
	testPause  = 100 * time.Millisecond
)

// Test sends a test event. If the collector acknowledges nothing, Test then checks the connection as a feed does.
func (c Collector) Test(ctx context.Context, clock journal.Clock, agent, instance string) error {
	n := OfTest(agent, c.Name, clock.Now())
	event := Event{ID: n.ID, Time: n.At, Kind: TestEvent, Type: "Test", Message: n.Text, Agent: agent, Instance: instance}
	err := c.Target.Send(ctx, []Event{event})
	for i := 0; i < testChecks && err == nil && c.Target.Unsure() > 0; i++ {
		if err = clock.Wait(ctx, testPause); err == nil {
			err = c.Target.Send(ctx, nil)
		}
	}
	return err
}
