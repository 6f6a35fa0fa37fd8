package seal

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"iter"
	"regexp"
	"strconv"
)

// filler matches what mail programs, editors, HTML and JSON turn a space into, or insert into a line. Texts are searched in lower
// case.
const filler = `(?:` +
	`[^!-~]|[>*_\x60]|` + // white space, all that isn't ASCII, and the marks of quotes and emphasis
	`=(?:20|0[9ad]|[89a-f][0-9a-f])|` + // quoted-printable
	`&#?\w+;|<[^<>]*>|` + // HTML
	`\\[rnt]|\\u[0-9a-f]{4}` + // JSON
	`)`

var (
	gap = regexp.MustCompile(filler + `+`)
	// A seal is recognized from its version on, because autocorrect changes the marker in many ways.
	body = regexp.MustCompile(`^v1` + filler + `+[0-9a-f]{16}`)
	// whole matches a body whose gaps are spaces. The hash may be wrapped.
	whole = regexp.MustCompile(`^v1 ([0-9a-f]{16}) ([0-9]{1,19}) ([0-9a-f]{64}|(?:[0-9a-f] ?){63}[0-9a-f]\b)`)
	// begun matches a marker that is followed by a version or a ledger.
	begun = regexp.MustCompile(`^writ(?:-|` + filler + `)*seal(?:[:.,]|` + filler + `)*(?:v[ .]?[0-9]|(?s:.{0,8}?)[0-9a-f]{16})`)
)

// maxWritten is more than the length of a seal with such gaps.
const maxWritten = 1024

// Find returns the seals in a text of any size, such as a mailbox or a collector's export, and counts those that are cut
// off, garbled or of an unknown version. The text may be in UTF-16, and parts of it in quoted-printable or base64.
func Find(text io.Reader) (seals []Seal, damaged int, err error) {
	var plain, encoded finder
	lines := bufio.NewReaderSize(text, 64<<10)
	for err == nil || errors.Is(err, bufio.ErrBufferFull) {
		var line []byte
		line, err = lines.ReadSlice('\n')
		line = withoutZeros(line)
		bare := bytes.TrimRight(line, "\r\n")
		// Each line of a mail in base64 can be decoded alone. Other lines that happen to decode hold no seal.
		if decoded, err := base64.StdEncoding.AppendDecode(nil, bare); err == nil {
			encoded.add(withoutZeros(decoded))
		}
		if joined, soft := bytes.CutSuffix(bare, []byte("=")); soft { // a line break of quoted-printable
			line = joined
		}
		plain.add(line)
	}
	if !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	plain.search(0)
	encoded.search(0)
	return append(plain.seals, encoded.seals...), plain.damaged + encoded.damaged, nil
}

// withoutZeros removes all that UTF-16 adds to ASCII.
func withoutZeros(text []byte) []byte { return bytes.ReplaceAll(text, []byte{0}, nil) }

// A finder searches a text that arrives in pieces.
type finder struct {
	text    []byte // not searched yet
	seals   []Seal
	damaged int
}

func (f *finder) add(piece []byte) {
	f.text = append(f.text, bytes.ToLower(piece)...)
	if len(f.text) > 16*maxWritten {
		f.search(maxWritten)
	}
}

// search finds the seals that begin before the last bytes, which it keeps.
func (f *finder) search(keep int) {
	end := len(f.text) - keep
	for written := range f.from("v1", end) {
		if body.Match(written) {
			f.parse(written)
		}
	}
	for written := range f.from("writ", end) {
		head := begun.Find(written)
		version := bytes.Index(head, []byte("v1"))
		parsed := version >= 0 && body.Match(written[version:])
		if head != nil && !parsed {
			f.damaged++
		}
	}
	f.text = append(f.text[:0], f.text[end:]...)
}

// from yields the text at each place before end where a word begins.
func (f *finder) from(word string, end int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for at := 0; ; at += len(word) {
			i := bytes.Index(f.text[at:], []byte(word))
			at += i
			if i < 0 || at >= end {
				return
			}
			if !yield(f.text[at:min(at+maxWritten, len(f.text))]) {
				return
			}
		}
	}
}

// parse adds the seal at the beginning of a text, or counts it as damaged.
func (f *finder) parse(written []byte) {
	space := []byte(" ")
	m := whole.FindSubmatch(written) // most seals are unchanged, and replacing gaps is slow
	if m == nil {
		m = whole.FindSubmatch(gap.ReplaceAll(written, space))
	}
	if m == nil {
		f.damaged++
		return
	}
	events, _ := strconv.ParseUint(string(m[2]), 10, 64) // the pattern has checked both
	s := Seal{Ledger: string(m[1]), Events: events}
	_, _ = hex.Decode(s.Hash[:], bytes.ReplaceAll(m[3], space, nil))
	f.seals = append(f.seals, s)
}
