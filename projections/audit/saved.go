package audit

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// AsWritten undoes what people's tools do to an export or its file of changes without touching the content. That is gzip, a
// byte-order mark, the line ends of Windows, and blank lines. Digests are over the result, so they still reveal any other change.
// It reads as a stream, and rejects the forms that it can't undo.
func AsWritten(r io.Reader) (io.Reader, error) {
	const buffer = 64 << 10
	in := bufio.NewReaderSize(r, buffer)
	if hasPrefix(in, "\x1f\x8b") {
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, damagedGzip(err)
		}
		in = bufio.NewReaderSize(gzipReader{unpacked}, buffer)
	}
	switch {
	case hasPrefix(in, "\xff\xfe", "\xfe\xff", "{\x00", "\x00{"):
		return nil, errors.New("it was saved in UTF-16, as PowerShell does, and may have lost characters" + copyAgain)
	case hasPrefix(in, "\x28\xb5\x2f\xfd", "PK\x03\x04", "\xfd7zXZ", "BZh"):
		return nil, errors.New("it is a Zstandard, ZIP, XZ or BZIP2 file: unpack it first")
	case hasPrefix(in, byteOrderMark):
		_, _ = in.Discard(len(byteOrderMark)) // it is in the buffer
	}
	return &plainLines{in: in}, nil
}

const byteOrderMark = "\ufeff"

func hasPrefix(in *bufio.Reader, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if start, _ := in.Peek(len(prefix)); string(start) == prefix { // the next read meets the same error
			return true
		}
	}
	return false
}

// A gzipReader reports damage to the packed file as such, because that says nothing about the record.
type gzipReader struct{ *gzip.Reader }

func (z gzipReader) Read(p []byte) (int, error) {
	n, err := z.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = damagedGzip(err)
	}
	return n, err
}

func damagedGzip(err error) error {
	return fmt.Errorf("the gzip file can't be unpacked (%v); copy it again", err)
}

// plainLines drops blank lines, and the carriage returns at the ends of lines.
type plainLines struct {
	in      *bufio.Reader
	rest    []byte // of the last part that was read
	err     error
	midLine bool
}

func (l *plainLines) Read(p []byte) (int, error) {
	for blank := 0; len(l.rest) == 0; blank++ {
		if blank == maxBadLines {
			l.err = fmt.Errorf("it has %d blank lines in a row, so writ audit export didn't write it", blank)
		}
		if l.err != nil {
			return 0, l.err
		}
		l.rest, l.err = l.next()
	}
	n := copy(p, l.rest)
	l.rest = l.rest[n:]
	return n, nil
}

// next returns a line, or a part of a long one.
func (l *plainLines) next() ([]byte, error) {
	part, err := l.in.ReadSlice('\n')
	continues := l.midLine
	if l.midLine = errors.Is(err, bufio.ErrBufferFull); l.midLine {
		return part[:len(part)-1], l.in.UnreadByte() // the last byte may be a carriage return
	}
	if !continues && len(bytes.TrimSpace(part)) == 0 {
		return nil, err
	}
	part = bytes.TrimRight(part, "\r\n")
	if err == nil {
		part = append(part, '\n')
	}
	return part, err
}

// A countingReader counts the bytes of a file, whose size progress is compared with.
type countingReader struct {
	io.Reader

	read atomic.Uint64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.read.Add(uint64(n))
	return n, err
}
