package bin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// This file says why a kept guest may be unable to start.

// maxSuccessors limits the record. Careless clones can share one address by the hundred.
const maxSuccessors = 5

const autostartStaysOff = "; its autostart stays off until you turn it on"

// barsAutostart reports whether the node's next boot would start two guests with one address, or a guest that has lost a disk.
func (l Look) barsAutostart() bool {
	return len(l.Successors) > 0 || slices.ContainsFunc(l.Missing, isDisk)
}

// isDisk reports whether a missing item is a disk rather than a file. Files are recorded as "ide2 (local:iso/a.iso)" or "cicustom
// user (…)".
func isDisk(missing string) bool {
	return !strings.HasPrefix(missing, "cicustom ") && !strings.Contains(missing, ":iso/")
}

func successorsForRecord(all []op.Successor) (names []string) {
	for _, s := range all[:min(len(all), maxSuccessors)] {
		names = append(names, journal.FitText(fmt.Sprintf("%s has %s", s, cmp.Or(s.MAC, s.IP))))
	}
	return names
}

// SuccessorText tells people which other guests have a MAC or IP address of the kept guest; empty if none has.
func (e *MarksRemoved) SuccessorText() string {
	if len(e.Successors) == 0 {
		return ""
	}
	text := "its address is in use, because " + strings.Join(e.Successors, ", and ") +
		": stop the other guest, or change one of the addresses, before you start it"
	if e.AutostartOff {
		text += autostartStaysOff
	}
	return text
}

// LostText tells people what a kept guest's storages have lost, and how to start it all the same; empty if nothing is missing.
func (e *MarksRemoved) LostText(vmid int) string {
	if len(e.Missing) == 0 {
		return ""
	}
	// Only files get a repair. People must not be advised to drop a disk, which a backup may bring back.
	var options []string
	for _, missing := range e.Missing {
		if !isDisk(missing) {
			option, _, _ := strings.Cut(missing, " ")
			options = append(options, option)
		}
	}
	lost := "its storage has lost " + strings.Join(e.Missing, ", ")
	if len(options) > 0 {
		lost += fmt.Sprintf(", so it can't start: put that back, or do without it (on its node: qm set %d --delete %s)",
			vmid, strings.Join(slices.Compact(options), ","))
	}
	if e.AutostartOff && len(e.Successors) == 0 { // otherwise SuccessorText says it
		lost += autostartStaysOff
	}
	return lost
}
