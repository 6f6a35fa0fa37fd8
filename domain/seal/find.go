package seal

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"regexp"
	"strconv"
)

// gap is what mail programs, HTML and JSON make of a space.
const gap = `(?:[\s>\xa0\x{fffd}]|=20|=C2=A0|&nbsp;|&gt;|<br ?/?>|\\[rn])+`

var (
	whole = regexp.MustCompile(`^` + marker + gap + `v1` + gap + `([0-9a-f]{16})` + gap + `([0-9]{1,19})` + gap + `([0-9a-f]{64})`)
	begun = regexp.MustCompile(`^` + marker + gap + `v[0-9]`)
)

// maxWritten is more than the length of a seal with such gaps.
const maxWritten = 256

// Find returns the seals in a text of any size, such as a mailbox or a collector's export, and counts those that are cut
// off or of an unknown version. The text may be in UTF-16, and parts of it in quoted-printable or base64.
func Find(text io.Reader) (seals []Seal, damaged int, err error) {
	var plain, encoded finder
	lines := bufio.NewReaderSize(text, 64<<10)
	for err == nil || errors.Is(err, bufio.ErrBufferFull) {
		var line []byte
		line, err = lines.ReadSlice('\n')
		line = bytes.ReplaceAll(line, []byte{0}, nil) // a seal is ASCII, so this is all that UTF-16 adds
		bare := bytes.TrimRight(line, "\r\n")
		// Each line of a mail in base64 can be decoded alone. Other lines that happen to decode hold no seal.
		if decoded, err := base64.StdEncoding.AppendDecode(nil, bare); err == nil {
			encoded.add(decoded)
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

// A finder searches a text that arrives in pieces.
type finder struct {
	text    []byte // not searched yet
	seals   []Seal
	damaged int
}

func (f *finder) add(piece []byte) {
	if f.text = append(f.text, piece...); len(f.text) > 16*maxWritten {
		f.search(maxWritten)
	}
}

// search finds the seals that begin before the last bytes, which it keeps.
func (f *finder) search(keep int) {
	end := len(f.text) - keep
	for at := 0; ; at += len(marker) {
		i := bytes.Index(f.text[at:], []byte(marker))
		if at += i; i < 0 || at >= end {
			break
		}
		written := f.text[at:min(at+maxWritten, len(f.text))]
		if m := whole.FindSubmatch(written); m != nil {
			events, _ := strconv.ParseUint(string(m[2]), 10, 64) // the pattern has checked both
			s := Seal{Ledger: string(m[1]), Events: events}
			_, _ = hex.Decode(s.Hash[:], m[3])
			f.seals = append(f.seals, s)
		} else if begun.Match(written) {
			f.damaged++
		}
	}
	f.text = append(f.text[:0], f.text[end:]...)
}
