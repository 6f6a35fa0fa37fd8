package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A keepTarget is one of several guests to keep.
type keepTarget struct {
	op.Guest // zero while only its name is known

	waits bool // so its keep needs no host
	name  string
	err   error // why no guest was found for the name

	// Only set if flags have selected the guest.
	removedBy string
	isComing  bool // it wasn't in the recycle bin

	outcome requestOutcome // its Safe is nil until the keep was tried
}

func (t *keepTarget) label() string {
	if t.VMID == 0 {
		return t.name
	}
	return strconv.Itoa(t.VMID)
}

func (t *keepTarget) isLeftToDo() bool { return t.outcome.Safe == nil }

// isSpared reports whether the guest's removal was declined before it arrived, and people need to know nothing else about it.
func (t *keepTarget) isSpared() bool {
	r := t.outcome.Request
	return t.isComing && t.outcome.Code == console.ExitOK && r != nil && onlyDeclined(r) && r.Status.Remedy == ""
}

// keepAll first puts every keep on record, and then waits for the marks. A failure doesn't stop it, because the other guests would be
// destroyed.
func (a *app) keepAll(ctx context.Context, c *apiclient.Client, guests []*keepTarget, reason string) error {
	lookups, recording := c.ReadingOnce(), c.RecordingOnly()
	keep := func(t *keepTarget) { t.keep(ctx, recording, reason) }

	guests = withoutRepeats(guests)
	waiting := selectTargets(guests, func(t *keepTarget) bool { return t.waits })
	apiclient.CallEach(ctx, waiting, keep)

	// The other guests may need the host: for their names, or because they were kept before.
	if others := selectTargets(guests, (*keepTarget).isLeftToDo); len(others) > 0 {
		a.sayWhichAreSafe(guests)
		apiclient.CallEach(ctx, others, func(t *keepTarget) { t.findByName(ctx, lookups) })
		guests = withoutRepeats(guests)
		apiclient.CallEach(ctx, selectTargets(guests, (*keepTarget).isLeftToDo), keep)
	}

	a.awaitKept(ctx, c, guests, reason)
	return a.showKept(guests, reason)
}

func selectTargets(guests []*keepTarget, wanted func(*keepTarget) bool) []*keepTarget {
	return slices.DeleteFunc(slices.Clone(guests), func(t *keepTarget) bool { return !wanted(t) })
}

// withoutRepeats leaves one target for each guest, so that it gets one keep.
func withoutRepeats(guests []*keepTarget) []*keepTarget {
	chosen := make(map[op.Guest]*keepTarget)
	for _, t := range guests {
		if chosen[t.Guest] == nil || !t.isLeftToDo() {
			chosen[t.Guest] = t
		}
	}
	return selectTargets(guests, func(t *keepTarget) bool { return t.VMID == 0 || chosen[t.Guest] == t })
}

func (t *keepTarget) findByName(ctx context.Context, c *apiclient.Client) {
	if t.VMID == 0 && t.err == nil {
		t.Guest, t.err = findOnHost(ctx, c, t.name)
	}
}

// keep keeps the guest, and turns any error into a failed outcome.
func (t *keepTarget) keep(ctx context.Context, c *apiclient.Client, reason string) {
	err := t.err
	if err == nil {
		t.outcome, err = keepOne(ctx, c, t.Guest, reason)
	}
	if err == nil {
		return
	}

	code := console.ExitFailed
	if errors.As(err, new(*console.UsageError)) {
		code = console.ExitUsage
	}
	problem := &route.Problem{Reason: route.NotFound, Detail: err.Error()}
	t.outcome = requestOutcome{Safe: new(false), Failure: apiclient.Failure{Problem: problem, Code: code}}
	if !errors.Is(err, errDestroyed) {
		t.outcome.Warning = toolWarning
	}
}

// sayWhichAreSafe tells people where they stand before the command waits for the host.
func (a *app) sayWhichAreSafe(guests []*keepTarget) {
	guests = selectTargets(guests, func(t *keepTarget) bool { return !t.isSpared() }) // the summary counts those

	var unsafe, toDo []string
	for _, t := range guests {
		switch {
		case t.isLeftToDo(): // it may have been kept before
			toDo = append(toDo, t.label())
		case !*t.outcome.Safe:
			unsafe = append(unsafe, t.label())
		}
	}

	safe := len(guests) - len(unsafe) - len(toDo)
	if a.JSON || safe == 0 {
		return
	}

	sentences := []string{console.Count(safe, "guest is", "guests are") + " safe"}
	if len(unsafe) > 0 {
		sentences = append(sentences, "NOT SAFE so far: "+strings.Join(unsafe, " "))
	}
	if len(toDo) > 0 {
		sentences = append(sentences, "Still to do: "+strings.Join(toDo, " "))
	}

	line := strings.Join(sentences, ". ")
	if len(sentences) == 1 {
		line += "."
	}
	a.Say("%s", line)
}

// awaitKept waits until the kept guests have lost their marks, and updates their outcomes.
func (a *app) awaitKept(ctx context.Context, c *apiclient.Client, guests []*keepTarget, reason string) {
	leaving := selectTargets(guests, func(t *keepTarget) bool { return t.outcome.Request != nil && t.outcome.Request.Wait.IsLosingMarks() })
	if len(leaving) == 0 {
		return
	}
	a.sayWhichAreSafe(guests)

	var answers []*requests.OpRequest
	for _, t := range leaving {
		answers = append(answers, t.outcome.Request)
	}
	hidden := c.AwaitMarks(ctx, a.Console, answers)

	for _, t := range leaving {
		if slices.Contains(hidden, t.outcome.Request) {
			t.repeatKeep(ctx, c, reason)
		}
		t.outcome.failIfGone()
		t.outcome.judgeKeep()
	}
}

// repeatKeep waits for the guest's marks if the caller may not read its request. If that fails, the first keep still holds, unless the
// guest is gone.
// People get a second notice for the repeat.
func (t *keepTarget) repeatKeep(ctx context.Context, c *apiclient.Client, reason string) {
	again, err := c.Once().API().Keep(ctx, string(t.Type), t.VMID, reason)
	p, refused := errors.AsType[*route.Problem](err)
	switch {
	case refused && (p.Status == http.StatusPreconditionFailed || p.Reason == refusal.InFlight):
		t.outcome.Request, t.outcome.Problem = nil, p
	case err == nil && again.Wait != nil: // without a wait, the answer is about another order
		t.outcome.Request.Wait, t.outcome.Request.Status = again.Wait, again.Status
	}
}

// failIfGone is for a cancellation that was recorded without a look at the host. If its guest has turned out to be gone, the outcome
// gets the problem with which the service refuses a single cancellation.
func (o *requestOutcome) failIfGone() {
	r := o.Request
	if r == nil || r.OrderStatus().Guest != bin.StateGone {
		return
	}

	why := cmp.Or(r.Name, apiclient.TargetText(r.Target, "")) + " can't be kept: it was destroyed outside writ, or by another operation"
	o.Request, o.Problem = nil, route.NewProblem(http.StatusPreconditionFailed, refusal.NotFound, why)
	o.Code = apiclient.ExitCodeOfVoid(o.Problem)
}

// showKept prints the outcomes, and returns the exit code of the first failure.
func (a *app) showKept(guests []*keepTarget, reason string) error {
	var all outcomes
	var failed []string
	var kept []*requests.OpRequest
	declined, spared := 0, 0
	for _, g := range guests {
		o := g.outcome
		if g.isSpared() && !a.JSON {
			spared++
			continue
		}

		all.Warning = cmp.Or(all.Warning, o.Warning)
		if o.Code != console.ExitOK {
			failed = append(failed, g.label())
		} else if onlyDeclined(o.Request) {
			declined++
		}
		if o.Request != nil {
			kept = append(kept, o.Request)
		}

		if o.Request == nil && g.err == nil && !a.JSON {
			fmt.Fprintf(a.Out, "%s %d: ", g.Type, g.VMID)
		}
		if err := a.addOutcome(&all, o, func(w io.Writer, r *requests.OpRequest) { keptText(w, r, reason) }); err != nil {
			return err
		}
	}

	a.printRemainder(all.remainder)
	if !a.JSON {
		fmt.Fprintln(a.Out, keptSummary(len(guests)-spared, declined, failed)+sparedSummary(spared))
		if len(failed) < len(guests) {
			fmt.Fprintf(a.Out, "To see which guests the tool had stopped: writ changes --person %s --outcome done\n", removerOfAll(guests))
		}
		warnOfTools(a.Out, kept...)
	}
	return a.showOutcomes(all)
}

func keptSummary(guests, declined int, failed []string) (summary string) {
	if declined > 0 {
		summary = fmt.Sprintf("\n%s protected: writ has only declined open orders.", console.Count(declined, "guest isn't", "guests aren't"))
	}
	switch kept := guests - declined - len(failed); {
	case len(failed) > 0:
		summary += fmt.Sprintf("\n%d of %d kept. To try the rest again: writ keep %s", kept, guests, strings.Join(failed, " "))
	case kept > 0:
		summary += fmt.Sprintf("\n%s kept. Kept guests stay off until you start them. If a tool removed them, pause it first.",
			console.Count(kept, "guest is", "guests are"))
	}
	return summary
}

// removerOfAll returns the caller that has removed all the guests as a word for the shell, or else a placeholder.
func removerOfAll(guests []*keepTarget) string {
	isOther := func(t *keepTarget) bool { return t.removedBy != guests[0].removedBy }
	if len(guests) == 0 || guests[0].removedBy == "" || slices.ContainsFunc(guests, isOther) {
		return "TOOL"
	}
	return files.ShellWord(console.OneLine(guests[0].removedBy))
}

func sparedSummary(spared int) string {
	switch spared {
	case 0:
		return ""
	case 1:
		return "\n1 guest hadn't arrived in the recycle bin: it isn't removed, but only writ freeze protects it from the tool's next call."
	}
	return fmt.Sprintf("\n%d guests hadn't arrived in the recycle bin: they aren't removed, "+
		"but only writ freeze protects them from the tool's next call.", spared)
}
