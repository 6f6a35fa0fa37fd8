package signedop

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// lineBreaks matches line ends and tabs, with the spaces around them.
var lineBreaks = regexp.MustCompile(` *(?:[\t-\r\x{85}\x{2028}\x{2029}] *)+`)

// TidyReason prepares a typed reason for a new document: it joins the lines, drops invisible marks and trims the ends. A valid reason
// doesn't change. Control characters and broken text stay, so the document's check still rejects them.
//
// The web page has the same function, for the documents that it writes.
func TidyReason(typed string) string {
	if !utf8.ValidString(typed) {
		return typed
	}

	line := lineBreaks.ReplaceAllString(typed, " ")
	visible := strings.Map(func(r rune) rune {
		mayHaveMeaning := unicode.In(r, unicode.Cc, unicode.Co) || r == utf8.RuneError
		if deceptive(r) && !mayHaveMeaning {
			return -1
		}
		return r
	}, line)
	return strings.TrimSpace(visible)
}
