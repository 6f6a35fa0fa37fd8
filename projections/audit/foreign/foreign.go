// Package foreign makes untrusted text from a ledger safe to display.
package foreign

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/op"
)

var nonceLike = regexp.MustCompile(fmt.Sprintf("([0-9a-f]{8})[0-9a-f]{%d,}", op.MinNonceDigits-8))

// HideNonces shortens everything that may be a nonce.
func HideNonces(name string) string { return nonceLike.ReplaceAllString(name, "$1…") }

// maxShown is the maximum length of a line in bytes.
const maxShown = 512

// Line returns the text as one line of limited length, without control characters.
func Line(s string) string { return Text(s, maxShown) }

// Text is Line with another limit in bytes.
func Text(s string, most int) string {
	if len(s) > 2*most {
		s = s[:2*most]
	}
	s = strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "\uFFFD"))
	if len(s) <= most {
		return s
	}
	cut := most
	for !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "…"
}
