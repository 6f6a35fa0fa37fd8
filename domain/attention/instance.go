package attention

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/hostversion"
)

// Readiness has the checks without which no op can run.
type Readiness struct {
	Ledger, Host, Disk, Mark, Views func(context.Context) error
}

// Sources returns a source for each check. Every caller may see their entries, so those leave out the error.
func (r Readiness) Sources() []Source {
	source := func(kind Kind, name string, check func(context.Context) error, text, remedy string) Source {
		return Source{
			Read:    func(ctx context.Context) ([]Entry, error) { return nil, check(ctx) },
			Failure: Entry{Kind: kind, Subject: name, Text: text, Remedy: remedy},
		}
	}

	ledger := source(Ledger, "ledger", r.Ledger,
		"The service can't reach its ledger, so nothing runs, and requests and the recycle bin are unknown",
		"Check the ledger's database or disk. "+RunDoctor)
	ledger.Read = func(ctx context.Context) ([]Entry, error) {
		err := r.Ledger(ctx)
		if !errors.Is(err, eventstore.ErrLoginRejected) {
			return nil, err
		}
		return []Entry{{
			Kind: Ledger, Subject: "ledger", Notify: IfLasting,
			Text: "The ledger's database rejects the service's user or password, so nothing runs, and requests and the recycle bin are unknown",
			Remedy: "Put the account's password into the file of store.eventstoredb.password_file. " +
				"If that file is in the folder credentials, restart the service",
		}}, nil
	}

	return []Source{
		ledger,
		source(Host, "host", r.Host, "The service can't reach Proxmox VE", RunDoctor),
		source(NotReady, "disk", r.Disk,
			"The service isn't ready: the ledger's disk has no room for new operations",
			"Free some space on that disk. If writ refuses to delete a backup or volume there, delete it at the host"),
		source(NotReady, "mark", r.Mark, "The service isn't ready: it can't save its high-water mark", RunDoctor),
		source(NotReady, "views", r.Views,
			"The service isn't ready: its lists are being rebuilt, and may be incomplete", "Wait. If it lasts, see the service's log"),
	}
}

// OfStoppedViews reports views that wait to be reopened after a failed write. Every caller may see it, so it leaves out the error.
func OfStoppedViews(isDiskFull bool) Entry {
	e := Entry{
		Kind: NotReady, Subject: "stopped views", Notify: IfLasting,
		Text:   "The service isn't ready: its lists have stopped after a failed write",
		Remedy: "It keeps trying, with growing pauses. " + RunDoctor,
	}
	if isDiskFull {
		e.Text = "The service isn't ready: its lists have stopped, because their disk is full"
		e.Remedy = "Free some space on that disk, and they resume within a minute. Until then, keep guests by their VMID"
	}
	return e
}

// OfBuilds names the views that are being built, and how many percent of the ledger each has read.
func OfBuilds(percents map[string]int) []Entry {
	if len(percents) == 0 {
		return nil
	}
	var views []string
	for _, name := range slices.Sorted(maps.Keys(percents)) {
		views = append(views, fmt.Sprintf("%q (%d%%)", name, percents[name]))
	}
	return []Entry{{
		Kind: Building, Notify: Elsewhere, Text: "Views are being built from the ledger: " + strings.Join(views, ", "),
		Remedy: "Wait. Only the work that needs one of them is held up",
	}}
}

// An Instance says whether an instance of the service launches ops.
type Instance struct {
	Suspended error  // why it launches none
	Ready     bool   // it leads, and knows what is in flight
	Leader    string // of the ledger; empty if unknown
}

// OfInstance lists why an instance launches no ops.
func OfInstance(i Instance) []Entry {
	switch {
	case i.Suspended != nil:
		remedy := "Find the cause, then restart the service. See writ recovery ls"
		if _, passes := errors.AsType[*leader.TemporaryError](i.Suspended); passes {
			remedy = "Operations resume once the cause is gone. See writ recovery ls"
		}
		if leader.MissedAcceptance(i.Suspended) {
			remedy = "Do that on this instance's machine"
		}
		if _, isNewer := errors.AsType[*eventstore.NewerFormatError](i.Suspended); isNewer {
			remedy = "Install the version that the other instances run, and restart the service"
		}
		return []Entry{{Kind: Halted, Text: "No operation starts: " + i.Suspended.Error(), Remedy: remedy, Notify: Elsewhere}}
	case i.Ready:
		return nil
	case i.Leader != "":
		return []Entry{{
			Kind: Standby, Subject: i.Leader, Text: "This instance is a standby, and the leader is " + i.Leader,
			Remedy: "Send requests and approvals to the leader", Notify: Elsewhere,
		}}
	}
	return []Entry{{
		Kind: NotReady, Subject: "starting", Text: "The service isn't ready: it has just started, or is taking over",
		Remedy: "Wait a minute. If it lasts, see the service's log", Notify: IfLasting,
	}}
}

// OfMissingTrace reports a keep, void, freeze or stricter policy that is in the ledger, but has no trace on the host yet. The
// cause may be nil.
func OfMissingTrace(cause error) Entry {
	e := Entry{
		Kind: Background, Subject: "trace", Notify: IfLasting,
		Text:   "A keep, void, freeze, standing order or policy is in force, but has no trace on Proxmox VE yet",
		Remedy: "writ keeps trying. Until it succeeds, don't restore or roll back writ's machine, because that would undo the decision",
	}
	if cause != nil {
		e.Text += ": " + brief(cause.Error())
	}
	return e
}

// OfNewerLedger lists a ledger that a newer version has written. People may have gone back on purpose, so [Collect] only keeps
// the entry if it may explain another one.
func OfNewerLedger(newer error) []Entry {
	if newer == nil {
		return nil
	}
	return []Entry{{
		Kind: Unknown, Subject: "newer ledger", Notify: IfLasting, onlyExplains: true,
		Text: "Some records may be unreadable, because " + newer.Error(), Remedy: "Upgrade writ. Don't restore a backup for this",
	}}
}

// OfRelease suggests a rehearsal until one has passed on the host's new release.
func OfRelease(h hostversion.History) []Entry {
	if !h.RehearsalDue() {
		return nil
	}
	return []Entry{{
		Kind: Rehearsal, Subject: h.Newest.Release, Notify: Elsewhere,
		Text: "Proxmox VE is now at " + h.Newest.Release, Remedy: "To check that writ works with it: sudo writ rehearse",
	}}
}

// OfUntrustedNode is the entry of a node whose certificate is refused.
func OfUntrustedNode(address, fingerprint, problem, command string) Entry {
	return Entry{Kind: Node, Subject: address, Edition: fingerprint, Text: problem, Remedy: "Run " + command}
}
