package job

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// explanations has the words for each cause. NODE stands for the op's node. [situation.explain] refines some of them.
var explanations = map[Cause]Advice{
	CauseQueued: {
		Why:  "it is waiting for its turn, and nothing was sent to the host",
		Ends: EndsByItself, Outlook: "This ends by itself.",
	},
	CauseRunning: {
		Why:  "Proxmox VE is carrying it out",
		Ends: EndsByItself, Outlook: "This ends by itself.",
	},
	CauseUnchecked: {
		Why:  "it was interrupted, and writ is checking what happened",
		Ends: EndsByItself, Outlook: "This usually ends by itself.",
	},
	CauseSearching: {
		Why:  "the call got no clear reply, so writ is looking for its task",
		Ends: EndsByItself, Outlook: "This usually ends by itself.",
	},
	CauseUnreachable: {
		Why:  "NODE doesn't answer writ's questions about it",
		Ends: EndsAfterRepair, Outlook: "writ checks the result once NODE answers again.",
		Next: "Bring NODE and its storages back. If it is lost for good, make sure that it stays off, and settle the operation.",
	},
	CauseLateCall: {
		Why:  "the call got no answer",
		Ends: EndsByPeople, Outlook: "This needs a person: the call may still be waiting on NODE, and writ can't block it.",
		// This is the only place that advises the restart, so no answer has the command without the warning.
		Next: "Restarting pvedaemon aborts every task on NODE, and a guest whose restore is aborted loses its disks. " +
			"So wait until NODE has no running task. " +
			"Then run `systemctl restart pvedaemon pveproxy` there, check the target, and settle the operation.",
	},
	CauseWorkerDied: {
		Why:  "the task died",
		Ends: EndsByPeople, Outlook: "This needs a person: a leftover process may still be at work on NODE.",
		Next: "Wait until `ps axf` on NODE shows no process of the task, and settle the operation.",
	},
	CauseNoHistory: {
		Why:  "NODE no longer knows the task",
		Ends: EndsByPeople, Outlook: "This needs a person: without the task, writ can't tell what the operation did.",
		Next: "Check the target, and /var/log/pve/tasks on NODE. Then settle the operation.",
	},
	CauseWhichTask: {
		Why:  "NODE has a matching task that may belong to another call",
		Ends: EndsByPeople, Outlook: "This needs a person: writ can't tell which task is its own.",
		Next: "Find the task on NODE by its user and time, and wait for its end. Then settle the operation.",
	},
	CauseUnclear: {
		Why:  "the task failed",
		Ends: EndsByPeople, Outlook: "This needs a person: the target doesn't prove what the operation did.",
		Next: "Check the target, and the tasks and logs of NODE. Then settle the operation.",
	},
	CauseBeganLate: {
		Why:  "the task began so late that it may have hit another target",
		Ends: EndsByPeople, Outlook: "This needs a person: the target's name or number may have been reused by then.",
		Next: "Read in the task's log on NODE what it hit, and settle the operation. " +
			"If it was the wrong target, restore that: through writ if the guest still exists.",
	},
	CauseRecord: {
		Why:  "writ couldn't record its last step",
		Ends: EndsAfterRepair, Outlook: "Recovery keeps trying, and continues once the ledger accepts its events.",
		Next: "Check the ledger, and that only one instance leads. If the operation stays here after that, settle it.",
	},
	CauseCorrupt: {
		Why:  "its record is unreadable",
		Ends: EndsByPeople, Outlook: "This needs a person: the operation can neither run nor be settled.",
		Next: "Run `writ audit verify`, and compare the ledger with a backup.",
	},
	CauseNoHost: {
		Why:  "the host hasn't answered since writ started",
		Ends: EndsAfterRepair, Outlook: "Recovery begins once the host answers.",
		Next: "Bring the host back. If it is lost for good, make sure that it stays off, and settle the operation.",
	},
	CauseOldCopy: {
		Why:  "writ has halted, because this may be an old copy of the ledger",
		Ends: EndsAfterRepair, Outlook: "Recovery begins once the halt is over.",
		Next: "Run `writ status`, which says how to end the halt.",
	},
	CauseStandby: {
		Why:  "this instance is a standby",
		Ends: EndsUnknown, Outlook: "Only the leader knows whether this ends by itself.",
	},
}

// onRemovedNode replaces the advice that needs the op's node. Proxmox VE forbids switching a removed node on with its old configuration.
var onRemovedNode = Advice{
	Why:  "NODE is no longer a member of the cluster",
	Ends: EndsByPeople, Outlook: "This needs a person: only a cluster with NODE can prove what the operation did.",
	Next: "Don't reconnect NODE with its old configuration. Make sure that it is off or runs no task, " +
		"check the target and its disks, and settle the operation.",
}

// behindLostNode is the advice for an op that waits for one whose node doesn't answer.
func behindLostNode(ahead *Ahead, removed bool) Advice {
	a := Advice{
		Why:  fmt.Sprintf("it is waiting for operation %.8s, whose node %s doesn't answer", string(ahead.Nonce), ahead.Node),
		Ends: EndsAfterRepair, Outlook: "Nothing was sent to the host, and it can't run before that operation has ended.",
		Next: fmt.Sprintf("Bring %s back. If it is lost for good, settle that operation: see `writ recovery show %.8s`.",
			ahead.Node, string(ahead.Nonce)),
	}
	if ahead.Hidden {
		a.Why = fmt.Sprintf("it is waiting for operation %.8s, whose result writ can't see", string(ahead.Nonce))
		a.Next = fmt.Sprintf("See `writ recovery show %.8s`.", string(ahead.Nonce))
	}
	if removed {
		a.Why = fmt.Sprintf("it is waiting for operation %.8s, whose node %s is no longer a member of the cluster",
			string(ahead.Nonce), ahead.Node)
		a.Next = fmt.Sprintf("Settle that operation: see `writ recovery show %.8s`.", string(ahead.Nonce))
	}
	return a
}

// explain returns the sentences of the advice.
func (s *situation) explain() Advice {
	a := explanations[s.Cause]
	link := ", and "

	switch {
	case s.Cause == CauseQueued && s.Ahead != nil:
		a = behindLostNode(s.Ahead, s.NodeRemoved)
	case s.NodeRemoved && (s.Cause == CauseUnreachable || s.Cause == CauseLateCall):
		a = onRemovedNode
		if s.op.State == op.StateLaunching { // a call that is waiting isn't a task, and a separated node keeps running
			a.Next = "Don't reconnect NODE with its old configuration. If it is off, check the target and its disks, and settle the operation. " +
				"If it is on, the call may still be waiting there. " + explanations[CauseLateCall].Next
		}
	case s.Cause == CauseUnreachable && s.Hidden != "":
		a.Why = "writ can't see the result: " + s.Hidden
		a.Outlook = "writ checks the result once that is corrected."
		a.Next = "Correct that. If you can't, check the target, and settle the operation."
	case s.Cause == CauseStandby:
		a.Why += " (" + s.Leader + ")"
		a.Next = "Ask the leader."
	case s.Cause == CauseNoHost && s.op.State == op.StateStarted:
		a.Next = fmt.Sprintf("Bring the host back. If it is lost for good, run `writ void %.8s --reason TEXT`.", string(s.op.Nonce))
	case s.Cause == CauseWorkerDied && (s.op.Started.Class == op.GuestDestroy || s.op.Started.Class == op.VolumeDelete):
		a.Next = "Wait until `pgrep -a 'lvremove|zfs|rbd'` on NODE shows no removal, and settle the operation."
	case s.Cause == CauseNoHistory && !s.hasTask:
		a.Why = "the call got no answer, NODE has no tasks from that time"
		if summaryOf(s.Finding) == "" {
			a.Why = "the call got no answer, and NODE has no tasks from that time"
		}
	case s.Cause == CauseNoHistory && s.advised() == op.EffectDone:
		a.Next = "Check that no person or other job did this. Then settle the operation."
	case s.Cause == CauseUnclear && s.Succeeded:
		a.Why = "Proxmox VE reported success"
		link = ", but "
		a.Next = "Look in the tasks of NODE for a later restore or another change. If there is one, settle the operation. " +
			"That leaves the present target alone."
	case s.Cause == CauseUnclear && !s.hasTask:
		a.Why = "the call started no task"
	}

	// The lock is evidence, so it stays until the answer is on record.
	if a.Ends == EndsByPeople && s.Finding.Unlock != "" {
		a.Next += " Afterwards, unless a task is running for the guest, remove its leftover lock: run `" + s.Finding.Unlock + "` on NODE."
	}

	for _, sentence := range []*string{&a.Why, &a.Outlook, &a.Next} {
		*sentence = strings.ReplaceAll(*sentence, "NODE", s.node)
	}

	if shows := s.targetShows(); shows != "" {
		a.Why += link + shows
	}
	return a
}

// targetShows returns what the looks have shown, in a few words; empty if they have shown nothing.
func (s *situation) targetShows() string {
	switch now := summaryOf(s.Finding); {
	case s.Cause == CauseRunning, s.Cause == CauseBeganLate:
		return ""
	case s.Shown.ShowsEffect() && !s.Finding.ShowsEffect():
		return "an earlier check found that " + summaryOf(s.Shown)
	case now == "" && s.Cause == CauseUnclear:
		return "the target's state is unclear"
	default:
		return now
	}
}

func summaryOf(f host.Finding) string {
	switch {
	case f.Summary != "":
		return f.Summary
	case f.ShowsDamage():
		return "the target shows a part of the effect"
	case f.ShowsEffect():
		return "the target shows the effect"
	case f.Evidence.Effect == op.EffectNone:
		return "the target looks untouched"
	}
	return ""
}

// evidence returns the detail, and the reasons of the last finding that it doesn't quote.
func (s *situation) evidence() string {
	isQuoted := func(reason string) bool { return strings.Contains(s.Detail, reason) }
	reasons := slices.DeleteFunc(slices.Clone(journal.FitLines(s.Finding.Evidence.Reasons)), isQuoted)

	if s.Detail != "" {
		reasons = slices.Insert(reasons, 0, s.Detail)
	}
	return strings.Join(reasons, "; ")
}

// Lines returns the advice as text, without the evidence. The command has a line of its own, so that people can copy it.
func (a *Advice) Lines() []string {
	lines := []string{"Why: " + a.Why + ".", a.Outlook}
	if !a.Since.IsZero() {
		lines = append(lines, "The leader has said so since "+a.Since.UTC().Format(time.RFC3339)+".")
	}
	if a.Next == "" {
		return append(lines, "You don't need to do anything.")
	}

	lines = append(lines, "Next: "+a.Next)
	if a.Command == "" {
		return lines
	}

	var others, refused []string
	for _, o := range a.Answers {
		if o.Refusal != "" {
			refused = append(refused, fmt.Sprintf(" Not %q: %s.", o.Effect, o.Refusal))
		} else if !o.Advised {
			others = append(others, string(o.Effect))
		}
	}
	return append(lines, "  "+a.Command, "Also possible: "+strings.Join(others, ", ")+"."+strings.Join(refused, ""))
}

// SettledText says who has settled an op, and with which answer.
func SettledText(r *op.Resolved, effect op.Effect) string {
	var people []string
	for _, signer := range r.Signers {
		if !slices.Contains(people, signer.Person) {
			people = append(people, signer.Person)
		}
	}
	return `already settled as "` + string(effect) + `" by ` + strings.Join(people, " and ")
}
