package catalog

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

// rows has one row for each type: its name, its stream, its description, and the options withhold and collect. Longer
// descriptions are in describe.go. A description never prints a whole nonce or a withheld member.
var rows = []Row{
	// Ops. With the envelope, a reader could submit the writ.
	row(op.TypeStarted, op.StreamPrefix, opStarted, collect(notice.Operation),
		withhold("envelope", func(e *op.Started) { e.Envelope = nil })),
	row(op.TypeLaunching, op.StreamPrefix, func(e *op.Launching) string {
		return fmt.Sprintf("about to send %s %s to %s as %s", e.Request.Method, e.Request.URI(), e.Node, e.Credential)
	}, collect(notice.Operation)),
	row(op.TypeTaskRunning, op.StreamPrefix, opTaskRunning, collect(notice.Operation)),
	row(op.TypeSucceeded, op.StreamPrefix, opSucceeded, collect(notice.Operation)),
	row(op.TypeFailed, op.StreamPrefix, opFailed, collect(notice.Operation)),
	row(op.TypeVoided, op.StreamPrefix, func(e *op.Voided) string {
		return fmt.Sprintf("voided by %s: %s", e.VoidedBy, e.Reason)
	}, collect(notice.Operation)),
	row(op.TypeFenced, op.StreamPrefix, opFenced, collect(notice.Operation)),
	row(op.TypeFenceReleased, op.StreamPrefix, opFenceReleased, collect(notice.Operation)),

	// Records about ops, outside their streams.
	row(op.TypeRefused, op.GateStream(""), opRefused, collect(notice.Operation)),
	row(op.TypeRefusalsCounted, op.GateStream(""), refusalsCounted, collect(notice.Operation)),
	row(op.TypeContested, op.GateStream(""), func(e *op.Contested) string {
		return fmt.Sprintf("ALARM: the host started %s for an op that is %s", e.UPID, e.State)
	}),
	row(op.TypeLateNo, op.LateNoPrefix, func(e *op.LateNo) string {
		return fmt.Sprintf("%s said no to an op that was running or had ended: %s", cmp.Or(e.By, "a caller"), e.Reason)
	}, collect(notice.Operation)),
	row(op.TypeVolumesSeen, op.VolumesPrefix, func(e *op.VolumesSeen) string {
		return fmt.Sprintf("node %s lists %d of the volumes, and %d are missing", e.Node, len(e.Volumes), len(e.Missing))
	}),
	row(op.TypeUPIDAdopted, "upid-", func(e *op.UPIDAdopted) string {
		return fmt.Sprintf("task %s belongs to op %s", e.UPID, e.OpID)
	}),
	row(settlement.TypeSigned, settlement.StreamPrefix, func(e *settlement.Signed) string {
		return e.SubmittedBy + " signed what became of the op; more people must sign"
	}, collect(notice.Approval)),

	// Requests. Enough signatures make an envelope.
	row(leftover.TypeCleared, leftover.ClearedStream, func(e *leftover.Cleared) string {
		if e.DismissedBy == "" {
			return "the leftover disk " + e.Volume + " is gone, or in use again"
		}
		return e.DismissedBy + " dismissed the leftover disk " + e.Volume
	}),
	row(bin.TypeDisksListed, bin.DisksPrefix, func(e *bin.DisksListed) string {
		return fmt.Sprintf("writ noted how the storages list the disks of guest %d, which waits", e.VMID)
	}),
	row(request.TypeDrafted, request.DraftPrefix, func(e *request.Drafted) string {
		return "how the guest is before request " + e.Nonce.Short() + " makes it wait"
	}),
	row(request.TypeMade, request.StreamPrefix, requestMade, collect(notice.Approval)),
	row(request.TypeApproved, request.StreamPrefix, func(e *request.Approved) string {
		return fmt.Sprintf("signed by %s; submitted by %s", e.Person, e.SubmittedBy)
	}, collect(notice.Approval), withhold("signature", func(e *request.Approved) { e.Signature = nil })),
	row(request.TypeSubmitted, request.StreamPrefix, func(e *request.Submitted) string {
		return "submitted as op " + e.OpID
	}, collect(notice.Approval)),
	row(request.TypeWithdrawn, request.StreamPrefix, requestWithdrawn, collect(notice.Approval)),
	row(request.TypeExpired, request.StreamPrefix, func(*request.Expired) string {
		return "expired before it could run"
	}, collect(notice.Approval)),

	// Guests and volumes that wait. Their events name nonces, but a nonce is useless without signatures.
	row(bin.TypeOrdered, bin.StreamPrefix, func(e *bin.Ordered) string {
		return "waits for " + waitOrder(e.Request, e.Order)
	}, collect(notice.Operation)),
	row(bin.TypeReplaced, bin.StreamPrefix, func(e *bin.Replaced) string {
		return "now waits for " + waitOrder(e.Request, e.Order)
	}, collect(notice.Operation)),
	row(bin.TypeBegan, bin.StreamPrefix, func(e *bin.Began) string {
		return "its wait has begun; its day is " + e.Day.UTC().Format(time.RFC3339)
	}, collect(notice.Operation)),
	row(bin.TypeUnchanged, bin.StreamPrefix, func(*bin.Unchanged) string { return "it is unchanged, and was not started" }),
	row(bin.TypeDayCame, bin.StreamPrefix, func(*bin.DayCame) string {
		return "it is approved, and its day has come"
	}, collect(notice.Operation)),
	row(bin.TypeDayMoved, bin.StreamPrefix, func(e *bin.DayMoved) string { return e.Reason }, collect(notice.Operation)),
	row(bin.TypeStranded, bin.StreamPrefix, func(e *bin.Stranded) string {
		return "its request can't run, so it stays until people decide: " + e.Reason
	}, collect(notice.Operation)),
	row(bin.TypeReleased, bin.StreamPrefix, func(e *bin.Released) string {
		return fmt.Sprintf("it is unchanged, so attempt %d of request %s may run", e.Attempt, e.Request.Short())
	}, collect(notice.Operation)),
	row(bin.TypeInterrupted, bin.StreamPrefix, func(e *bin.Interrupted) string { return e.Reason }, collect(notice.Operation)),
	row(bin.TypeFailed, bin.StreamPrefix, func(e *bin.Failed) string {
		return "it stays until people decide: " + e.Reason
	}, collect(notice.Operation)),
	row(bin.TypeDestroyed, bin.StreamPrefix, func(e *bin.Destroyed) string {
		return "its request was carried out: op " + e.OpID
	}, collect(notice.Operation)),
	row(bin.TypeKept, bin.StreamPrefix, func(e *bin.Kept) string {
		return fmt.Sprintf("kept by %s, which bars every earlier writ: %s", e.By, e.Reason)
	}, collect(notice.Operation)),
	row(bin.TypeMarksRemoved, bin.StreamPrefix, marksRemoved, collect(notice.Operation)),
	row(bin.TypeKeepCarried, bin.StreamPrefix, (*bin.KeepCarried).Text, collect(notice.Operation)),
	row(bin.TypeMarksFound, bin.RestoreStream, func(e *bin.MarksFound) string {
		return fmt.Sprintf("guests that may be in the recycle bin, and that the restored ledger has yet to check: %d", len(e.Guests))
	}),
	row(bin.TypePinningBegan, bin.PinStream, func(e *bin.PinningBegan) string {
		return fmt.Sprintf("backups of guest %d on storage %s may be protected for now", e.VMID, e.Place.Storage)
	}),
	row(bin.TypePinned, bin.PinStream, func(e *bin.Pinned) string {
		return strings.TrimSuffix(fmt.Sprintf("the earlier backups of guest %d are checked; %s", e.VMID, e.Risk), "; ")
	}),
	row(bin.TypeUnpinned, bin.PinStream, func(e *bin.Unpinned) string {
		return fmt.Sprintf("no backup of guest %d has a temporary protection any more", e.VMID)
	}),
	row(bin.TypePinsSearched, bin.PinStream, func(*bin.PinsSearched) string {
		return "the restored ledger has searched all storages for temporary protections"
	}),
	row(bin.TypeDetachBegan, bin.StreamPrefix, func(e *bin.DetachBegan) string {
		return fmt.Sprintf("its protection is lifted for a moment, so that %s can detach %s", e.By, strings.Join(e.Volumes, ", "))
	}, collect(notice.Operation)),
	row(bin.TypeDetachEnded, bin.StreamPrefix, func(e *bin.DetachEnded) string {
		if e.Config == "" {
			return "the detach has ended, without the expected change"
		}
		return "the volumes are detached, which doesn't count as a change"
	}, collect(notice.Operation)),
	row(bin.TypeVanished, bin.StreamPrefix, func(*bin.Vanished) string {
		return "it no longer exists, although its request was not released"
	}, collect(notice.Operation)),
	row(op.TypeSetAside, op.BinPrefix, func(e *op.SetAside) string {
		return fmt.Sprintf("%s %d (%s) is in the recycle bin: op %s", e.Guest.Type, e.Guest.VMID, e.Name, e.OpID)
	}),
	row(bin.TypeStayedOff, op.BinPrefix, func(*bin.StayedOff) string { return "the guest was not started" }),

	// Standing orders. Their envelopes are shown, because submitting one again has no effect.
	row(standing.TypeMade, standing.StreamPrefix, func(e *standing.Made) string {
		return "standing order signed; submitted by " + e.SubmittedBy
	}, collect(notice.Approval)),
	row(standing.TypeUsed, standing.StreamPrefix, func(e *standing.Used) string {
		return fmt.Sprintf("op %s is counted", e.Nonce.Short())
	}),
	row(standing.TypeVoided, standing.StreamPrefix, func(e *standing.Voided) string {
		return fmt.Sprintf("voided by %s: %s", e.By, e.Reason)
	}, collect(notice.Approval)),
	row(standing.TypeListed, standing.Register, func(e *standing.Listed) string {
		return fmt.Sprintf("standing order %s for %s", e.Order.Short(), e.Client)
	}),
	row(standing.TypeFrozen, standing.Register, func(e *standing.Frozen) string {
		return fmt.Sprintf("all standing orders are frozen by %s: %s", e.By, e.Reason)
	}, collect(notice.Approval)),
	row(standing.TypeUnfrozen, standing.Register, func(e *standing.Unfrozen) string {
		text := fmt.Sprintf("freeze %d has ended; submitted by %s", e.Freeze, e.SubmittedBy)
		if name := e.ClaimedRequester(); name != "" {
			text += "; that " + name + " asked for it is only the signer's word"
		}
		return text
	}, collect(notice.Approval)),

	// Clients of the gateway.
	row(client.TypeMadeGuest, client.StreamPrefix, func(e *client.MadeGuest) string {
		return fmt.Sprintf("%s created %s %d on node %s: %s", e.Client, e.Guest.Type, e.Guest.VMID, e.Node, e.Guest)
	}),
	row(client.TypeSawGuests, client.StreamPrefix, clientSawGuests),
	row(client.TypeFoundTaken, client.StreamPrefix, func(e *client.FoundTaken) string {
		return fmt.Sprintf("%s tried to create guest %d, but the number was taken", e.Client, e.VMID)
	}),
	row(client.TypeDisguised, client.StreamPrefix, func(e *client.Disguised) string {
		return fmt.Sprintf("%s is about to change the identity of guest %d, which it didn't create", e.Client, e.VMID)
	}),
	row(client.TypeOrdered, client.StreamPrefix, clientOrdered),
	row(client.TypeRefused, client.StreamPrefix, func(e *client.Refused) string {
		return fmt.Sprintf("%s was refused %s of %s: %s", e.Client, e.Intent.Class, e.Intent.Target, e.Why)
	}),
	row(client.TypeDelayed, client.DelayPrefix, func(e *client.Delayed) string {
		return fmt.Sprintf("a call of %s is delayed: %s", e.AuthID, e.Why)
	}),
	row(journal.TypeObstacleFound, journal.ObstaclePrefix, func(e *journal.ObstacleFound) string {
		if e.IsAboutOp() {
			return e.Summary()
		}
		return "the order is held back: " + e.Why
	}),
	row(client.TypeOwns, client.OwnsPrefix, clientOwns),
	row(client.TypeProtected, client.ProtectedPrefix, clientProtected),
	row(client.TypeMadeSnapshot, client.SnapshotPrefix, func(e *client.MadeSnapshot) string {
		return fmt.Sprintf("%s made snapshot %s of guest %d", e.Client, e.Name, e.Guest.VMID)
	}),
	row(client.TypeLostSnapshot, client.SnapshotPrefix, func(e *client.LostSnapshot) string {
		if e.Deleting != nil {
			return fmt.Sprintf("an op began to delete snapshot %s of guest %d, which belongs to %s", e.Name, e.VMID, e.Client)
		}
		return fmt.Sprintf("snapshot %s of guest %d no longer belongs to %s", e.Name, e.VMID, e.Client)
	}),
	row(client.TypeBeganSnapshot, client.RotationPrefix, func(e *client.BeganSnapshot) string {
		return fmt.Sprintf("%s began a snapshot of guest %d", e.Client, e.Guest.VMID)
	}),
	row(client.TypeMoved, client.MovedPrefix, func(e *client.Moved) string {
		return fmt.Sprintf("%s moved a disk of guest %d from %s to %s", e.Client, e.VMID, e.From, e.To)
	}),

	// What was destroyed without an op.
	row(outside.TypeDestroyed, outside.Stream, destroyedOutside, collect(notice.AlarmEvent)),
	row(outside.TypeTasksRead, outside.Stream, tasksRead, collect(notice.AlarmEvent)),

	// Notices and alarms. The member why quotes the recipient's server, which may repeat the secret URL of a webhook.
	row(notice.TypeSent, notice.StreamPrefix, func(e *notice.Handled) string {
		return fmt.Sprintf("sent notice %s (%s) to %s", e.ID, e.Kind, e.Recipient)
	}),
	row(notice.TypeGivenUp, notice.StreamPrefix, func(e *notice.Handled) string {
		return fmt.Sprintf("gave up sending notice %s (%s) to %s; the service's log says why", e.ID, e.Kind, e.Recipient)
	}, withhold("why", func(e *notice.Handled) { e.Why = "" })),
	row(notice.TypeRead, notice.StreamPrefix, noticesRead),
	row(notice.TypeAlarm, notice.AlarmStream, func(e *notice.RaisedAlarm) string {
		return "ALARM: " + e.Message
	}, collect(notice.AlarmEvent)),

	// Sign-ins. They hold digests of link and cookie, never the secrets themselves.
	row(signin.TypeSignedIn, signin.StreamPrefix, func(e *signin.SignedIn) string {
		return e.Caller + " has signed in to the web page"
	}),
	row(signin.TypeSignedOut, signin.StreamPrefix, func(e *signin.SignedOut) string {
		return e.Caller + " has signed out of the web page"
	}),
	row(signin.TypePasskeySignedIn, signin.PasskeyPrefix, func(e *signin.PasskeySignedIn) string {
		return e.Person + " has signed in to the web page with the passkey " + e.Key
	}),
	row(signin.TypePasskeySignedOut, signin.PasskeyPrefix, func(e *signin.PasskeySignedOut) string {
		return e.Person + " has signed out of the web page"
	}),

	// The service and its ledger.
	row(gate.TypeLoaded, gate.PolicyStream, func(e *gate.Loaded) string {
		return fmt.Sprintf("policy %d in force", e.Serial)
	}, collect(notice.PolicyEvent)),
	row(op.TypeTookOver, op.AgentStream(""), func(e *op.TookOver) string {
		return fmt.Sprintf("instance %s is the leader, in epoch %d", e.Instance, e.Epoch)
	}),
	row(op.TypeAlive, op.AliveStream(""), agentAlive),
	row(op.TypeHeartbeatsRequested, op.StandbyPrefix, func(e *op.HeartbeatsRequested) string {
		return "standby " + e.Instance + " asks the leader for heartbeats"
	}),
	row(op.TypeInstanceReported, op.InstancesStream, instanceReported),
	row(op.TypeCallerRevoked, op.RevocationsStream, callerRevoked),
	row(seal.TypeSealed, seal.Stream, func(e *seal.Sealed) string { return e.Seal.String() }, collect(notice.SealEvent)),
	row(journal.TypeForked, journal.HistoryStream, func(e *journal.Forked) string { return "a restore began the history " + e.History }),
	row(op.TypeRollbackAccepted, op.LedgerStream, func(e *op.RollbackAccepted) string {
		return fmt.Sprintf("%s accepted an older copy of the ledger: %s", e.By, e.Reason)
	}, collect(notice.AlarmEvent)),
	row(hostversion.TypeSeen, hostversion.Stream, func(e *hostversion.Seen) string { return "the host runs Proxmox VE " + e.Release }),
	row(hostversion.TypeRehearsed, hostversion.Stream, func(e *hostversion.Rehearsed) string {
		return fmt.Sprintf("%s reports that a rehearsal has passed on Proxmox VE %s", e.By, e.Release)
	}),
	row(feature.TypeUsed, feature.Stream, func(e *feature.Used) string { return e.What + "; older versions can't read that" }),
	row(op.TypeNewerWritRequired, op.StoreStream, func(e *op.NewerWritRequired) string {
		return fmt.Sprintf("%s raised the ledger's format to %d", e.Instance, e.Format)
	}),
	row(op.TypeStoreClosed, op.StoreStream, func(e *op.StoreClosed) string {
		return fmt.Sprintf("%s moved the ledger to %s", e.By, e.Destination())
	}),
}
