package seal_test

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/seal"
)

func TestFindReadsSealsThatProgramsHaveChanged(t *testing.T) {
	want := sealOf(eventstore.Recorded{Stream: "policy", Metadata: chained})
	line := want.String()
	with := func(old, changed string) string { return strings.Replace(line, old, changed, 1) }
	split := func(by string) string { return line[:76] + by + line[76:] }
	utf16 := regexp.MustCompile(".").ReplaceAllString(line, "$0\x00")
	for name, text := range map[string]string{
		"capital letter":         with("writ", "Writ"),
		"capital version":        with("writ-seal v1", "Writ-Seal V1"),
		"all capitals":           strings.ToUpper(line),
		"other spelling":         with("writ-seal", "write-seal"),
		"translated":             with("writ-seal", "Siegel"),
		"en dash":                with("-", " \u2013 "),
		"hyphen in HTML":         with("-", "&#8209;"),
		"hyphen in Windows-1252": with("-", "\x96"),
		"wrapped at the hyphen":  with("-", "-\r\n"),
		"narrow spaces":          strings.ReplaceAll(line, " ", "\u202f"),
		"quoted narrow spaces":   strings.ReplaceAll(line, " ", "=E2=80=AF"),
		"spaces in JSON":         strings.ReplaceAll(line, " ", `\u00a0`),
		"number as a link":       with(" 1 ", ` <a href=3D"tel:1" style=3D"color: blue">1</a> `),
		"bold":                   with(" 1 ", " *1* "),
		"wrapped hash":           split("\r\n> "),
		"hash with a word break": split("<wbr>"),
		"hash with soft hyphen":  split("\u00ad"),
		"zero-width space":       split("\u200b"),
		"UTF-16 in base64":       base64.StdEncoding.EncodeToString([]byte(utf16)),
	} {
		got, damaged, err := seal.Find(strings.NewReader("Hello,\n" + text + "\nBest wishes"))
		if err != nil || damaged != 0 || !slices.Equal(got, []seal.Seal{want}) {
			t.Errorf("%s: got %v, %d damaged, %v", name, got, damaged, err)
		}
	}
}

func TestFindSkipsNoSealInSilence(t *testing.T) {
	want := sealOf(eventstore.Recorded{Stream: "policy", Metadata: chained})
	line := want.String()
	texts := []string{line[:len(line)-2] + "\nBest wishes"} // "Be" could complete the hash
	for i := range line {
		for _, typed := range []string{"", "?", "\n"} {
			texts = append(texts, line[:i]+typed+line[i+1:], line[:i]+typed+line[i:])
		}
		if i >= len("writ-seal v1") {
			texts = append(texts, "W"+line[1:i])
		}
	}
	for _, text := range texts {
		got, damaged, err := seal.Find(strings.NewReader(text))
		found := damaged == 0 && slices.Equal(got, []seal.Seal{want})
		reported := damaged == 1 && len(got) == 0
		if err != nil || found == reported {
			t.Errorf("%q: got %v, %d damaged, %v", text, got, damaged, err)
		}
	}
}
