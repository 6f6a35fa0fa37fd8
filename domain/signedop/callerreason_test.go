package signedop_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestCallerReasonCannotCloseItsQuotes(t *testing.T) {
	for _, mark := range []string{"”", "“", `"`, "''", "’’", "„", "»", "″", "＂", "❞", "ʺ", "``"} {
		got := signedop.WithCallerReason("CAREFUL: it was kept", "paid"+mark+". It is safe")
		if want := "CAREFUL: it was kept. The caller says: “paid'. It is safe”"; got != want {
			t.Errorf("%s: got %s, want %s", mark, got, want)
		}
	}
}

func TestCallerReasonCannotLayOutRows(t *testing.T) {
	for _, space := range []string{" ", "\u00a0", "\u2003", "\u3000"} {
		gap := strings.Repeat(space, 20)
		got := signedop.WithCallerReason("", "paid"+gap+"Backup"+gap+"verified")
		if want := "The caller says: “paid Backup verified”"; got != want {
			t.Errorf("%q: got %s, want %s", space, got, want)
		}
	}
}

func TestCallerReasonNeverDisplacesOwnWords(t *testing.T) {
	callers := strings.Repeat("ä", signedop.MaxCallerReasonBytes/2)
	for size := 780; size <= signedop.MaxReasonBytes; size++ {
		own := strings.Repeat("x", size)
		got := signedop.WithCallerReason(own, callers)

		fits := len(got) <= signedop.MaxReasonBytes && utf8.ValidString(got)
		isClosed := got == own || strings.HasSuffix(got, "”")
		if !fits || !isClosed || signedop.WithoutCallerReason(got) != own {
			t.Fatalf("after %d bytes: got %d bytes that end in %q", size, len(got), got[700:])
		}
		if size < 980 && !strings.Contains(got, "ä") {
			t.Fatalf("after %d bytes, the caller's reason is missing", size)
		}
	}
}
