package text

import (
	"strings"
	"unicode"
)

// MapKeepingJoiners is strings.Map, except that it keeps the invisible joiners with which Persian, Sinhala and emoji are spelled.
// After an ASCII character, a joiner could only disguise a name, so it is mapped there.
func MapKeepingJoiners(mapping func(rune) rune, s string) string {
	mayJoin := false
	return strings.Map(func(r rune) rune {
		joins := mayJoin && unicode.Is(unicode.Join_Control, r)
		mayJoin = r > unicode.MaxASCII && unicode.IsGraphic(r)
		if joins {
			return r
		}
		return mapping(r)
	}, s)
}
