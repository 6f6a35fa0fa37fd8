package catalog

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

func opStarted(e *op.Started) string {
	return fmt.Sprintf("%s on %s: %s", e.Class, e.Target, claimOf(e))
}

func claimOf(e *op.Started) string {
	switch {
	case e.Keyless:
		return fmt.Sprintf("attempt %d; benign, so no signature is needed; allowed to %s under version %d of the policy",
			e.Attempt, e.SubmittedBy, e.PolicySerial)
	case e.Standing != nil:
		return fmt.Sprintf("attempt %d; ordered by %s itself under standing order %s, which %s signed as %s; version %d of the policy",
			e.Attempt, e.SubmittedBy, e.Standing.Order.Short(), names(e.Signers), e.Role, e.PolicySerial)
	}
	return fmt.Sprintf("attempt %d; signed by %s as %s under version %d of the policy; submitted by %s",
		e.Attempt, names(e.Signers), e.Role, e.PolicySerial, e.SubmittedBy)
}

func opTaskRunning(e *op.TaskRunning) string {
	synchronous := e.Class.On(e.Target).Synchronous(e.Target.Kind())
	switch {
	case synchronous && e.Adopted:
		return "recovery found the change at the host"
	case synchronous:
		return "the host has carried it out"
	case e.UPID == "" && e.Adopted:
		return "people settled that the host accepted it; its task is unknown"
	case e.Adopted:
		return "recovery found the host's task: " + e.UPID
	}
	return "the host accepted it: " + e.UPID
}

func opSucceeded(e *op.Succeeded) string {
	text := fmt.Sprintf("done (%s): %s", e.ExitStatus, strings.Join(e.Evidence.Reasons, "; "))
	if len(e.Residue) > 0 {
		text += "; left behind: " + strings.Join(e.Residue, ", ")
	}
	return text + settledBy(e.Resolution)
}

func opFailed(e *op.Failed) string {
	text := fmt.Sprintf("%s, effect %s: %s", e.Kind, e.Effect, e.Message) + settledBy(e.Resolution)
	if e.Resolution != nil && e.Evidence != nil { // other messages quote their evidence
		text += "; writ saw: " + strings.Join(e.Evidence.Reasons, "; ")
	}
	return text
}

func opFenced(e *op.Fenced) string {
	text := "a late call is blocked"
	if e.VoidAt.IsZero() {
		text = "a late call is blocked in part"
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

func opFenceReleased(e *op.FenceReleased) string {
	if e.Lifted {
		return "the guard against a late call is over: " + e.Reason
	}
	return "the guard against a late call is over, the protection is left to people: " + e.Reason
}

// settledBy names the people who settled an op, if any did.
func settledBy(r *op.Resolved) string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("; on the word of %s as %s under version %d of the policy", names(r.Signers), r.Role, r.PolicySerial)
}

func names(signers []op.Signer) string {
	people := make([]string, len(signers))
	for i, s := range signers {
		people[i] = s.Person
	}
	return strings.Join(people, ", ")
}

func opRefused(e *op.Refused) string {
	return strings.TrimSpace(fmt.Sprintf("%s: %s", e.Reason, e.Detail))
}

func refusalsCounted(e *op.RefusalsCounted) string {
	total := 0
	for _, n := range e.ByReason {
		total += n
	}
	return text.Count(total, "more refusal", "more refusals")
}

func requestMade(e *request.Made) string {
	text := fmt.Sprintf("%s asks for %s of %s", e.RequestedBy, e.Plan.Class, e.Plan.Target)
	if e.AskedBy != e.RequestedBy {
		text += ", by way of " + e.AskedBy
	}
	return text
}

func requestWithdrawn(e *request.Withdrawn) string {
	if e.By == "" {
		return "can no longer run: " + e.Reason
	}
	return fmt.Sprintf("ended by %s: %s", e.By, e.Reason)
}

func waitOrder(n op.Nonce, o bin.Order) string {
	text := fmt.Sprintf("request %s by %s: %s of %s", n.Short(), o.AskedBy, o.Class, o.Target)
	switch {
	case o.AtOnce:
		return text + ", at once"
	case o.SetAside != "":
		return text + ", in the recycle bin"
	}
	return text
}

func marksRemoved(e *bin.MarksRemoved) string {
	text := "its wait has ended"
	if e.Protected {
		text += "; it stays protected"
	}
	if len(e.Missing) > 0 {
		text += "; missing: " + strings.Join(e.Missing, ", ")
	}
	if len(e.Uncovered) > 0 {
		text += "; no longer in backup jobs: " + strings.Join(e.Uncovered, ", ")
	}
	return text
}

func clientSawGuests(e *client.SawGuests) string {
	if len(e.Guests) == 1 && e.Guests[0].Name == "" && !e.Guests[0].Identified() {
		return fmt.Sprintf("%s uses the number %d for a guest that isn't identified yet", e.Client, e.Guests[0].VMID)
	}
	return fmt.Sprintf("%s saw %s for the first time", e.Client, guestNumbers(e.Guests))
}

// guestNumbers lists the first few guests. A client may see thousands at once.
func guestNumbers(guests []client.Guest) string {
	const limit = 10
	var numbers []string
	for _, g := range guests[:min(len(guests), limit)] {
		numbers = append(numbers, strconv.Itoa(g.VMID))
	}
	list := strings.Join(numbers, ", ")
	switch {
	case len(guests) == 1:
		return "guest " + list
	case len(guests) > limit:
		return fmt.Sprintf("guests %s and %d more", list, len(guests)-limit)
	}
	return "guests " + list
}

func clientOrdered(e *client.Ordered) string {
	text := fmt.Sprintf("%s ordered %s of %s", e.Client, e.Intent.Class, e.Intent.Target)
	if e.Needless {
		return text + "; there was nothing to do"
	}
	return text + ": op " + e.Nonce.Short()
}

func clientOwns(e *client.Owns) string {
	var parts []string
	if e.Protection {
		parts = append(parts, "the protection")
	}
	parts = append(parts, e.Disks...)
	if len(parts) == 0 {
		return fmt.Sprintf("%s owns no protection or disk of guest %d", e.Client, e.VMID)
	}
	return fmt.Sprintf("%s may remove from guest %d: %s", e.Client, e.VMID, strings.Join(parts, ", "))
}

func clientProtected(e *client.Protected) string {
	if e.Until.IsZero() {
		return fmt.Sprintf("%s is about to remove the protection of guest %d", e.Client, e.VMID)
	}
	return fmt.Sprintf("%s protected guest %d, and may undo that until %s", e.Client, e.VMID, e.Until.UTC().Format(time.RFC3339))
}

func destroyedOutside(e *outside.Destroyed) string {
	if e.Expected {
		return e.String()
	}
	return "ALARM: " + e.String()
}

func tasksRead(e *outside.TasksRead) string {
	if len(e.Missed) > 0 {
		return "ALARM: " + outside.Missed(e.Missed)
	}
	return "the tasks of " + text.Count(len(e.Nodes), "node", "nodes") + " were read"
}

func noticesRead(e *notice.Handled) string {
	if e.After == nil {
		return e.Recipient + " gets notices from the start of the ledger"
	}
	return fmt.Sprintf("%s is up to date as of position %d", e.Recipient, *e.After)
}

func agentAlive(e *op.Alive) string {
	if e.Leaving {
		return fmt.Sprintf("instance %s is stopping, so a standby can take over", e.Instance)
	}
	return "heartbeat of instance " + e.Instance
}

func instanceReported(e *op.InstanceReported) string {
	text := fmt.Sprintf("report of instance %s: %s", e.Instance, e.Phase)
	if e.Problem != "" {
		text += fmt.Sprintf("; problem: %s", e.Problem)
	}
	return text
}

func callerRevoked(e *op.CallerRevoked) string {
	if e.Credential != "" {
		return fmt.Sprintf("the client %s (%s) was removed at instance %s", e.Name, e.Credential, e.Instance)
	}
	if e.NewSecret != (op.Digest{}) {
		return fmt.Sprintf("the token of %s got a new secret at instance %s", e.Name, e.Instance)
	}
	return fmt.Sprintf("the token of %s was revoked at instance %s", e.Name, e.Instance)
}
