//go:build slow || long

package text_test

import (
	"testing"

	"github.com/writ-pve/writ/internal/text"
)

func TestJoinersStayOnlyWhereTheySpell(t *testing.T) {
	got := text.MapKeepingJoiners(func(rune) rune { return '.' }, "a\u200c\u06cc\u200c\u200c\u06cc\u202e")
	if want := "...\u200c..."; got != want {
		t.Errorf("got %+q, want %+q", got, want)
	}
}
