// Package textfile decodes text files from any common editor, shell or spreadsheet.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// An EncodingError means that the encoding of a file is unknown. Guessing could silently change
// names and secrets.
type EncodingError struct {
	Line int // from 1
	Byte byte
}

func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d: %s; save it as UTF-8", e.Line, e.Why())
}

// Why returns the problem without the line.
func (e *EncodingError) Why() string {
	return fmt.Sprintf("byte %#02x is not UTF-8: the file seems to be saved as \"ANSI\", in a code page such as Windows-1252", e.Byte)
}

var (
	errUTF16  = errors.New("the file is damaged: it is in UTF-16, and half a character is missing; save it again, as UTF-8")
	errBinary = errors.New("this is not a text file in UTF-8, because it has NUL bytes: " +
		"if it is in UTF-16 or UTF-32, save it as UTF-8, and if it is packed with gzip, unpack it")
)

// Decode returns the text of a file in UTF-8, or in UTF-16 with a byte-order mark. It converts all line ends to line feeds, and changes
// nothing else.
func Decode(data []byte) ([]byte, error) {
	// A decoder for UTF-8 in place of Nop would silently damage a password in Windows-1252.
	text, _, err := transform.Bytes(encoding.BOMOverride(transform.Nop), data)

	invalid := firstInvalid(text)
	switch {
	case err != nil:
		return nil, err
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errBinary
	case invalid >= 0:
		return nil, &EncodingError{Line: 1 + bytes.Count(text[:invalid], []byte("\n")), Byte: text[invalid]}
	case !utf8.Valid(data) && bytes.ContainsRune(text, utf8.RuneError): // the decoder's stand-in for half a character
		return nil, errUTF16
	}

	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}

// FirstPEM returns the first PEM block, including its markers, without the indentation and quote marks
// of mails and web pages. Text without a block is returned as a whole.
func FirstPEM(text []byte) []byte {
	lines := bytes.Split(text, []byte("\n"))
	from, to := -1, len(lines)
	for i, line := range lines {
		lines[i] = bytes.Trim(line, " \t>\"'`") // none of these is part of such a line
		switch {
		case from < 0 && bytes.HasPrefix(lines[i], []byte("-----BEGIN ")):
			from = i
		case from >= 0 && bytes.HasPrefix(lines[i], []byte("-----END ")):
			to = i + 1
		}
	}
	return append(bytes.Join(lines[max(from, 0):to], []byte("\n")), '\n')
}

// plain replaces special spaces with normal ones and removes invisible characters, which come with
// copied text.
func plain(r rune) rune {
	switch {
	case unicode.Is(unicode.Zs, r):
		return ' '
	case strings.ContainsRune("\u00ad\u200b\u2060\ufeff", r), // soft hyphen, zero width space, word joiner, byte-order mark
		strings.ContainsRune("\u200e\u200f\u202a\u202b\u202c\u2066\u2067\u2068\u2069", r): // which way text runs
		return -1
	}
	return r
}

// DecodePlain is Decode for configuration, keys and signed files. It also replaces special spaces and
// removes invisible characters, so don't use it for passwords.
func DecodePlain(data []byte) ([]byte, error) {
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}
	return bytes.Map(plain, text), nil
}

// Limits for files, in bytes. They leave room for UTF-16.
const (
	MaxSecret   = 4 << 10
	MaxKey      = 64 << 10
	MaxEnvelope = 256 << 10
)

// DecodeEnvelope is DecodePlain for a signed file, followed by Unwrap.
func DecodeEnvelope(data []byte) ([]byte, error) {
	if len(data) > MaxEnvelope {
		return nil, fmt.Errorf("more than %d bytes, this can't be the right file", MaxEnvelope)
	}
	text, err := DecodePlain(data)
	return Unwrap(text), err
}

// Unwrap removes what mails and chats add around and in a signed file. Spaces have no meaning there: the signed content is in base64.
func Unwrap(text []byte) []byte {
	from, to := bytes.IndexByte(text, '{'), bytes.LastIndexByte(text, '}')
	if from < 0 || to < from {
		return text
	}
	return bytes.Map(func(r rune) rune {
		if r == '>' || unicode.IsSpace(r) {
			return -1
		}
		return r
	}, text[from:to+1])
}

// firstInvalid returns the position of the first byte that isn't valid UTF-8, or -1.
func firstInvalid(data []byte) int {
	for at := 0; at < len(data); {
		r, size := utf8.DecodeRune(data[at:])
		if r == utf8.RuneError && size == 1 {
			return at
		}
		at += size
	}
	return -1
}
