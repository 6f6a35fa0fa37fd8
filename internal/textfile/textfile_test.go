//go:build slow || long

package textfile_test

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/writ-pve/writ/internal/textfile"
)

func inUTF16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, u := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, u)
	}
	return string(out)
}

func TestDecode(t *testing.T) {
	const text = "name: \"Zoë 🐘\"\nage: 7\n"
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	for how, saved := range map[string]string{
		"as it is":                      text,
		"with a byte-order mark":        "\ufeff" + text,
		"by Windows":                    "\ufeff" + crlf,
		"by an old Mac":                 strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16 by PowerShell":          "\xff\xfe" + inUTF16(crlf, binary.LittleEndian),
		"UTF-16, big-endian":            "\xfe\xff" + inUTF16(text, binary.BigEndian),
		"with line ends of two systems": strings.Replace(text, "\n", "\r\n", 1),
	} {
		got, err := textfile.Decode([]byte(saved))
		if err != nil || string(got) != text {
			t.Errorf("%s: %q, %v; want %q", how, got, err, text)
		}
	}
}

// The code page is unknown, and guessing could change a name or password.
func TestDecodeRejectsCodePages(t *testing.T) {
	_, err := textfile.Decode([]byte("a: 1\nname: Zo\xeb\n"))
	var encoding *textfile.EncodingError
	if !errors.As(err, &encoding) || encoding.Line != 2 || encoding.Byte != 0xeb || !strings.Contains(err.Error(), "Windows-1252") {
		t.Errorf("Windows-1252: %v", err)
	}
	for saved, want := range map[string]string{
		"\xff\xfe\x00\x00a\x00\x00\x00":  "UTF-32",
		inUTF16("Zoë", binary.BigEndian): "save it as UTF-8",
		"PK\x03\x04\x14\x00\x00\x00":     "not a text file",
	} {
		if _, err := textfile.Decode([]byte(saved)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", saved, err, want)
		}
	}
}

func TestPlain(t *testing.T) {
	const saved = "agent:\u00a0lab\n\u202f key:\u200b x\n"
	if got, err := textfile.DecodePlain([]byte(saved)); err != nil || string(got) != "agent: lab\n  key: x\n" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := textfile.Decode([]byte(saved)); err != nil || string(got) != saved {
		t.Errorf("a password: %q, %v", got, err)
	}
	for how, saved := range map[string]string{
		"a fingerprint out of Windows' certificate dialog": "key: \u200ex",
		"a path out of Windows' properties":                "key: \u202ax\u202c",
		"hyphenated by a page":                             "k\u00adey: x",
		"typed in Japanese":                                "key:\u3000x",
		"out of a typeset page":                            "key:\u2009x",
	} {
		if got, err := textfile.DecodePlain([]byte(saved)); err != nil || string(got) != "key: x" {
			t.Errorf("%s: %q, %v", how, got, err)
		}
	}
	const emoji = "comment: 👨\u200d🎨"
	if got, err := textfile.DecodePlain([]byte(emoji)); err != nil || string(got) != emoji {
		t.Errorf("an emoji of two: %q, %v", got, err)
	}
}

// The file was truncated.
func TestDecodeRejectsDamagedUTF16(t *testing.T) {
	for _, saved := range []string{
		"\xff\xfea\x00b",             // one byte is missing
		"\xff\xfea\x00\x3d\xd8",      // half an emoji at the end
		"\xff\xfe\x18\xdca\x00",      // the other half
		"\xfe\xff\x00a\xd8\x3d\x00b", // and in the middle, big-endian
	} {
		if got, err := textfile.Decode([]byte(saved)); err == nil || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
	if got, err := textfile.Decode([]byte("\ufffd")); err != nil || string(got) != "\ufffd" {
		t.Errorf("a replacement character: %q, %v", got, err)
	}
}

// A file may hold a certificate with those that vouch for it, or an account of each before it.
func TestPEMKeepsEveryPart(t *testing.T) {
	const first = "-----BEGIN CERTIFICATE-----\nb25l\n-----END CERTIFICATE-----\n"
	const second = "-----BEGIN CERTIFICATE-----\ndHdv\n-----END CERTIFICATE-----\n"
	for _, text := range []string{
		first + second, "Subject: one\n" + first + second + "\nRegards\n", "> " + strings.ReplaceAll(first+second, "\n", "\n> "),
	} {
		if got := string(textfile.FirstPEM([]byte(text))); got != first+second {
			t.Errorf("of %q there is left %q", text, got)
		}
	}
}

func TestPEMOfDamagedFile(t *testing.T) {
	const text = "-----END CERTIFICATE-----\nb25l\n-----BEGIN CERTIFICATE-----\nb25l\n"
	if got, want := string(textfile.FirstPEM([]byte(text))), "-----BEGIN CERTIFICATE-----\nb25l\n\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
