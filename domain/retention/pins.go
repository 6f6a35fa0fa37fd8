package retention

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A pin is the temporary protection that a backup gets while its guest is in the recycle bin. Only its line in the backup's notes
// distinguishes it from a person's protection. That line is on the host, so it outlasts a restore of the ledger.

const pinStart = "Temporarily protected by writ"

// pinForm matches a whole PinLine. If people have edited the line, the protection is theirs.
var pinForm = regexp.MustCompile(`\n?` + pinStart + ` (?:\((\S+)\) )?while guest \d+ is in the recycle bin\. ` +
	`To keep the protection, delete this line\.`)

// PinLine returns the line of a pin. It names the service user, if there is one, so that other installations leave the pin alone.
func PinLine(vmid int, user string) string {
	start := pinStart
	if user != "" {
		start += " (" + user + ")"
	}
	return fmt.Sprintf("%s while guest %d is in the recycle bin. To keep the protection, delete this line.", start, vmid)
}

// PinnedBy returns the service user that a pin's line names; false if the notes have no such line.
func PinnedBy(notes string) (user string, found bool) {
	m := pinForm.FindStringSubmatch(notes)
	if m == nil {
		return "", false
	}
	return m[1], true
}

// WithPin returns notes that end in a pin's line. It comes last, because the host's lists show the first line.
func WithPin(notes, line string) string {
	if notes = WithoutPin(notes); notes == "" {
		return line
	}
	return notes + "\n" + line
}

// WithoutPin returns notes without a pin's line.
func WithoutPin(notes string) string {
	rest := pinForm.ReplaceAllString(notes, "")
	if at := pinForm.FindStringIndex(notes); at != nil && at[0] == 0 && notes[0] != '\n' { // it was the first line
		return strings.TrimPrefix(rest, "\n")
	}
	return rest
}

// PrunedStorages returns the storages on which a job may prune a guest's backups, sorted.
func (c Cluster) PrunedStorages(vmid int) []string {
	var pruned []string
	for _, run := range c.Runs(vmid) {
		for name, storage := range c.Storages {
			// A plain folder or an unknown default can be any storage.
			mayBeUsed := run.Storage == "" && storage.TakesBackups() && storage.isOnNode(c.Guests[vmid].Node)
			if c.mayPrune(run) && (run.Storage == name || mayBeUsed) {
				pruned = append(pruned, name)
			}
		}
	}
	slices.Sort(pruned)
	return slices.Compact(pruned)
}
