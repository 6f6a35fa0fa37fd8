package gateway

import (
	"regexp"
	"strings"

	"github.com/writ-pve/writ/internal/text"
)

// successWords are phrases in errors that tools mistake for a success, with replacements. Longer ones come
// first.
var successWords = []struct {
	form    *regexp.Regexp
	instead string
}{
	{regexp.MustCompile(`(?i)no such file or directory`), "the file is missing"},
	{regexp.MustCompile(`(?i)(?:does not|doesn['’]t) exist`), "is missing"},
	{regexp.MustCompile(`(?i)(?:do not|don['’]t) exist`), "are missing"},
	{regexp.MustCompile(`(?i)not exist`), "be missing"},
	{regexp.MustCompile(`(?i)no such`), "unknown"},
	{regexp.MustCompile(`(?i)not found`), "not seen"},
	{regexp.MustCompile(`(?i)already exists`), "is already there"},
}

// safeText makes a text safe for clients: on one line, and without phrases that tools mistake for a success. Its times are
// as people read them.
func safeText(s string) string {
	// White space first: a line break in a phrase would hide it from us, but not from tools.
	s = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"), func(r rune) bool { return r <= ' ' || r == 0x7f || r == 0xa0 }), " ")
	for _, w := range successWords {
		s = w.form.ReplaceAllLiteralString(s, w.instead)
	}
	return text.PlainTimes(s)
}
