package archive

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
)

// This file recognises what browsers, shells and people make of a backup.

const tarBlock = 512

// maxLayers allows for a web server that compresses the file once more.
const maxLayers = 2

var gzipMagic = []byte{0x1f, 0x8b}

// otherForms names files that may hold a backup, by their first bytes.
var otherForms = []struct{ magic, cause string }{
	{"PK\x03\x04", "it is a zip file: take the backup out of it with unzip"},
	{"7z\xbc\xaf", "it is a 7-Zip file: take the backup out of it with 7z x"},
	{"\xfd7zXZ", "it is compressed with xz: unpack it with xz -d"},
	{"\x28\xb5\x2f\xfd", "it is compressed with zstd: unpack it with zstd -d"},
	{"BZh", "it is compressed with bzip2: unpack it with bzip2 -d"},
	{"age-encryption.org/", "it is encrypted: decrypt it with age -d"},
	{"-----BEGIN AGE ", "it is encrypted: decrypt it with age -d"},
	{"-----BEGIN PGP ", "it is encrypted: decrypt it with gpg -d"},
	{"H4sI", "it is encoded as text: decode it with base64 -d"},
	{"\xff\xfe", "it was saved as UTF-16 text, as > does in Windows PowerShell, and that can't be undone: copy the file with scp"},
}

// openTar returns the tar file in a backup. Some browsers unpack a download, so gzip is optional.
func openTar(from io.Reader) (io.Reader, error) {
	for layers := 0; ; layers++ {
		buffered := bufio.NewReader(from)
		start, err := buffered.Peek(tarBlock)
		if bytes.HasPrefix(start, gzipMagic) && layers < maxLayers {
			if from, err = gzip.NewReader(buffered); err != nil {
				return nil, badBeginning(err)
			}
			continue
		}
		for _, form := range otherForms {
			if bytes.HasPrefix(start, []byte(form.magic)) {
				return nil, errors.New(form.cause)
			}
		}
		if len(start) == 0 && errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: it is empty", ErrNoBackup)
		}
		if err != nil {
			return nil, badBeginning(err)
		}
		return buffered, nil
	}
}

func badBeginning(err error) error {
	return fmt.Errorf("%w, or its beginning is damaged: %v", ErrNoBackup, err)
}

// PackCommand returns the command that makes a backup again in a folder into which it was unpacked.
func PackCommand(quotedFolder string) string {
	return fmt.Sprintf("tar -czf FILE -C %s %s %s %s %s", quotedFolder, ManifestName, FilesFolder, LedgerFolder, ChangesFolder) +
		" (leave " + ChangesFolder + " out if it isn't there)"
}

// A zeroCounter counts the zero bytes at the end of what was read.
type zeroCounter struct {
	io.Reader

	zeros int
}

func (c *zeroCounter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	rest := len(bytes.TrimRight(p[:n], "\x00"))
	if rest > 0 {
		c.zeros = 0
	}
	c.zeros += n - rest
	return n, err
}
