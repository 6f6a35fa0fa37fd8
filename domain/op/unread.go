package op

import (
	"fmt"
	"slices"
	"strings"
)

// UnreadGuests are the guests on one node that couldn't be read.
type UnreadGuests struct {
	Node   string   `json:"node"`
	Guests []string `json:"guests"`        // such as "qemu/101"
	More   int      `json:"more,omitzero"` // counts further guests, which no approval covers
}

// String returns a text such as "lxc/101, qemu/102 and 3 more on node pve2".
func (u UnreadGuests) String() string {
	names := strings.Join(u.Guests, ", ")
	switch {
	case u.More == 0:
		return names + " on node " + u.Node
	case names == "":
		return fmt.Sprintf("%d more on node %s", u.More, u.Node)
	}
	return fmt.Sprintf("%s and %d more on node %s", names, u.More, u.Node)
}

// An UnreadList has the unread guests of several nodes.
type UnreadList []UnreadGuests

// Short returns a list that names the first few guests of each node, and counts the rest.
func (l UnreadList) Short() UnreadList {
	const named = 5

	short := slices.Clone(l)
	for i, u := range short {
		if len(u.Guests) > named {
			short[i].Guests, short[i].More = u.Guests[:named], u.More+len(u.Guests)-named
		}
	}
	return short
}

// Texts returns a text for each node.
func (l UnreadList) Texts() (texts []string) {
	for _, u := range l {
		texts = append(texts, u.String())
	}
	return texts
}

// Without returns the guests that another list doesn't name. It compares them by type and number, because guests migrate.
// Guests that are only counted remain, because the same count can stand for other guests.
func (l UnreadList) Without(named UnreadList) (rest UnreadList) {
	known := make(map[string]bool)
	for _, u := range named {
		for _, guest := range u.Guests {
			known[guest] = true
		}
	}

	for _, u := range l {
		u.Guests = slices.DeleteFunc(slices.Clone(u.Guests), func(guest string) bool { return known[guest] })
		if len(u.Guests) > 0 || u.More > 0 {
			rest = append(rest, u)
		}
	}
	return rest
}

// SkippedGuests are the guests that may use a target's volumes, but couldn't be read.
type SkippedGuests struct {
	Offline UnreadList // their nodes are off
	Refused UnreadList // the host doesn't show their configurations
}

// All returns the guests of both lists.
func (s SkippedGuests) All() UnreadList { return slices.Concat(s.Offline, s.Refused) }
