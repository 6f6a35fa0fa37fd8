package signedop

import (
	"regexp"
	"strings"

	"github.com/writ-pve/writ/internal/text"
)

// A caller of the gateway can say why it makes a call. That is only its claim, so it follows writ's own words, in quotes.

// MaxCallerReasonBytes limits the reason that a caller of the gateway gives.
const MaxCallerReasonBytes = 200

// CallerSays begins a caller's reason. It is on record, and shows where writ's own words end, so never reword it.
const CallerSays = "The caller says: “"

// quotationMarks matches a run of quotation marks, or of characters that look like them. Two single marks look like a double one.
var quotationMarks = regexp.MustCompile(`["'\x60´\p{Pi}\p{Pf}‚„ʹ-ʿˈˊˋ˝ˮ˵˶׳״᳓′-‷⁗❛-❠⹂〃〝-〟Ꞌꞌ＂＇\x{1F676}-\x{1F678}]+`)

// CheckCallerReason validates a caller's reason that [TidyReason] has prepared. An empty one is valid.
func CheckCallerReason(reason string) error {
	if reason == "" {
		return nil
	}
	return checkText(reason, MaxCallerReasonBytes)
}

// WithCallerReason returns a document's reason that ends with the caller's, which may be empty. If the room is short, it shortens
// or drops the caller's text, and never writ's own.
func WithCallerReason(own, callers string) string {
	if callers == "" {
		return own
	}

	opening := CallerSays
	if own != "" {
		opening = own + ". " + CallerSays
	}

	// Where a terminal wraps the line, runs of spaces could lay the text out like one of writ's own rows.
	spaced := strings.Join(strings.Fields(callers), " ")
	quoted := quotationMarks.ReplaceAllString(spaced, "'")

	room := MaxReasonBytes - len(opening) - len("”")
	switch {
	case len(quoted) <= room:
		return opening + quoted + "”"
	case room > len("…"):
		return opening + text.Clip(quoted, room-len("…")) + "”"
	}
	return own
}

// WithoutCallerReason returns the words that precede the caller's reason.
func WithoutCallerReason(reason string) string {
	own, _, _ := strings.Cut(reason, CallerSays)
	return strings.TrimSuffix(own, ". ")
}
