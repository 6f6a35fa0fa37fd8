package signedop_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestTidyReason(t *testing.T) {
	for typed, want := range map[string]string{
		"\u200f retired \n":            "retired",
		"OPS-1 \r\n\r\n\tretired":      "OPS-1 retired",
		"one\u2028two":                 "one two",
		"\u26a0\ufe0f retired":         "\u26a0 retired",
		"\u06cc\u200c\u062e":           "\u06cc\u062e",
		"valid  as\u00a0it is":         "valid  as\u00a0it is",
		"still invalid \x1b\ufffd":     "still invalid \x1b\ufffd",
		"in another encoding: caf\xe9": "in another encoding: caf\xe9",
	} {
		if got := signedop.TidyReason(typed); got != want {
			t.Errorf("%+q: got %+q, want %+q", typed, got, want)
		}
	}
}
