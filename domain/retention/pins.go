package retention

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A pin is the temporary protection that a backup gets while its guest is in the recycle bin. Only its line in the backup's notes
// distinguishes it from a person's protection. That line is on the host, so it outlasts a restore of the ledger.

const (
	pinStart = "Temporarily protected by writ"
	pinEnd   = "is in the recycle bin. To keep the protection, delete this line."
)

// pinForm matches a whole PinLine. If people have edited the line, the protection is theirs.
var pinForm = regexp.MustCompile(`\n?` + pinStart + ` (?:\((\S+)\) )?while guest \d+ ` + regexp.QuoteMeta(pinEnd))

// PinLine returns the line of a pin. It names the service user, if there is one, so that other installations leave the pin alone.
func PinLine(vmid int, user string) string {
	start := pinStart
	if user != "" {
		start += " (" + user + ")"
	}
	return fmt.Sprintf("%s while guest %d %s", start, vmid, pinEnd)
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

// WithoutPin returns notes without a pin's line. It also removes a line that only forms when another one is cut out of it.
func WithoutPin(notes string) string {
	for {
		at := pinForm.FindStringIndex(notes)
		if at == nil {
			return notes
		}

		before, after := notes[:at[0]], notes[at[1]:]
		if wasFirstLine := at[0] == 0 && notes[0] != '\n'; wasFirstLine {
			after = strings.TrimPrefix(after, "\n")
		}
		notes = before + after
	}
}

// AddsPin reports whether an edit gives notes a pin's line that they lack, whichever installation that line names.
func AddsPin(before, after string) bool {
	return slices.ContainsFunc(pinForm.FindAllString(after, -1), func(line string) bool {
		return !strings.Contains(before, strings.TrimPrefix(line, "\n"))
	})
}

// MayWritePin reports whether a backup's notes-template can yield a pin's line. A variable, such as {{guestname}}, can stand for any
// part of a word.
func MayWritePin(template string) bool {
	words, wanted := strings.Fields(template), strings.Fields(pinEnd)
	mayBe := func(word, want string) bool { return strings.Contains(word, want) || strings.Contains(word, "{{") }

	for ; len(words) >= len(wanted); words = words[1:] {
		if slices.EqualFunc(words[:len(wanted)], wanted, mayBe) {
			return true
		}
	}
	return false
}

// standardName matches the archives that a job can prune (pve-storage Storage.pm#archive_info).
var standardName = regexp.MustCompile(
	`:backup/vzdump-(?:qemu|lxc|openvz)-\d+-\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d\.(?:tgz|(?:tar|vma)(?:\.\w+)?)$`)

// IsPrunable reports whether a job can prune a backup. The host leaves a file alone once people have renamed it.
func IsPrunable(volid string) bool {
	return op.OnBackupServer(volid) || standardName.MatchString(volid)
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
