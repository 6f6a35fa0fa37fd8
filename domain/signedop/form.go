package signedop

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/writ-pve/writ/internal/text"
)

// Limits of a document's members, in bytes or items.
const (
	MaxReasonBytes = 1024
	MaxNameBytes   = 64  // of an agent, role or person
	MaxTextBytes   = 512 // of names from the host, such as guests and volumes
	MaxListItems   = 256
)

// A MalformedError means that an envelope or document is invalid, or of another kind than expected. It quotes at most a
// short part of the input, and never the nonce.
type MalformedError struct {
	// Field is the member, such as target.guest.vmid or signatures[2].sig. For errors about the whole it is
	// "envelope", "document" or the name of the document's kind.
	Field string
	// Why describes what was found and what is required.
	Why string
}

// Error implements error.
func (e *MalformedError) Error() string { return "malformed " + e.Field + ": " + e.Why }

func malformed(field, format string, args ...any) *MalformedError {
	return &MalformedError{Field: field, Why: fmt.Sprintf(format, args...)}
}

// CheckName validates the name of an agent, role or person: 1 to MaxNameBytes ASCII letters, digits and ". _ - @",
// starting with a letter or digit. Names are case-sensitive.
func CheckName(s string) error {
	if s == "" {
		return errors.New("missing or empty: a name is required")
	}
	if len(s) > MaxNameBytes {
		return fmt.Errorf("%s is %d bytes, at most %d are allowed in a name", quote(s), len(s), MaxNameBytes)
	}
	for i := range len(s) {
		c := s[i]
		laterMark := i > 0 && strings.ContainsRune("._-@", rune(c))
		if !isAlphanumeric(c) && !laterMark {
			return fmt.Errorf("%s is not a name: letters, digits and . _ - @ are allowed, the first a letter or digit", quote(s))
		}
	}
	return nil
}

// MaxClientBytes is the maximum length of a program's name.
const MaxClientBytes = 128

// CheckClient validates the name of a program. It has the form of a person's name, or is the id of an API token of the
// host, which contains an exclamation mark.
func CheckClient(s string) error {
	if len(s) > MaxClientBytes {
		return fmt.Errorf("%s is %d bytes, at most %d are allowed", quote(s), len(s), MaxClientBytes)
	}
	for part := range strings.SplitSeq(s, "!") {
		if err := CheckName(part); err != nil {
			return fmt.Errorf("%s is not the name of a program: %w", quote(s), err)
		}
	}
	return nil
}

// checkText rejects text that may be displayed misleadingly.
func checkText(s string, limit int) error {
	if s == "" {
		return errors.New("missing or empty: text is required")
	}
	if len(s) > limit {
		return fmt.Errorf("%d bytes, at most %d are allowed", len(s), limit)
	}
	if !utf8.ValidString(s) {
		return errors.New("not valid UTF-8")
	}
	for i, r := range s {
		if deceptive(r) {
			return fmt.Errorf("character %U at byte %d is not allowed: control, direction and invisible characters are refused", r, i)
		}
	}
	if strings.TrimSpace(s) != s {
		return errors.New("begins or ends with a space")
	}
	return nil
}

// deceptive reports whether a character is invisible, controls a terminal or changes the direction of text. The ranges are
// fixed, because Go's Unicode tables change between releases, and all versions must accept the same documents.
func deceptive(r rune) bool {
	if ' ' <= r && r <= '~' {
		return false // fast path
	}

	ranges := [...][2]rune{
		{0x0000, 0x001f}, {0x007f, 0x009f}, // controls
		{0x00ad, 0x00ad},                   // soft hyphen
		{0x034f, 0x034f}, {0x061c, 0x061c}, // grapheme joiner, Arabic letter mark
		{0x115f, 0x1160}, {0x3164, 0x3164}, {0xffa0, 0xffa0}, // Hangul fillers
		{0x17b4, 0x17b5}, {0x180b, 0x180f}, // Khmer and Mongolian invisibles
		{0x200b, 0x200f}, {0x2028, 0x202e}, // zero width, line ends, embedding
		{0x2800, 0x2800},                   // blank Braille pattern
		{0x2060, 0x206f},                   // invisible operators, isolates
		{0xd800, 0xf8ff},                   // surrogates, private use
		{0xfdd0, 0xfdef},                   // noncharacters
		{0xfe00, 0xfe0f}, {0xfeff, 0xfeff}, // variation selectors, byte order mark
		{0xfff0, 0xffff},                       // annotation, replacement character, noncharacters
		{0x1bca0, 0x1bca3}, {0x1d173, 0x1d17a}, // shorthand and musical controls
		{0xe0000, 0x10ffff}, // tags, variation selectors, private use
	}

	for _, x := range ranges {
		if x[0] <= r && r <= x[1] {
			return true
		}
	}
	return r&0xfffe == 0xfffe // last two of each plane
}

// checkHex validates lower-case hex of a given length.
func checkHex(s string, digits int) error {
	if len(s) != digits || strings.Trim(s, "0123456789abcdef") != "" {
		return fmt.Errorf("%s is not %d lower-case hex digits", quote(s), digits)
	}
	return nil
}

// checkUUID validates a UUID in its canonical form.
func checkUUID(s string) error {
	parts := strings.Split(s, "-")
	lengths := []int{8, 4, 4, 4, 12}
	if len(parts) == len(lengths) {
		ok := true
		for i, part := range parts {
			ok = ok && checkHex(part, lengths[i]) == nil
		}
		if ok {
			return nil
		}
	}
	return fmt.Errorf("%s is not a UUID in lower case, such as 5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", quote(s))
}

// checkMAC validates a MAC address in Proxmox VE's format.
func checkMAC(s string) error {
	ok := len(s) == 17
	for i := 0; ok && i < len(s); i++ {
		c := s[i]
		if i%3 == 2 {
			ok = c == ':'
		} else {
			ok = isDigit(c) || ('A' <= c && c <= 'F')
		}
	}
	if !ok {
		return fmt.Errorf("%s is not a MAC address in upper case, such as BC:24:11:0A:1B:2C", quote(s))
	}
	return nil
}

// maxInteger is the largest integer that all JSON parsers represent exactly.
const maxInteger = 1<<53 - 1

// clipBytes limits untrusted text in errors.
const clipBytes = 48

// quote clips untrusted text, and escapes control characters.
func quote(s string) string { return text.Quote(s, clipBytes) }

func isAlphanumeric(c byte) bool {
	lower := 'a' <= c && c <= 'z'
	upper := 'A' <= c && c <= 'Z'
	return lower || upper || isDigit(c)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
