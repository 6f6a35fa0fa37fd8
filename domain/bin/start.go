package bin

import (
	"fmt"
	"slices"
	"strings"
)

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
