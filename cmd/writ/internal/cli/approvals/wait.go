package approvals

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// waitText prints the state of an open request's guest, and when its operation runs.
func waitText(w io.Writer, r *requests.OpRequest) {
	if r.NoUndo {
		fmt.Fprintf(w, "  undo      none: %s\n", request.NoBinLabel)
	}
	if r.Wait != nil {
		fmt.Fprintf(w, "  state     %s\n", stateText(r))
	}
	if r.Replaces != "" {
		fmt.Fprintf(w, "  replaces  request %s, which can't run any more. Any approvals that it had are dropped\n", op.Nonce(r.Replaces).Short())
	}

	switch s := r.OrderStatus(); {
	case s.IsOver(), s.Blocked:
	case s.IsHeld():
		fmt.Fprintf(w, "  runs      not yet: it is waiting for %s\n", s.HeldBy().What())
	case r.AtOnce:
		fmt.Fprintln(w, "  runs      as soon as it is approved, without waiting for the guest's day")
	case s.RunsAt.After(r.MadeAt):
		keep := "to keep the target, decline the request"
		if r.SetAside != "" && r.Target.Guest != nil {
			keep = fmt.Sprintf("until then, writ keep --%s %d keeps it",
				r.Target.Guest.Type, r.Target.Guest.VMID)
		}
		fmt.Fprintf(w, "  runs      on %s at the earliest; %s\n", console.Time(s.RunsAt), keep)
	}
}

const kept = "kept"

// stateText names the recorded state of a request's wait, and explains it.
func stateText(r *requests.OpRequest) string {
	means := map[bin.State]string{
		bin.StateEntering:   "its wait hasn't begun",
		bin.StateWaiting:    "it must stay unchanged until its day",
		bin.StateDue:        "its day has come",
		bin.StateDestroying: "its operation is running",
		bin.StateStranded:   "this request can't run any more",
		bin.StateLeaving:    "it is kept, and can't be destroyed any more",
		bin.StateKept:       "no earlier request or writ can take data from it",
		bin.StateGone:       "it no longer waits",
	}
	if r.SetAside != "" {
		means[bin.StateEntering] = "it is on its way into the recycle bin"
		means[bin.StateWaiting] = "it is in the recycle bin"
		means[bin.StateLeaving] += ", but it still has the marks of the recycle bin"
		means[bin.StateGone] = "it was destroyed"
	}
	state := r.Wait.State //nolint:forbidigo // only printed; the status omits that a kept guest has vanished since
	return state + ": " + means[bin.State(state)]
}

// hasPersonsReason reports whether the Why of a request, and that of its guest, begin with a person's words.
func hasPersonsReason(r *requests.OpRequest) bool {
	return r.EndedBy != "" || r.OrderStatus().EndedBy != ""
}

// guestText prints the state of the guest of a request that has ended.
func guestText(w io.Writer, r *requests.OpRequest) {
	switch {
	case r.Wait != nil:
		fmt.Fprintf(w, "  state     %s\n", stateText(r))
		if r.Wait.Why != "" && r.Wait.Why != r.Why {
			fmt.Fprintf(w, "            %s\n", console.Reason(r.Wait.Why, hasPersonsReason(r)))
		}
	case r.GuestInBin:
		fmt.Fprintln(w, "  state     the guest is still in the recycle bin, under another request: see writ bin ls")
	}
}

// warnOfGuest prints what people have decided about the guest of an open request before.
func warnOfGuest(w io.Writer, r *requests.OpRequest) {
	if r.IsWaiting() {
		warnOfObjections(w, r)
	}

	var notes []string
	switch {
	case r.GuestWaits:
		notes = append(notes, "The guest waits for the day of another request. Keeping it won't bring back what this takes.")
	case !r.GuestInBin:
	case r.GuestEntering:
		notes = append(notes, "Another request is taking the guest to the recycle bin. Keeping it won't bring back what this takes.")
	case r.AtOnce:
		notes = append(notes,
			"The guest is in the recycle bin. Once approved, it is destroyed at once, and can't be kept any more.")
	case r.SetAside != "":
		notes = append(notes, "The guest is in the recycle bin already. Once approved, this replaces its earlier request.")
	default:
		notes = append(notes, "The guest is in the recycle bin. Keeping it won't bring back what this takes.")
	}

	if r.UnknownRequester && !isNameless(r) { // see warnOfNameless
		advice := "If it is you, leave the approval to a second person."
		if r.AskedBy == request.SharedRoot {
			advice = "So at least two people must sign."
		}
		notes = append(notes, fmt.Sprintf("writ can't tell who %s is: no person in the policy has that name. %s", r.RequestedBy, advice))
	}
	if !r.KeptAt.IsZero() && !slices.ContainsFunc(r.Objections, func(no requests.LastNo) bool { return no.Outcome == kept }) {
		notes = append(notes, fmt.Sprintf("The guest was due for removal before, and was kept on %s.", console.Time(r.KeptAt)))
	}

	if r.IsWaiting() {
		writfile.PlanTexts(w, "NOTE, the service says:", append(notes, planWarnings(r)...))
	}
}

// maxObjections is how many objections approvers read in full, as on the page.
const maxObjections = 3

func warnOfObjections(w io.Writer, r *requests.OpRequest) {
	all := r.Objections
	for _, no := range all[:min(len(all), maxObjections)] {
		did := "declined this"
		if no.Outcome == kept {
			did = "kept this guest"
		}
		title := fmt.Sprintf("WARNING: %s %s on %s, the service says:", console.OneLine(cmp.Or(no.By, "writ")), did, console.Time(no.At))
		writfile.PlanTexts(w, title, []string{console.OneLine(no.Reason)})
	}
	if more := len(all) - maxObjections; more > 0 {
		fmt.Fprintf(w, "\n  WARNING: objections that aren't shown here: %d. To read all: writ requests show ID --json\n", more)
	}
	if len(all) == 0 && r.LastNo != nil {
		fmt.Fprintf(w, "\n  WARNING: people have declined this before. writ can't show that, because %v.\n", apiclient.ErrTooOld)
	}
	if r.LastNoUnknown {
		fmt.Fprint(w, "\n  WARNING: people may have declined this before. writ can't read all earlier orders now.\n")
	}
}

// planWarnings says which other guests may lose their addresses, and then which jobs prune.
func planWarnings(r *requests.OpRequest) []string {
	if r.Plan == nil {
		return nil
	}
	warnings := append(r.Plan.Op().AddressWarnings(), apiclient.PruneWarnings(r)...)
	for _, guests := range r.Plan.Op().UnreadGuests().Short().Texts() {
		warnings = append(warnings, guests+" couldn't be read, and may use its disks. An approval accepts that")
	}
	return warnings
}
