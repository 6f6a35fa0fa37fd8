package writfile

import (
	"fmt"
	"io"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// ShowPlan prints a plan.
func ShowPlan(w io.Writer, p op.Plan) {
	fmt.Fprintf(w, "Plan of %s: %s\n", p.Class, guestWords(p.Target, p.Name))
	PlanWarnings(w, p)
	PlanList(w, "Taken away for good:", p.TakesAway, "nothing")
	PlanList(w, "Stopped:", p.Stops, "")
	PlanList(w, "Remains:", p.Remains, "")
	PlanTexts(w, "Keeps it from running:", p.Obstacles.Strings())
	PlanGaps(w, p.Unknown)
	PlanBackups(w, p)
	digest, err := p.Digest()
	if err != nil {
		fmt.Fprint(w, "\n  No digest, as not all that would be taken away could be read.\n")
		return
	}
	fmt.Fprintf(w, "\n  Digest of what is taken away: %s\n", digest)
}

// PlanWarnings prints what people should read first about a restore or rollback.
func PlanWarnings(w io.Writer, p op.Plan) {
	for _, warning := range p.Warnings() {
		label := "WARNING"
		if warning.Advice {
			label = "NOTE"
		}
		fmt.Fprintf(w, "\n  %s: %s.\n", label, console.OneLine(warning.Title))
		for sentence := range strings.SplitAfterSeq(warning.Text, ". ") {
			fmt.Fprintf(w, "    %s\n", strings.TrimSpace(sentence))
		}
	}
}

// PlanList prints a section of a plan. none replaces an empty list.
func PlanList(w io.Writer, title string, items []op.PlanItem, none string) {
	switch {
	case len(items) > 0:
		fmt.Fprintf(w, "\n  %s\n", title)
	case none != "":
		fmt.Fprintf(w, "\n  %s %s\n", title, none)
	}

	t := console.NewTable(w)
	for _, i := range items {
		var details []string
		if i.Time != 0 {
			at := unixTime(i.Time)
			if i.Kind == op.PlanConfig || i.Kind == op.PlanContent {
				at = "the changes since " + at
			} else {
				at = "made " + at
			}
			details = append(details, at)
		}
		if i.Note != "" {
			details = append(details, i.Note)
		}
		if len(i.Users) > 0 {
			details = append(details, "USED BY "+strings.Join(i.Users, ", "))
		}

		size := ""
		switch {
		case i.Size == nil:
		case *i.Size == 0:
			size = "size unknown"
		default:
			size = console.HumanBytes(*i.Size)
		}
		fmt.Fprintf(t, "    %s\t%s\t%s\t%s\n", i.Kind, i.Name, size, strings.Join(details, "; "))
	}
	_ = t.Flush()
}

// PlanTexts prints a section of notes, unless there are none.
func PlanTexts(w io.Writer, title string, texts []string) {
	if len(texts) == 0 {
		return
	}
	fmt.Fprintf(w, "\n  %s\n", title)
	for _, text := range texts {
		fmt.Fprintf(w, "    - %s\n", console.Plain(text))
	}
}

// PlanGaps prints what couldn't be read, if anything.
func PlanGaps(w io.Writer, gaps []op.PlanGap) {
	var texts []string
	for _, g := range gaps {
		texts = append(texts, g.What+": "+g.Why)
	}
	PlanTexts(w, "Could not be read:", texts)
}

// PlanBackups warns if no backup of a lost guest was found, or if its backups are unknown or damaged.
func PlanBackups(w io.Writer, p op.Plan) {
	losesGuest := p.Class == op.GuestDestroy || p.Class == op.RestoreOverwrite
	if len(p.TakesAway) == 0 || !losesGuest {
		return
	}
	switch newest, unsure := p.NewestBackup(); {
	case newest == nil && unsure:
		fmt.Fprint(w, "\n  It is unknown whether the guest has a backup.\n")
	case newest == nil:
		fmt.Fprint(w, "\n  No backup of the guest was seen.\n")
	case newest.Damaged() && p.Class == op.GuestDestroy: // a restore has its own warning
		fmt.Fprint(w, "\n  WARNING: The newest backup is damaged. Its last verification failed.\n")
	}
}
