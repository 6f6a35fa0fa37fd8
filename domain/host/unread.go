package host

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A guest that writ can't read may use the volumes that an op takes. People can accept that risk, but a standing order can't. After
// a wait, people have only accepted it for the guests that their plan named.

// FieldUnread marks the obstacle of such guests. It only holds a waiting guest, whereas op.FieldUsers strands it.
const FieldUnread = "unread"

// A plan records those guests only in these phrases, so they are part of its format. Entries of op.Observed.NotSeen follow them.
const (
	// GapOffline begins the Why of a gap for guests whose node is off.
	GapOffline = "not seen, as their nodes are off: "
	// GapRefused begins the What of a gap for guests that the host refuses to show.
	GapRefused = "whether its disks are used by "
)

// UnreadIn returns the entries of op.Observed.NotSeen that a plan shows.
func UnreadIn(plan op.Plan) (shown []string) {
	for _, gap := range plan.Unknown {
		if entries, ok := strings.CutPrefix(gap.Why, GapOffline); ok {
			shown = append(shown, strings.Split(entries, "; ")...)
		} else if entry, ok := strings.CutPrefix(gap.What, GapRefused); ok {
			shown = append(shown, entry)
		}
	}
	return shown
}

// OfflineWarning tells approvers which nodes were off when a plan was made; empty if that didn't matter. It names no guest, because
// a task's log has readers who may not see those.
func OfflineWarning(plan op.Plan) string {
	var nodes []string
	for _, gap := range plan.Unknown {
		if entries, ok := strings.CutPrefix(gap.Why, GapOffline); ok {
			for entry := range strings.SplitSeq(entries, "; ") {
				_, onNode := splitEntry(entry)
				nodes = append(nodes, strings.TrimSpace(onNode))
			}
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	return "Guests on a node that was off may use its disks: check those " + strings.Join(nodes, " and ") + " before you approve it"
}

// splitEntry splits an entry such as "lxc/101, qemu/102 on node pve2". In a shortened one, the last guest ends in "and 3 more".
func splitEntry(entry string) (guests []string, onNode string) {
	names, _, _ := strings.Cut(entry, " on node ")
	return strings.Split(names, ", "), entry[len(names):]
}

// ShortenUnread returns entries of op.Observed.NotSeen that name the first few guests of each node, and count the rest.
func ShortenUnread(entries []string) (short []string) {
	const named = 5
	for _, entry := range entries {
		if guests, onNode := splitEntry(entry); len(guests) > named {
			entry = fmt.Sprintf("%s and %d more%s", strings.Join(guests[:named], ", "), len(guests)-named, onNode)
		}
		short = append(short, entry)
	}
	return short
}

// UnshownUnread returns an obstacle if people's op has waited, and a guest that they weren't shown can't be read. [Unmet] covers
// standing orders.
// Guests are compared by type and number. A post-dated file can't prove what its signers saw, so none count as shown.
func UnshownUnread(doc signedop.Document, seen op.Observed, shown []string) op.Obstacles {
	known := make(map[string]bool)
	for _, entry := range shown {
		guests, _ := splitEntry(entry)
		for _, guest := range guests {
			name, _, _ := strings.Cut(guest, " ") // the same count can stand for other guests
			known[name] = true
		}
	}
	var unshown []string
	for _, entry := range seen.NotSeen {
		guests, onNode := splitEntry(entry)
		if guests = slices.DeleteFunc(guests, func(guest string) bool { return known[guest] }); len(guests) > 0 {
			unshown = append(unshown, strings.Join(guests, ", ")+onNode)
		}
	}
	if doc.StandingOrder != "" || doc.AtOnce || len(unshown) == 0 {
		return nil
	}
	seen.NotSeen = unshown
	return unreadObstacle(FieldUnread, seen)
}

// needsPeople returns an obstacle if an op under a standing order depends on a guest that can't be read.
func needsPeople(doc signedop.Document, seen op.Observed) op.Obstacles {
	switch {
	case doc.StandingOrder == "" || len(seen.NotSeen) == 0:
		return nil
	case doc.SetAside != "":
		return unreadObstacle(FieldUnread, seen)
	}
	return unreadObstacle(op.FieldUsers, seen)
}

func unreadObstacle(field string, seen op.Observed) op.Obstacles {
	remedy := "start the node, move its guests"
	if len(seen.Unread) > 0 {
		remedy = "run writ doctor"
	}
	return op.Obstacles{op.Obstaclef(field,
		"%s can't be read, and may use its disks; %s, or request this again and approve it", list(ShortenUnread(seen.NotSeen)), remedy)}
}
