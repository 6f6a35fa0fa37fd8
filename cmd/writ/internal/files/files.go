// Package files reads and writes files that users name, as any common editor saves them. Reads are bounded, writes go
// through package durable, and errors name the file.
package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/internal/textfile"
)

// MaxLineBytes bounds a file that holds one value, such as a time or a position.
const MaxLineBytes = 1 << 10

// ErrTooLarge means that a file exceeds its limit.
var ErrTooLarge = errors.New("this can't be the right file")

// Read reads a file of at most limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // the person names the file
	if err != nil {
		return nil, Error("read", path, err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, Error("read", path, err)
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("read %s: more than %d bytes, %w", path, limit, ErrTooLarge)
	}
	return data, nil
}

// ReadText reads a text file of at most limit bytes, in any common encoding.
func ReadText(path string, limit int64) ([]byte, error) {
	data, err := Read(path, limit)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodePlain(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fmt.Errorf("read %s: the file is empty", path)
	}
	return text, nil
}

// Holds reports whether a file contains exactly this text, in any common encoding.
func Holds(path, text string) bool {
	data, err := Read(path, int64(4*len(text)+1024)) // UTF-16 and line ends take room
	if err != nil {
		return false
	}
	held, err := textfile.DecodePlain(data)
	return err == nil && strings.TrimSpace(string(held)) == strings.TrimSpace(text)
}

// Error returns an error that names the action and the file once.
func Error(verb, path string, err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		err = pe.Err
	} else if le, ok := errors.AsType[*os.LinkError](err); ok {
		err = le.Err
	}
	named := path + ".txt"
	if errors.Is(err, fs.ErrNotExist) && Stat(named) != nil {
		return fmt.Errorf("%s %s: %w, but there is %s: an editor has added .txt to its name", verb, path, err, named)
	}
	if folder := filepath.Dir(path); verb == "write" && Missing(folder) {
		return fmt.Errorf("write %s: %w: create the folder %s, or choose another one", path, err, folder)
	}
	return fmt.Errorf("%s %s: %w", verb, path, err)
}

// Stat returns nil if a file doesn't exist or is inaccessible.
func Stat(path string) fs.FileInfo {
	if path == "" {
		return nil
	}
	info, err := os.Stat(path) //nolint:gosec // the person names the file
	if err != nil {
		return nil
	}
	return info
}

// Missing reports whether a file certainly doesn't exist. An inaccessible one may exist.
func Missing(path string) bool {
	_, err := os.Stat(path) //nolint:gosec // the person names the file
	return path != "" && errors.Is(err, fs.ErrNotExist)
}

// Unchanged reports whether two results of Stat describe the same version of a file.
func Unchanged(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// ShellQuote quotes a path for a shell.
func ShellQuote(path string) string { return ShellWord(filepath.Clean(path)) }

// ShellWord quotes a text for a shell, and changes nothing in it.
func ShellWord(word string) string {
	const plain = "/._-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	needsQuotes := func(r rune) bool { return !strings.ContainsRune(plain, r) }
	if !strings.ContainsFunc(word, needsQuotes) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// ShellWords quotes each word for a shell, and joins them.
func ShellWords(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = ShellWord(word)
	}
	return strings.Join(quoted, " ")
}
