// Package textfile decodes text files from any common editor, shell or spreadsheet.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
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
	errUTF32  = errors.New("the file is saved in UTF-32; save it as UTF-8")
	errUTF16  = errors.New("the file is damaged: it is in UTF-16, and half a character is missing; save it again, as UTF-8")
	errGzip   = errors.New("the file is packed with gzip; unpack it first")
	errBinary = errors.New("this is not a text file: it holds NUL bytes")
)

// Decode converts UTF-8 and UTF-16, with or without a byte-order mark, to UTF-8, and all line ends
// to line feeds. It changes nothing else.
func Decode(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		return nil, errGzip
	}
	text, err := inUTF8(data)
	if err != nil {
		return nil, err
	}
	if at := firstInvalid(text); at >= 0 {
		return nil, &EncodingError{Line: 1 + bytes.Count(text[:at], []byte("\n")), Byte: text[at]}
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errBinary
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

// inUTF8 removes a byte-order mark and converts UTF-16.
func inUTF8(data []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(data, []byte{0, 0, 0xfe, 0xff}):
		return nil, errUTF32
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		return fromUTF16(data[2:], binary.LittleEndian)
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		return fromUTF16(data[2:], binary.BigEndian)
	case startsWithUTF16(data, 1):
		return fromUTF16(data, binary.LittleEndian)
	case startsWithUTF16(data, 0):
		return fromUTF16(data, binary.BigEndian)
	}
	return bytes.TrimPrefix(data, []byte("\ufeff")), nil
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

func fromUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, errUTF16
	}
	var text []byte
	for at := 0; at < len(data); at += 2 {
		r := rune(order.Uint16(data[at:]))
		if utf16.IsSurrogate(r) { // the first half of a character
			at += 2
			if at == len(data) {
				return nil, errUTF16
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(data[at:]))); r == utf8.RuneError {
				return nil, errUTF16
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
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

// startsWithUTF16 reports whether data begins with two Latin-1 characters in UTF-16. high is the index of a
// character's high byte, which is zero: 0 for big-endian, 1 for little-endian.
func startsWithUTF16(data []byte, high int) bool {
	isLatin1 := func(char []byte) bool { return char[high] == 0 && char[1-high] != 0 }
	return len(data) >= 4 && isLatin1(data[0:2]) && isLatin1(data[2:4])
}
