package op

import (
	"slices"
	"strconv"
	"strings"
)

// A GapKind says what a plan's gap may hide.
type GapKind string

// The kinds of gaps.
const (
	GapBackups GapKind = "backups"        // backups couldn't be listed
	GapPruning GapKind = "pruning"        // a job may prune the guest's backups while it waits
	GapOffline GapKind = "offline-guests" // guests whose node is off may use the target's volumes
	GapRefused GapKind = "refused-guests" // so may guests that the host refuses to show
	GapOther   GapKind = "other"
)

// A PlanGap is information that could not be read.
type PlanGap struct {
	// Kind is absent from the records of format 1: see [PlanGap.Decoded].
	Kind GapKind `json:"kind,omitzero"`
	What string  `json:"what"` // such as "backups of guest 105"
	Why  string  `json:"why"`  // and how to fix it
	// Unread is set for GapOffline and GapRefused. It is a pointer because released programs may compare gaps with ==.
	Unread *UnreadList `json:"unread,omitzero"`
	// TakenAway marks a gap in Plan.TakesAway. The plan then has no digest.
	TakenAway bool `json:"taken_away,omitzero"`
}

// AboutBackups reports whether the gap may hide backups.
func (g PlanGap) AboutBackups() bool { return g.Kind == GapBackups }

// UnreadGuests returns the guests that a plan shows as unread.
func (p Plan) UnreadGuests() (shown UnreadList) {
	for _, gap := range p.Unknown {
		if gap.Unread != nil {
			shown = append(shown, *gap.Unread...)
		}
	}
	return shown
}

// Decoded returns a gap with its kind and its guests. The records of format 1, and the services that wrote them, only have those in
// their texts. Never change the phrases below: they are what those records say. The texts of new gaps are free.
func (g PlanGap) Decoded() PlanGap {
	if g.Kind != "" {
		return g
	}

	offline, isOffline := strings.CutPrefix(g.Why, "not seen, as their nodes are off: ")
	refused, isRefused := strings.CutPrefix(g.What, "whether its disks are used by ")
	switch {
	case isOffline:
		g.Kind, g.Unread = GapOffline, decodeUnread(offline)
	case isRefused:
		g.Kind, g.Unread = GapRefused, decodeUnread(refused)
	case g.What == "whether a backup job prunes its backups while it waits":
		g.Kind = GapPruning
	case strings.HasPrefix(g.What, "backups "):
		g.Kind = GapBackups
	default:
		g.Kind = GapOther
	}
	return g
}

// decodeUnread parses a text such as "lxc/101, qemu/102 on node pve2; qemu/103 and 3 more on node pve3".
func decodeUnread(text string) *UnreadList {
	var list UnreadList
	for entry := range strings.SplitSeq(text, "; ") {
		names, node, _ := strings.Cut(entry, " on node ")
		names, rest, _ := strings.Cut(names, " and ")
		more, _ := strconv.Atoi(strings.TrimSuffix(rest, " more")) // 0 unless the entry was shortened

		list = append(list, UnreadGuests{Node: node, Guests: strings.Split(names, ", "), More: more})
	}
	return &list
}

// MayLoseBackups reports whether a job may prune the backups of the plan's guest while it waits.
func (p Plan) MayLoseBackups() bool {
	isUnknown := slices.ContainsFunc(p.Unknown, func(gap PlanGap) bool { return gap.Kind == GapPruning })
	return isUnknown || len(p.PruneWarnings()) > 0
}
