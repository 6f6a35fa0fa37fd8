package changefiles

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/change"
)

// A prefilter rules out calls without parsing their lines, which would take most of the time.
type prefilter struct {
	part        []byte // see partOf
	isSearch    bool
	onlyRefused bool
}

func prefilterOf(q change.Query) prefilter {
	return prefilter{
		part:        partOf(q),
		isSearch:    q.Search != "",
		onlyRefused: slices.Equal(q.Outcomes, []change.Outcome{change.Refused}),
	}
}

// excludes reports whether a line is a call that certainly doesn't match the query.
func (p prefilter) excludes(raw rawLine, results *results) bool {
	switch {
	case !bytes.HasPrefix(raw.text, callPrefix):
		return false
	case p.onlyRefused:
		return true
	case p.part == nil || p.hasPart(raw.text):
		return false
	case !p.isSearch:
		return true
	}

	// A search also looks at the task in the result.
	end, ended := results.found[idIn(raw.text)]
	return ended && !p.hasPart(end.text)
}

func (p prefilter) hasPart(line []byte) bool {
	if p.isSearch {
		line = bytes.ToLower(line)
	}
	return bytes.Contains(line, p.part)
}

// partOf returns a text that is part of every matching call or its result. It is nil if there is none, or if JSON could
// write it in another way. That of a search is in lower case.
func partOf(q change.Query) []byte {
	if q.Search != "" && len(q.Lives) > 0 { // the guest may have another name in the call
		return nil
	}

	user, _, _ := strings.Cut(q.Person, "!") // the token is in another member
	for _, text := range []string{strings.ToLower(q.Search), user, q.Node} {
		plain := strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789-_.@/:=") == ""
		switch {
		case text != "" && plain:
			return []byte(text)
		case q.Search != "":
			return nil
		}
	}
	if q.VMID != 0 {
		return strconv.AppendInt(nil, int64(q.VMID), 10)
	}
	return nil
}
