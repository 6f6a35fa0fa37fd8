package inventory

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/op"
)

// A guest in the recycle bin has a line in its notes. It shows people in Proxmox VE what the guest is waiting for, and whether
// it started with its node. So the write that changes the guest also records how it was. It gets no tag, because a cluster can
// restrict tags, and rules of the policy depend on them.

const (
	binStart  = "In writ's recycle bin ("
	keptStart = "Kept by writ ("
	idMark    = " writ-id:"
	startedAt = " It started at boot."
	markedBy  = " Marked by "
	idDigits  = 8
)

// BinLine returns the line of a guest in the recycle bin. A container's line ends with a mark by which documents recognise
// it. Virtual machines have an identity of their own.
//
// A backup holds the line, too. If people restore it as another guest, they also remove the line and the protection: writ
// changes only the guest that it was ordered to.
func BinLine(setAside string, g op.Guest, day string) string {
	const format = "%s%.*s), can be destroyed from %s on. To keep it: writ keep --%s %d."
	line := fmt.Sprintf(format, binStart, idDigits, setAside, day, g.Type, g.VMID)
	if g.Type == op.LXC {
		line += idMark + setAside
	}
	return line
}

// KeptLine returns a line that makes the configuration differ from every earlier one, so a late copy of an earlier write never
// matches. Fences write it, and older versions left it in guests that were kept.
func KeptLine(id string) string { return fmt.Sprintf("%s%.*s).", keptStart, idDigits, id) }

// GuestNotes are a guest's notes without writ's lines, and what those lines say.
type GuestNotes struct {
	Rest      string
	InBin     string // the beginning of set_aside; empty if the guest isn't in the recycle bin
	By        string // the service user who wrote that line; empty for older versions
	Kept      string // the id of the KeptLine
	Autostart bool   // the guest started with its node before it was put there
}

// ReadNotes parses a guest's notes.
func ReadNotes(notes string) GuestNotes {
	var n GuestNotes
	var lines []string
	for line := range strings.SplitSeq(notes, "\n") {
		if rest, ok := strings.CutPrefix(line, binStart); ok {
			n.InBin, _, _ = strings.Cut(rest, ")")
			_, by, _ := strings.Cut(rest, markedBy)
			n.By, _, _ = strings.Cut(by, ". ")
			n.Autostart = n.Autostart || strings.Contains(rest, startedAt)
		} else if rest, ok := strings.CutPrefix(line, keptStart); ok {
			n.Kept, _, _ = strings.Cut(rest, ")")
		} else {
			lines = append(lines, line)
		}
	}
	n.Rest = strings.Join(lines, "\n")
	return n
}

// Remember adds to a BinLine whether the guest starts with its node, or did before an earlier stay. If the guest has a writ-id,
// the line gets no other one: two would identify nothing.
//
// It also names the zone of the date. BinLine can't: the ledger records its text, and audits of every version compare that.
func (n GuestNotes) Remember(line string, autostart bool, writID string) string {
	line = strings.Replace(line, " on. ", " (UTC) on. ", 1)
	if writID != "" {
		line, _, _ = strings.Cut(line, idMark)
		if !strings.Contains(n.Rest, idMark[1:]+writID) {
			line += idMark + writID
		}
	}
	if autostart || n.Autostart {
		line += startedAt
	}
	return line
}

// AddBinLine is AddLine for a BinLine. If there is room, it names the service user, so that a restore of another installation on
// this cluster doesn't adopt the guest.
func (cl *Cluster) AddBinLine(notes, line string) string {
	named := AddLine(notes, strings.Replace(line, " To keep it:", markedBy+cl.ServiceUser+". To keep it:", 1))
	if cl.ServiceUser == "" || !NotesFit(named) {
		return AddLine(notes, line)
	}
	return named
}

// OwnMarks returns a guest as its configuration shows it, without InBin if another installation has marked it.
// Marks of older versions name no service user, so they count as our own.
func (cl *Cluster) OwnMarks(c GuestConfig) op.Observed {
	if by := ReadNotes(c.Option("description")).By; by != "" && by != cl.ServiceUser {
		c.Seen.InBin = ""
	}
	return c.Seen
}

// ReadOwnMarks is ReadGuest, without InBin if another installation has marked the guest.
func (cl *Cluster) ReadOwnMarks(ctx context.Context, target op.Target) (op.Observed, error) {
	seen, config, err := cl.ReadGuestConfig(ctx, target)
	seen.InBin = cl.OwnMarks(config).InBin
	return seen, err
}

// AddLine returns a guest's notes with a line at their end.
func AddLine(notes, line string) string {
	if notes = strings.TrimRight(notes, "\n"); notes == "" {
		return line
	}
	return notes + "\n\n" + line
}

const (
	// MaxNotes is how many characters the host accepts in a guest's notes.
	MaxNotes = 8192
	// maxNotesSent leaves room for the other parameters in a body of 64 KiB. Newer hosts accept 512 KiB (pve-http-server
	// AnyEvent.pm).
	maxNotesSent = 63 << 10
)

// isFull reports whether the notes have no room for the longest line that a guest can get.
func (n GuestNotes) isFull(g op.Guest) bool {
	return !NotesFit(AddLine(n.Rest, n.Remember(BinLine(strings.Repeat("0", 32), g, time.DateOnly), true, "")))
}

// NotesFit reports whether every host accepts these notes.
func NotesFit(notes string) bool {
	return utf8.RuneCountInString(notes) <= MaxNotes && len(url.QueryEscape(notes)) <= maxNotesSent
}

// Stuck reports whether writ's lines can't be removed, because the host would refuse the rest. Only an edit of the file makes
// notes that long.
func (n GuestNotes) Stuck() bool {
	return utf8.RuneCountInString(strings.TrimRight(n.Rest, "\n")) > MaxNotes
}
