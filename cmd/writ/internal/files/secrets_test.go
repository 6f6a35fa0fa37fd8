//go:build slow || long

package files

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// Passwords may contain them.
func TestReadTokenRemovesInvisibleCharacters(t *testing.T) {
	for how, text := range writtest.SavedAs("writ_x\n") {
		if got, err := ReadToken(writtest.File(t, "token", text)); err != nil || string(got) != "writ_x" {
			t.Errorf("a token saved %s: %q, %v", how, got, err)
		}
		if got, err := ReadSecret(writtest.File(t, "password", text)); err != nil || string(got) != "writ_x" {
			t.Errorf("a password saved %s: %q, %v", how, got, err)
		}
	}
	for _, text := range []string{"\u200bwrit_x", "writ_x\u200e", " writ_x\u00a0", "\twr\u00adit_x "} {
		if got, err := ReadToken(writtest.File(t, "token", text+"\n")); err != nil || string(got) != "writ_x" {
			t.Errorf("a token copied as %q: %q, %v", text, got, err)
		}
		if got, err := ReadSecret(writtest.File(t, "password", text+"\n")); err != nil || string(got) != text {
			t.Errorf("a password %q: %q, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"": "empty", "\nx\n": "the first line is empty", "x\ny\n": "more than one line", "M\xfcller\n": "Windows-1252",
		"\xff\xfex": "UTF-16", "x\x00\n": "not a text file",
	} {
		for _, read := range []func(string) ([]byte, error){ReadToken, ReadSecret} {
			got, err := read(writtest.File(t, "secret", text))
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "/secret: ") {
				t.Errorf("%q: %q, %v, want %q", text, got, err, want)
			}
		}
	}
}
