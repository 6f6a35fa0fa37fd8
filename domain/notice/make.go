package notice

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// asker names the author of a request's reason, which may be an AI agent.
func asker(r request.Request) string {
	switch {
	case !r.ByAgent:
		return r.RequestedBy
	case r.AskedBy == r.RequestedBy:
		return "AI agent " + r.AskedBy
	}
	return fmt.Sprintf("AI agent %s, for %s,", r.AskedBy, r.RequestedBy)
}

// OfRequest returns the notice that a request waits for signatures; nil if no one can sign it
// any more.
func OfRequest(r request.Request, d signedop.Document) *Notice {
	if r.State != request.StateOpen || len(r.MaySign) == 0 {
		return nil
	}
	warning := ""
	if len(r.Plan.Obstacles) > 0 {
		warning = "It can't run yet: " + strings.Join(r.Plan.Obstacles, "; ") + "\n"
	}
	if r.AtOnce {
		warning += "It destroys a guest in the recycle bin as soon as it is approved.\n"
	}
	return &Notice{
		// Among 100,000 requests, two probably share the beginning of their nonce, and receivers drop an id that they know.
		ID: fmt.Sprintf("request-%s-%d-waiting", r.Nonce.Short(), r.MadeAt.Unix()), Kind: RequestWaiting, At: r.MadeAt,
		Title: fmt.Sprintf("%s asks for %s on %s", asker(r), d.Class, d.Target),
		Text:  warning + fmt.Sprintf("%s says: “%s”\n%s\nLook at it and sign until %s: writ approve %s", asker(r), d.Reason, r.Missing, clockTime(r.ExpiresAt), r.Nonce.Short()),
		Details: map[string]string{
			"request": r.Nonce.Short(), "class": string(d.Class), "target": d.Target.String(), "requested_by": r.RequestedBy,
			"asked_by": r.AskedBy, "by_agent": strconv.FormatBool(r.ByAgent),
		},
		view: "request/" + string(r.Nonce), people: append([]string{}, r.MaySign...),
	}
}

// OfOp returns the notice that a signed op has ended; nil for any other event.
func OfOp(e op.Event) *Notice {
	h := op.HeaderOf(e)
	if h.Class.Benign() {
		return nil
	}
	n := &Notice{
		ID: "op-" + h.OpID + "-ended", At: h.At,
		Details: map[string]string{"op": h.OpID, "class": string(h.Class), "target": h.Target.String()},
		view:    "op/" + string(h.Nonce),
	}
	switch e := e.(type) {
	case *op.Succeeded:
		n.Kind, n.Title = OpSucceeded, fmt.Sprintf("%s on %s has run", h.Class, h.Target)
		if len(e.Residue) > 0 {
			n.Text = "The host left behind: " + strings.Join(e.Residue, ", ")
		}
	case *op.Failed:
		n.Kind, n.Title, n.Text = OpFailed, fmt.Sprintf("%s on %s has failed", h.Class, h.Target), e.Message
		n.Details["effect"] = string(e.Effect)
	default:
		return nil
	}
	return n
}

// OfOutside returns the notice of something that was destroyed without an op, or of tasks that were never read. It is nil if
// people expect the former.
func OfOutside(id op.ID, e journal.Event) *Notice {
	n := &Notice{ID: "outside-" + id.String(), Kind: Alarm}
	switch e := e.(type) {
	case *outside.Destroyed:
		if e.Expected {
			return nil
		}
		n.At, n.Title, n.Text = e.At, e.String(), "It is on record. Check whether it was meant to go."
		if e.User != "" {
			n.Text = fmt.Sprintf("If %s may do that without writ, say so in its configuration: host.proxmox.no_alarm_for", e.User)
		}
		n.Details = map[string]string{"target": e.Target.String(), "user": e.User, "task": e.UPID}
	case *outside.TasksRead:
		if len(e.Missed) == 0 {
			return nil
		}
		n.At, n.Title, n.Text = e.At, "Some tasks of Proxmox VE were never read", outside.Missed(e.Missed)
	}
	return n
}

// OfUnresolved returns the notice that people have to settle an op.
func OfUnresolved(opID string, n op.Nonce, detail string, since time.Time, resolvers []string) Notice {
	return Notice{
		ID: "op-" + opID + "-unresolved", Kind: OpUnresolved, At: since,
		Title:   "It is not known what became of op " + opID,
		Text:    detail + "\nLook at it, and settle it if the host can't tell any more: writ recovery show " + n.Short(),
		Details: map[string]string{"op": opID}, view: "op/" + string(n), people: append([]string{}, resolvers...),
	}
}

// OfSuspension returns the notice that writ launches no ops. Its id changes daily, so it is
// repeated each day.
func OfSuspension(why error, now time.Time) Notice {
	return Notice{
		ID: "alarm-" + op.DigestOf([]byte(why.Error())).String()[:16] + now.UTC().Format("-20060102"), Kind: Alarm, At: now,
		Title: "writ launches nothing any more", Text: why.Error(),
	}
}

func clockTime(t time.Time) string { return t.UTC().Format("2 January 15:04 UTC") }
