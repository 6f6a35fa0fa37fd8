package storage

import (
	"slices"
	"strings"
)

// narrowTypes are the content types of 9.3, by the older type that includes them.
var narrowTypes = map[string][]string{"images": {"vm-vol", "vm-state"}, "rootdir": {"ct-vol"}}

// Allows reports whether a storage is for a content type. Since 9.3, images and rootdir include the narrower types, and a storage with
// one of those counts as a storage for the older type. (pve-storage: PVE::Storage::Common#content_allows)
func (st *Storage) Allows(content string) bool {
	return slices.ContainsFunc(st.Content, func(has string) bool {
		related := slices.Contains(narrowTypes[content], has) || slices.Contains(narrowTypes[has], content)
		return has == content || (related && st.s.cluster.Version.Since93())
	})
}

// volumeType returns the vtype that 9.3 lists beside a volume's content.
func volumeType(content, name string) string {
	switch {
	case content == "rootdir":
		return "ct-vol"
	case content == "images" && strings.Contains(name, "-state-"):
		return "vm-state"
	case content == "images":
		return "vm-vol"
	}
	return content
}
