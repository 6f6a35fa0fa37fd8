//go:build slow || long

package text_test

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/writ-pve/writ/internal/text"
)

func TestTextKeepsBothEnds(t *testing.T) {
	var disks []string
	for i := range 500 {
		disks = append(disks, fmt.Sprintf("local-lvm:vm-105-disk-%d", i))
	}
	s := "The host has these disks: " + strings.Join(disks, ", ") + "; plan again (writ plan), and sign what it shows"
	for _, most := range []int{200, 2000, 4096} {
		got := text.Shorten(s, most)
		if len(got) > most || len(got) < most*3/4 {
			t.Errorf("at most %d: got %d bytes", most, len(got))
		}
		if !strings.HasPrefix(got, "The host has these disks: local-lvm:vm-105-disk-0, ") ||
			!strings.HasSuffix(got, "; plan again (writ plan), and sign what it shows") {
			t.Errorf("at most %d: an end is missing in %q", most, got)
		}
	}
	if got := text.Shorten(s, len(s)); got != s {
		t.Errorf("a text that fits was changed to %q", got)
	}
}

func TestTextKeepsWholeCharacters(t *testing.T) {
	for _, s := range []string{
		strings.Repeat("ü", 300), strings.Repeat("€", 300), strings.Repeat("𝄞", 300), "\x80\x80" + strings.Repeat("ü\x80", 300),
	} {
		for most := range 60 {
			got := text.Shorten(s, most)
			if len(got) > most || (utf8.ValidString(s) && !utf8.ValidString(got)) {
				t.Errorf("at most %d: got %q", most, got)
			}
		}
	}
}

func TestClipAndQuoteKeepTheBeginning(t *testing.T) {
	for _, c := range []struct{ in, clipped, quoted string }{
		{"", "", `""`},
		{"ab\nd", "ab\nd", `"ab\nd"`},
		{"abcde", "abcd…", `"abcd"…`},
		{"abcü", "abc…", `"abc\xc3"…`},
		{"üü", "üü", `"\u00fc\u00fc"`},
	} {
		if clipped, quoted := text.Clip(c.in, 4), text.Quote(c.in, 4); clipped != c.clipped || quoted != c.quoted {
			t.Errorf("%q: got %q and %s, want %q and %s", c.in, clipped, quoted, c.clipped, c.quoted)
		}
	}
}
