package doctor

import (
	"fmt"
	"io"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A waitLine shows on a terminal what doctor is waiting for, and disappears.
type waitLine struct{ w io.Writer }

func newWaitLine(c *console.Console) *waitLine {
	if c.JSON || !console.IsColoured(c.Err) {
		return &waitLine{}
	}
	return &waitLine{c.Err}
}

func (l *waitLine) show(what string) {
	if l.w != nil {
		fmt.Fprint(l.w, "\r\x1b[K")
		fmt.Fprintf(console.SafeWriter{W: l.w}, "%s …", what)
	}
}

func (l *waitLine) end() {
	if l.w != nil {
		fmt.Fprint(l.w, "\r\x1b[K")
	}
}

// A palette colours text if it is true.
type palette bool

// paint must not get untrusted text.
func (p palette) paint(how, text string) string {
	if !p {
		return text
	}
	return "\x1b[" + how + "m" + text + "\x1b[0m"
}

func colourOf(s State) string {
	switch s {
	case OK:
		return "32"
	case Warn:
		return "33"
	case Fail:
		return "31;1"
	}
	return "0"
}

// needingAction returns the failures, and then the warnings.
func (d Diagnosis) needingAction() (found []Finding) {
	for _, state := range []State{Fail, Warn} {
		for _, f := range d.Checks {
			if f.State == state {
				found = append(found, f)
			}
		}
	}
	return found
}

// text prints one check per line, followed by what to do. If brief, it only counts the checks that have passed. The
// SafeWriter removes control characters, so colours bypass it.
func (d Diagnosis) text(w console.SafeWriter, p palette, brief bool) {
	shown := d.Checks
	if brief {
		shown = d.needingAction()
	}

	wide := 0
	for _, f := range shown {
		wide = max(wide, len(f.Check))
	}
	tally := map[State]int{}
	for _, f := range d.Checks {
		tally[f.State]++
	}

	for _, f := range shown {
		fmt.Fprint(w.W, p.paint(colourOf(f.State), fmt.Sprintf("%-4s", f.State)))
		fmt.Fprintf(w, "  %-*s  %s\n", wide, f.Check, indented(console.Plain(f.Found), wide+8))
		if f.Remedy != "" {
			fmt.Fprintf(w, "%*s-> %s\n", wide+8, "", indented(f.Remedy, wide+11))
		}
	}

	if len(d.Commands) > 0 {
		fmt.Fprint(w, "\nRun these commands as root on any node.\n")
		if d.looking {
			fmt.Fprint(w, "They only let writ read the host, because the policy allows nothing yet.\n")
		} else {
			fmt.Fprint(w, "They give writ only the rights that it needs for the policy.\n")
		}
		if d.FromNothing {
			fmt.Fprint(w, "They assume that the host isn't set up for writ.\n")
		}

		fmt.Fprintln(w)
		for _, c := range d.Commands {
			fmt.Fprintf(w, "  %s\n", c)
		}

		if d.FromNothing && d.commonRoles {
			// Otherwise this service would get the rights of another one's roles.
			fmt.Fprint(w, "\nIf a role already exists and another ledger uses this cluster, stop. "+
				"First give this ledger\nits own roles with host.proxmox.role_prefix.\n")
		}
		if d.FromNothing {
			fmt.Fprint(w, "\nIf a command fails because something already exists, continue. Then run writ doctor again.\n")
		}
		if d.looking {
			fmt.Fprint(w, "\nRun this again once the policy allows something: that needs more rights.\n")
		}
	}

	fmt.Fprintf(w, "\n%s, %s, %s.\n", console.Count(tally[OK], "check passed", "checks passed"),
		console.Count(tally[Warn], "warning", "warnings"), console.Count(tally[Fail], "failure", "failures"))
	if len(shown) < len(d.Checks) {
		fmt.Fprintln(w, "To see every check: writ doctor --all")
	}
}

// indented aligns the following lines of a text with the first.
func indented(text string, by int) string {
	return strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", by))
}
