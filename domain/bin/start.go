package bin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// This file says what stands between a kept guest and a start.

// maxSuccessors limits the record. Careless clones can share one address by the hundred.
const maxSuccessors = 5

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
		text += "; its autostart stays off until you turn it on"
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
		option, volid, _ := strings.Cut(missing, " ") // the recorded form is "ide2 (local:iso/a.iso)", or "cicustom user (…)"
		if option == "cicustom" || strings.Contains(volid, ":iso/") {
			options = append(options, option)
		}
	}
	lost := "its storage has lost " + strings.Join(e.Missing, ", ")
	if len(options) == 0 {
		return lost
	}
	return fmt.Sprintf("%s, so it can't start: put that back, or do without it (on its node: qm set %d --delete %s)",
		lost, vmid, strings.Join(slices.Compact(options), ","))
}
