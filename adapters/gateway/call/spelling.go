package call

import (
	"slices"
	"strings"
)

// The host shows a guest's notes and tags in its own spelling, and tools repeat them in theirs.

// whiteSpace is what Perl's \s matches in ASCII.
const whiteSpace = " \t\n\v\f\r"

// respells reports whether a call sets a guest's notes or tags to what the host would store as the same. Old is empty if there are none.
func (c Call) respells(name, old string, h Host) bool {
	if !strings.HasPrefix(c.Path, "/nodes/") {
		return false
	}

	switch sent := c.Params.Get(name); name {
	case "description":
		return sameNotes(sent, old, strings.Contains(c.Path, "/lxc/"))
	case "tags":
		options, err := h.Settings("/cluster/options") // every user sees tag-style
		style := membersOf(options["tag-style"])
		return err == nil && slices.Equal(storedTags(sent, style), storedTags(old, style))
	}
	return false
}

// sameNotes compares notes without their end: a machine loses all white space there, and a container only empty lines (qemu-server
// QemuServer.pm#parse_vm_config, pve-container Config.pm#parse_pct_config).
func sameNotes(sent, old string, ofContainer bool) bool {
	if sent == "0" { // the host takes it for no text
		sent = ""
	}

	lost := whiteSpace
	if ofContainer {
		lost = "\n"
	}
	return strings.TrimRight(sent, lost) == strings.TrimRight(old, lost)
}

// storedTags returns tags as the host stores them under the datacenter's tag-style (pve-guest-common GuestHelpers.pm#get_unique_tags).
func storedTags(list string, style map[string]string) (tags []string) {
	separators := ",;" + whiteSpace
	if strings.Contains(list, "\x00") {
		separators = "\x00"
	}
	if !isTrue(style["case-sensitive"]) {
		list = strings.ToLower(list)
	}

	seen := make(map[string]bool)
	for tag := range strings.FieldsFuncSeq(list, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if !seen[tag] {
			tags = append(tags, tag)
		}
		seen[tag] = true
	}

	if style["ordering"] != "config" {
		slices.Sort(tags)
	}
	return tags
}
