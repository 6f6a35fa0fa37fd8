package executor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// powerDrivers stop and start guests. A guest's uptime shows whether it was restarted since.
func powerDrivers() []*Driver {
	stop := powerDriver(op.GuestStop, "stop", probeStop)
	// The task aborts shutdowns before it takes the lock (qemu-server API2/Qemu.pm#vm_stop, pve-container
	// API2/LXC/Status.pm#vm_stop).
	stop.SideEffects = api.WholeTexts(`overruled (?:qm|vz)shutdown tasks: [^\n]+`)
	return []*Driver{
		stop,
		powerDriver(op.GuestShutdown, "shutdown", probeStop),
		powerDriver(op.GuestReboot, "reboot", probeReboot),
		powerDriver(op.GuestReset, "reset", probeReset),
		powerDriver(op.GuestStart, "start", probeStart),
	}
}

func powerDriver(class op.Class, call string, decide func(*powerResult) host.Finding) *Driver {
	return &Driver{
		Class:   class,
		Observe: observeGuest,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			query := make(url.Values)
			if in.Params.Timeout != nil {
				query.Set("timeout", strconv.Itoa(*in.Params.Timeout))
			}
			setBool(query, "forceStop", in.Params.ForceStop)
			setBool(query, "overrule-shutdown", in.Params.OverruleShutdown)
			return op.Request{
				Method: http.MethodPost, Path: api.GuestPath(seen.Node, *in.Target.Guest) + "/status/" + call,
				Query: query.Encode(),
			}
		},
		Refusals: powerRefusals(call),
		NoEffect: powerTaskTexts,
		Recheck:  sameConfig,
		Probe: func(ctx context.Context, p *Probe) (host.Finding, error) {
			now, err := readPowerState(ctx, p)
			if class == op.GuestReboot && err == nil {
				now, err = awaitRestart(ctx, p, now)
			}
			if err != nil {
				return host.Finding{}, err
			}
			return decide(now), nil
		},
	}
}

// powerRefusals are the refusals before a task starts (qemu-server API2/Qemu.pm and pve-container API2/LXC/Status.pm,
// #vm_start and what follows it). For machines, most checks are in the task. A reboot always says VM.
func powerRefusals(call string) func(Attempt) []api.Pattern {
	return func(t Attempt) []api.Pattern {
		id := api.FormatVMID(t.Guest.VMID)
		texts := []string{regexp.QuoteMeta(inventory.NoConfigText(t.Node, t.Guest))}
		switch call {
		case "start":
			texts = append(texts, `cluster not ready - no quorum\?`)
		case "reboot", "reset":
			texts = append(texts, notRunningTexts(t)...)
		}
		if t.Guest.Type == op.QEMU && (call == "shutdown" || call == "reboot") {
			texts = append(texts, `VM is paused - cannot shutdown`) // or asleep
		}
		if t.Guest.Type == op.LXC {
			texts = append(texts, `CT `+id+` not running`, `CT `+id+` already running`)
		}
		return api.WholeTexts(texts...)
	}
}

// notRunningTexts are the refusals of calls that need a running guest.
func notRunningTexts(t Attempt) []string {
	id := api.FormatVMID(t.Guest.VMID)
	return []string{
		`VM ` + id + ` not running`,
		`unable to find configuration file for VM ` + id + ` on node '` + regexp.QuoteMeta(t.Node) + `'`,
	}
}

// powerTaskTexts come before a task touches the guest (qemu-server QemuServer.pm#vm_stop, #vm_start, pve-container
// API2/LXC/Status.pm). A missing configuration isn't among them: the task looks for it again while it waits for a machine to
// stop, and between the halves of a container's reboot.
var powerTaskTexts = api.WholeTexts(
	`(?:VM|CT) is locked \([a-z-]+\)`,
	`(?:VM|CT) [0-9]+ already running`,
	`you can't start a (?:vm|CT) if it's a template`,
	`can't lock file '/var/lock/qemu-server/lock-[0-9]+\.conf' - got timeout`,
	`can't lock file '/run/lock/lxc/pve-config-[0-9]+\.lock' - got timeout`,
)

// shutdownTimeoutTexts are the errors of tasks whose guest didn't shut down in time.
var shutdownTimeoutTexts = api.WholeTexts(
	`VM quit/powerdown failed - got timeout`,
	`VM quit/powerdown failed`,
	`container did not stop`,
)

// A powerResult is what a probe of a power class has read.
type powerResult struct {
	p       *Probe
	gone    string // why the guest no longer exists; empty if it does
	unknown string // why nothing can be concluded
	now     op.Observed
	// The guest was running at the announcement and is running now. Restarted means that it was stopped in between, and
	// stayed that it wasn't. Neither is set if that is unknown.
	restarted, stayed bool
	// aborted means that the task of a shutdown or reboot was told to stop, and did.
	aborted bool
	// killed means that the task's worker was killed, and may have left processes behind.
	killed bool
	// noOrphans is why no such process can be left; empty if that is unknown.
	noOrphans string
	elapsed   time.Duration // since the announcement
	// overruledBy is the task of a stop that has ended this shutdown; empty if there is none.
	overruledBy string
}

// uptimeTolerance is the maximum error of a guest's uptime compared with this program's clock.
const uptimeTolerance = 5 * time.Second

func readPowerState(ctx context.Context, p *Probe) (*powerResult, error) {
	waitsForGuest := p.Attempt.Class == op.GuestShutdown || p.Attempt.Class == op.GuestReboot
	w := &powerResult{p: p, elapsed: time.Since(p.Attempt.Announced.At)}
	w.aborted = waitsForGuest && strings.HasSuffix(p.ExitStatus, "received interrupt")
	w.killed = !w.aborted && wasKilled(p.ExitStatus) && !api.MatchAny(shutdownTimeoutTexts, p.ExitStatus)

	at, err := p.Host.LocateFor(ctx, p.Before.Node, p.Guest)
	switch {
	case err != nil && inventory.IsHidden(err):
		w.unknown = err.Error()
		return w, nil
	case err != nil:
		return nil, err
	case !at.Found:
		w.gone = fmt.Sprintf("there is no %s guest with VMID %d any more", p.Guest.Type, p.Guest.VMID)
		return w, nil
	}

	w.now = at.Config.Seen
	if err := p.compareBeforeUID(ctx, &w.now); err != nil {
		return nil, err
	}

	evidence := op.CompareGuests(p.Before.Identity(), w.now.Identity()).Evidence()
	switch evidence.Verdict(p.taskSucceeded()) {
	case op.OtherGuest:
		w.gone = fmt.Sprintf("VMID %d is now another guest: %s", p.Guest.VMID, evidence.String())
		return w, nil
	case op.Undecided:
		if !w.now.HasDigest(p.Before.Digest) {
			w.unknown = fmt.Sprintf("writ can't tell whether VMID %d is the same guest: %s", p.Guest.VMID, evidence.String())
			return w, nil
		}
	case op.SameGuest:
	}

	if err := p.Host.ReadStatus(ctx, p.Guest, &w.now, false); err != nil {
		return nil, err
	}
	if w.now.HAManaged && !p.Before.HAManaged && p.ExitStatus == "" {
		// The request then went to the HA stack, which acts later and with another type of task.
		w.unknown = "the guest has been put under HA since, which may yet act on the request: look at its HA state and its tasks"
	}

	if w.restarted, w.stayed, err = sameRun(ctx, p, w.now); err != nil {
		return nil, err
	}
	if w.overruledBy, err = p.overrulingStop(ctx); err != nil {
		return nil, err
	}
	if w.killed {
		_, w.noOrphans, err = p.orphanProcesses(ctx)
	}
	return w, err
}

// awaitRestart waits for the second half of a machine's reboot. The task ends when the machine is down, and then a daemon
// starts it in another task (qemu-server qmeventd, cleanup).
func awaitRestart(ctx context.Context, p *Probe, w *powerResult) (*powerResult, error) {
	limit := time.Now().Add(p.Host.SyncTimeout)
	for pause := inventory.FirstPause; ; pause = min(2*pause, inventory.LastPause) {
		awaitsStart := p.taskSucceeded() && w.now.Status == "stopped"
		if !awaitsStart || !time.Now().Before(limit) {
			return w, nil
		}
		err := inventory.Wait(ctx, pause)
		if err != nil {
			return nil, err
		}
		if w, err = readPowerState(ctx, p); err != nil {
			return nil, err
		}
	}
}

// sameRun finds out whether a guest that was running at the announcement was restarted since, or stayed running. Both are false
// if that is unknown. It compares the PID, if that is on record, and the uptime. The uptime alone can't show the restart of a
// guest that had just started. It also restarts with a live migration, and needs a correct clock here.
func sameRun(ctx context.Context, p *Probe, now op.Observed) (restarted, stayed bool, err error) {
	before := p.Before
	elapsed := time.Since(p.Attempt.Announced.At)
	runningThenAndNow := before.Status == "running" && now.Status == "running"
	if !runningThenAndNow || now.Node != before.Node || elapsed < 0 {
		return false, false, nil
	}
	pidsKnown := before.PID > 0 && now.PID > 0
	if !pidsKnown {
		if ok, err := clockAgrees(ctx, p.Host.Cluster, now.Node); err != nil || !ok {
			return false, false, err
		}
	}
	uptimeBefore := time.Duration(before.Uptime) * time.Second
	uptimeNow := time.Duration(now.Uptime) * time.Second
	hasNewPID := pidsKnown && now.PID != before.PID
	uptimeTooShort := uptimeNow+uptimeTolerance < uptimeBefore+elapsed
	if hasNewPID || uptimeTooShort {
		return true, false, nil
	}
	restartWouldShow := pidsKnown || uptimeBefore > uptimeTolerance
	return false, restartWouldShow, nil
}

// clockAgrees reports whether this machine's clock agrees with the node's. After a crash it may be off by an hour. The tolerance
// is smaller than the uptime of any guest whose PID isn't on record.
func clockAgrees(ctx context.Context, h *inventory.Cluster, node string) (bool, error) {
	ahead, _, err := h.ClockAhead(ctx, node, time.Now)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		return false, nil
	}
	return err == nil && ahead.Abs() < time.Minute, err
}

// state describes the guest's status.
func (w *powerResult) state() string {
	if w.now.Status != "running" {
		return "the guest is " + w.now.Status
	}
	text := fmt.Sprintf("the guest is running, for %d s", w.now.Uptime)
	if w.p.Before.Status == "running" {
		text += fmt.Sprintf("; when the request was announced, %d s ago, it was for %d s", int64(w.elapsed.Seconds()),
			w.p.Before.Uptime)
	}
	if w.now.Node != w.p.Before.Node {
		text += ", and on node " + w.p.Before.Node
	}
	return text
}

// taskOutcome describes how the task ended.
func (w *powerResult) taskOutcome() string {
	return fmt.Sprintf("the task ended with %q", api.Clip(w.p.ExitStatus))
}

// taskRan reports whether the attempt is known to have had a task.
func (w *powerResult) taskRan() bool { return w.p.ExitStatus != "" }

// unfinished is the finding after the task's worker was killed. The guest may still be starting or stopping, and its present
// state may have another cause.
func (w *powerResult) unfinished() host.Finding {
	if w.noOrphans != "" {
		return newFinding(op.EffectUnknown, nil, w.state(), w.noOrphans, "writ can't tell whether the task had changed anything")
	}
	f := newFinding(op.EffectUnknown, nil, w.state(),
		fmt.Sprintf("but the task's worker was killed or interrupted (%q): the guest may still be starting or stopping, "+
			"and writ can't tell whether the task had changed anything. Check the guest again before you settle the operation",
			api.Clip(w.p.ExitStatus)))
	f.MayStillAct = true
	return f
}

// stoppedWaiting is the finding after people have stopped the task of a shutdown or reboot, usually to stop the guest by force. The op
// must end, or it would block that stop. As after a timeout, the guest may have got the request, so the effect is never none.
func (w *powerResult) stoppedWaiting() host.Finding {
	return newFinding(op.EffectPartial, nil, w.state(), fmt.Sprintf(
		"its task was stopped (%q), and the guest may still act on the request. Check the guest", api.Clip(w.p.ExitStatus)))
}

// unclear returns a finding if the guest's status doesn't matter.
func (w *powerResult) unclear() (host.Finding, bool) {
	switch {
	case w.unknown != "" && w.p.taskSucceeded():
		return w.p.succeededOnGoneGuest(w.unknown), true
	case w.unknown != "":
		return newFinding(op.EffectUnknown, nil, w.unknown), true
	case w.gone != "" && w.p.taskSucceeded():
		return w.p.succeededOnGoneGuest(w.gone), true
	case w.gone != "":
		return newFinding(op.EffectUnknown, nil, w.gone), true
	case w.overruledBy != "":
		return w.overruled(), true
	case w.aborted:
		return w.stoppedWaiting(), true
	case w.killed:
		return w.unfinished(), true
	}
	return host.Finding{}, false
}

// probeStop decides about a guest that should be stopped or shut down.
func probeStop(w *powerResult) host.Finding {
	w.noteStop()
	if f, decided := w.unclear(); decided {
		return f
	}
	stopped := w.now.Status == "stopped"
	switch {
	case w.p.taskSucceeded() && stopped:
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome())
	case w.p.taskSucceeded() && w.stayed:
		return newFinding(op.EffectUnknown, nil, w.state()+": it was not stopped", "yet "+w.taskOutcome())
	case w.p.taskSucceeded():
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome()+"; someone has started it again since")
	case stopped || w.restarted:
		return w.causedByOthers(": it was stopped since, and writ can't tell by whom")
	}
	return w.neverStopped()
}

// causedByOthers is the finding if the guest has the intended state, but no task of the attempt caused it. Guests also stop by
// themselves, or others stop them.
func (w *powerResult) causedByOthers(what string) host.Finding {
	reasons := []string{w.state() + what}
	if w.taskRan() {
		reasons = append(reasons, w.taskOutcome())
	}
	return newFinding(op.EffectUnknown, nil, reasons...)
}

// neverStopped decides about a guest that seems to have been running all the time.
func (w *powerResult) neverStopped() host.Finding {
	switch {
	case !w.stayed:
		return newFinding(op.EffectUnknown, nil, w.state()+": writ can't tell whether it was stopped in between")
	case !w.taskRan():
		return newFinding(op.EffectNone, nil, w.state()+": it was not stopped since")
	case w.p.Attempt.Class == op.GuestStop:
		// A process that hangs in the kernel may still die of the signal later.
		return newFinding(op.EffectPartial, nil, w.state(), fmt.Sprintf(
			"it was told to stop and has not (%q); it may still do so. Look at its process on node %s",
			api.Clip(w.p.ExitStatus), w.now.Node))
	}
	// The guest has received the request to shut down, and may still do so.
	return newFinding(op.EffectPartial, nil, w.state(), fmt.Sprintf(
		"it was asked to shut down and has not (%q); it may still do so. "+
			"Check the guest, and request a stop if it must go down", api.Clip(w.p.ExitStatus)))
}

// probeReboot decides about a guest that should restart. For machines, another task starts them again.
func probeReboot(w *powerResult) host.Finding {
	if f, decided := w.unclear(); decided {
		return f
	}
	stopped := w.now.Status == "stopped"
	switch {
	case w.p.taskSucceeded() && w.stayed:
		return newFinding(op.EffectUnknown, nil, w.state()+": it was not restarted", "yet "+w.taskOutcome())
	case w.p.taskSucceeded() && !stopped:
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome())
	case stopped && w.taskRan() && !api.MatchAny(shutdownTimeoutTexts, w.p.ExitStatus):
		return newFinding(op.EffectPartial, nil, w.state(), w.taskOutcome(), "it was shut down and not started again; start it")
	case stopped || w.restarted:
		return w.causedByOthers(": it was stopped since, and writ can't tell by whom")
	}
	return w.neverStopped()
}

// probeReset decides about a machine that was to be reset. It keeps its process, so its state tells nothing.
func probeReset(w *powerResult) host.Finding {
	if f, decided := w.unclear(); decided {
		return f
	}
	switch {
	case w.p.taskSucceeded():
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome())
	case w.taskRan():
		return newFinding(op.EffectPartial, nil, w.state(), w.taskOutcome(), "the guest may still have been reset, so check it")
	}
	return w.causedByOthers(": writ can't tell whether it was reset")
}

// probeStart decides about a guest that should be started.
func probeStart(w *powerResult) host.Finding {
	if f, decided := w.unclear(); decided {
		return f
	}
	switch running := w.now.Status == "running"; {
	case w.p.taskSucceeded() && running:
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome())
	case w.p.taskSucceeded():
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome()+"; it has stopped again since")
	case running:
		return w.causedByOthers(": writ can't tell who started it")
	case w.taskRan():
		return newFinding(op.EffectNone, nil, w.state()+", as it was before", w.taskOutcome())
	}
	return newFinding(op.EffectNone, nil, w.state()+", as it was before")
}
