// Package describe describes events of the ledger in a line.
package describe

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// Of describes an event of an operation.
func Of(e ops.Event) string {
	if len(e.Data) == 0 {
		return "unreadable"
	}
	ev, err := op.Decode(e.Type, e.Data)
	if err != nil {
		return "unknown to this program"
	}
	switch ev := ev.(type) {
	case *op.Started:
		if ev.Keyless {
			return fmt.Sprintf("attempt %d claimed; benign, so no signature is needed; allowed to %s under policy %d", ev.Attempt, ev.SubmittedBy, ev.PolicySerial)
		}
		if ev.Standing != nil {
			return fmt.Sprintf("attempt %d claimed; ordered by %s itself under standing order %s, which %s signed as %s; policy %d",
				ev.Attempt, ev.SubmittedBy, ev.Standing.Order.Short(), signersText(ev.Signers), ev.Role, ev.PolicySerial)
		}
		return fmt.Sprintf("attempt %d claimed; signed by %s as %s under policy %d; submitted by %s",
			ev.Attempt, signersText(ev.Signers), ev.Role, ev.PolicySerial, ev.SubmittedBy)
	case *op.Launching:
		return fmt.Sprintf("about to send %s %s to %s as %s", ev.Request.Method, ev.Request.URI(), ev.Node, ev.Credential)
	case *op.TaskRunning:
		return runningText(ev)
	case *op.Succeeded:
		text := fmt.Sprintf("done (%s): %s", ev.ExitStatus, strings.Join(ev.Evidence.Reasons, "; "))
		if len(ev.Residue) > 0 {
			text += "; left behind: " + strings.Join(ev.Residue, ", ")
		}
		return text + resolvedText(ev.Resolution)
	case *op.Failed:
		return fmt.Sprintf("%s, effect %s: %s", ev.Kind, ev.Effect, ev.Message) + resolvedText(ev.Resolution)
	case *op.Voided:
		return fmt.Sprintf("voided by %s: %s", ev.VoidedBy, ev.Reason)
	case *op.Fenced:
		return Fenced(ev)
	case *op.FenceReleased:
		if ev.Lifted {
			return "the guard against a late request is over: " + ev.Reason
		}
		return "the guard against a late request is over, the protection is left to people: " + ev.Reason
	}
	return ""
}

// Fenced describes how well a late request is blocked.
func Fenced(e *op.Fenced) string {
	text := "a late request is blocked"
	if e.VoidAt.IsZero() {
		text = "a late request is blocked in part"
	}
	_, planned := e.Protection.Planned()
	switch {
	case planned:
		return text + "; writ is about to protect the guest"
	case e.Protection != nil:
		return text + "; writ has protected the guest"
	case e.RestsOn != "":
		return text + "; the guest was protected already, for op " + e.RestsOn
	}
	return text
}

func signersText(signers []op.Signer) string {
	names := make([]string, len(signers))
	for i, s := range signers {
		names[i] = s.Person
	}
	return strings.Join(names, ", ")
}

// resolvedText names the people who settled the operation, if any.
func resolvedText(r *op.Resolved) string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("; on the word of %s as %s under policy %d", signersText(r.Signers), r.Role, r.PolicySerial)
}

// runningText describes how the task is known.
func runningText(e *op.TaskRunning) string {
	atOnce := e.Class.On(e.Target).AtOnce(e.Target.Kind())
	switch {
	case atOnce && e.Adopted:
		return "recovery found the change at the host"
	case atOnce:
		return "the host has carried it out"
	case e.UPID == "" && e.Adopted:
		return "people settled that the host accepted it; its task is unknown"
	case e.Adopted:
		return "recovery found the host's task: " + e.UPID
	}
	return "the host accepted it: " + e.UPID
}

// OfRequest describes an event of a request.
func OfRequest(e request.Event) string {
	switch e := e.(type) {
	case *request.Made:
		text := fmt.Sprintf("%s asks for %s of %s", e.RequestedBy, e.Plan.Class, e.Plan.Target)
		if e.AskedBy != e.RequestedBy {
			text += ", by way of " + e.AskedBy
		}
		return text
	case *request.Approved:
		return fmt.Sprintf("signed by %s; submitted by %s", e.Person, e.HandedInBy)
	case *request.Submitted:
		return "enough people have signed: op " + e.OpID
	case *request.Withdrawn:
		if e.By == "" {
			return "can no longer run: " + e.Reason
		}
		return fmt.Sprintf("withdrawn by %s: %s", e.By, e.Reason)
	case *request.Expired:
		return "expired before enough people had signed"
	}
	return ""
}

// OfGuest describes an event of a guest or volume that waits.
func OfGuest(e bin.Event) string {
	switch e := e.(type) {
	case *bin.Ordered:
		return "waits for " + orderText(e.Request, e.Order)
	case *bin.Replaced:
		return "now waits for " + orderText(e.Request, e.Order)
	case *bin.Began:
		return "its wait has begun; its day is " + e.Day.UTC().Format(time.RFC3339)
	case *bin.Unchanged:
		return "it is unchanged, and was not started"
	case *bin.DayCame:
		return "it is approved, and its day has come"
	case *bin.DayMoved:
		return e.Reason
	case *bin.Stranded:
		return "its order can't run, so it stays until people decide: " + e.Reason
	case *bin.Released:
		return fmt.Sprintf("it is unchanged, so attempt %d of request %s may run", e.Attempt, e.Request.Short())
	case *bin.Interrupted:
		return e.Reason
	case *bin.Failed:
		return "it stays until people decide: " + e.Reason
	case *bin.Destroyed:
		return "its order was carried out: op " + e.OpID
	case *bin.Kept:
		return fmt.Sprintf("kept by %s, which bars every earlier order: %s", e.By, e.Reason)
	case *bin.MarksRemoved:
		text := "its wait has ended"
		if e.Protected {
			text += "; it stays protected"
		}
		if len(e.Missing) > 0 {
			text += "; missing: " + strings.Join(e.Missing, ", ")
		}
		return text
	case *bin.Vanished:
		return "it no longer exists, although its order was not released"
	}
	return ""
}

func orderText(n op.Nonce, o bin.Order) string {
	text := fmt.Sprintf("request %s by %s: %s of %s", n.Short(), o.AskedBy, o.Class, o.Target)
	switch {
	case o.AtOnce:
		return text + ", at once"
	case o.SetAside != "":
		return text + ", in the recycle bin"
	}
	return text
}

// OfStanding describes an event of a standing order or of their register.
func OfStanding(e standing.Event) string {
	switch e := e.(type) {
	case *standing.Made:
		return fmt.Sprintf("standing order signed; submitted by %s", e.HandedInBy)
	case *standing.Used:
		return fmt.Sprintf("op %s is counted", e.Nonce.Short())
	case *standing.Voided:
		return fmt.Sprintf("voided by %s: %s", e.By, e.Reason)
	case *standing.Listed:
		return fmt.Sprintf("standing order %s for %s", e.Order.Short(), e.Client)
	case *standing.Frozen:
		return fmt.Sprintf("all standing orders are frozen by %s: %s", e.By, e.Reason)
	case *standing.Unfrozen:
		return fmt.Sprintf("freeze %d has ended; submitted by %s", e.Freeze, e.HandedInBy)
	}
	return ""
}

// OfOutside describes what was destroyed without an operation.
func OfOutside(e journal.Event) string {
	switch e := e.(type) {
	case *outside.Destroyed:
		if e.Expected {
			return e.String()
		}
		return "ALARM: " + e.String()
	case *outside.TasksRead:
		if len(e.Missed) > 0 {
			return "ALARM: " + outside.Missed(e.Missed)
		}
		return fmt.Sprintf("the tasks of %d nodes were read", len(e.Nodes))
	}
	return ""
}

// Line describes an event of the ledger, with time and stream.
func Line(e record.LedgerEvent) string {
	stream := e.Stream
	if n, ok := op.NonceOfStream(stream); ok {
		stream = op.StreamPrefix + n.Short()
	}
	if n, ok := request.NonceOfStream(stream); ok {
		stream = request.StreamPrefix + n.Short()
	}
	if n, ok := settlement.NonceOf(stream); ok {
		stream = settlement.StreamPrefix + n.Short()
	}
	if n, ok := strings.CutPrefix(stream, op.BinPrefix); ok {
		stream = op.BinPrefix + op.Nonce(n).Short()
	}
	if signin.IsStream(stream) {
		stream = stream[:len(signin.StreamPrefix)+8] + "…"
	}
	return fmt.Sprintf("%s  %-16s %-3d %-14s %s", e.RecordedAt.Format("2006-01-02T15:04:05.000Z07:00"), stream, e.Revision, e.Type, ledgerText(e))
}

func ledgerText(e record.LedgerEvent) string {
	if e.Withheld == "data" {
		return "contents withheld: the service doesn't know events of this type"
	}
	var refused op.Refused
	var counted op.RefusalsCounted
	var contested op.Contested
	var volumes op.VolumesSeen
	var setAside op.SetAside
	var policy gate.Loaded
	var used feature.Used
	var settled settlement.Signed
	var alarm notice.RaisedAlarm
	var sealed seal.Sealed
	var signedIn signin.SignedIn
	var signedOut signin.SignedOut
	switch {
	case e.Type == op.TypeRefused && op.Unmarshal(e.Data, &refused) == nil:
		return strings.TrimSpace(fmt.Sprintf("%s: %s", refused.Reason, refused.Detail))
	case e.Type == op.TypeRefusalsCounted && op.Unmarshal(e.Data, &counted) == nil:
		n := 0
		for _, of := range counted.ByReason {
			n += of
		}
		return fmt.Sprintf("%d more refusals", n)
	case e.Type == op.TypeContested && op.Unmarshal(e.Data, &contested) == nil:
		return fmt.Sprintf("ALARM: the host started %s for an op that is %s", contested.UPID, contested.State)
	case e.Type == op.TypeVolumesSeen && op.Unmarshal(e.Data, &volumes) == nil:
		return fmt.Sprintf("node %s lists %d of the volumes, and %d are missing", volumes.Node, len(volumes.Volumes), len(volumes.Missing))
	case e.Type == op.TypeSetAside && op.Unmarshal(e.Data, &setAside) == nil:
		return fmt.Sprintf("%s %d (%s) is in the recycle bin: op %s", setAside.Guest.Type, setAside.Guest.VMID, setAside.Name, setAside.OpID)
	case e.Type == bin.TypeStayedOff:
		return "the guest was not started"
	case e.Type == gate.TypeLoaded && op.Unmarshal(e.Data, &policy) == nil:
		return fmt.Sprintf("policy %d in force", policy.Serial)
	case e.Type == settlement.TypeSigned && op.Unmarshal(e.Data, &settled) == nil:
		return settled.HandedInBy + " signed what became of the op; more people must sign"
	case e.Type == feature.TypeUsed && op.Unmarshal(e.Data, &used) == nil:
		return used.What + "; older versions can't read that"
	case e.Type == notice.TypeAlarm && op.Unmarshal(e.Data, &alarm) == nil:
		return "ALARM: " + alarm.Message
	case e.Type == seal.TypeSealed && op.Unmarshal(e.Data, &sealed) == nil:
		return sealed.Seal.String()
	case e.Type == signin.TypeSignedIn && op.Unmarshal(e.Data, &signedIn) == nil:
		return signedIn.Caller + " has signed in to the web page"
	case e.Type == signin.TypeSignedOut && op.Unmarshal(e.Data, &signedOut) == nil:
		return signedOut.Caller + " has signed out of the web page"
	}
	if e, err := outside.Decode(e.Type, e.Data); err == nil {
		return OfOutside(e)
	}
	if e, err := request.Decode(e.Type, e.Data); err == nil {
		return OfRequest(e)
	}
	if e, err := bin.Decode(e.Type, e.Data); err == nil {
		return OfGuest(e)
	}
	if e, err := standing.Decode(e.Type, e.Data); err == nil {
		return OfStanding(e)
	}
	if _, err := op.Decode(e.Type, e.Data); err != nil {
		return "" // its type says it
	}
	return Of(ops.Event{Type: e.Type, Data: e.Data})
}
