package audit

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// This file makes untrusted text from a ledger safe to display.

var nonceLike = regexp.MustCompile(fmt.Sprintf("([0-9a-f]{8})[0-9a-f]{%d,}", op.MinNonceDigits-8))

// HideNonces shortens everything that may be a nonce.
func HideNonces(name string) string { return nonceLike.ReplaceAllString(name, "$1…") }

// maxShown is the maximum length of a line in bytes.
const maxShown = 512

// SafeLine returns the text as one line of limited length, without control characters.
func SafeLine(s string) string { return SafeText(s, maxShown) }

// SafeText is SafeLine with another limit in bytes.
func SafeText(s string, most int) string {
	if len(s) > 2*most {
		s = s[:2*most]
	}
	s = text.MapKeepingJoiners(func(r rune) rune {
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
