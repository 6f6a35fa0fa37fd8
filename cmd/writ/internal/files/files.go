// Package files reads and writes files that users name, as any common editor saves them. Reads are bounded, writes are
// atomic, and errors name the file.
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

// WriteNew creates a file. It fails if the file exists, and an error leaves no file behind.
func WriteNew(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode) //nolint:gosec // the person names the file
	if err != nil {
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("write %s: the file exists, and nothing is overwritten: choose another name or move it away", path)
		}
		return Error("write", path, err)
	}

	_, err = f.Write(data)
	if folder := Stat(filepath.Dir(path)); folder != nil && err == nil {
		err = belongTo(f, folder)
	}
	if err == nil {
		err = f.Sync()
	}

	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(path)
		return Error("write", path, err)
	}
	return nil
}

// Replace writes a file atomically, and keeps its mode and owner.
func Replace(path string, data []byte) error { return replace(path, data, nil) }

// ReplaceForOwnerOf is like Replace, but keeps the file readable for the user who owns other, or else the folder of other. If
// root would make the file unreadable for that user, the user becomes its owner.
func ReplaceForOwnerOf(other, path string, data []byte) error {
	reader := Stat(other)
	if reader == nil {
		reader = Stat(filepath.Dir(other))
	}
	if old := Stat(path); old != nil && reader != nil && readableBy(reader, old) {
		reader = nil // keep the administrator's permissions
	}
	return replace(path, data, reader)
}

func replace(path string, data []byte, reader fs.FileInfo) error {
	if err := checkReplaceable(path); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), ".writ-*") // mode 0600
	if err != nil {
		return Error("write", path, err)
	}

	_, err = tmp.Write(data)
	if err == nil {
		err = likeBefore(tmp, path)
	}
	if err == nil && reader != nil {
		err = belongTo(tmp, reader)
	}
	if err == nil {
		err = tmp.Sync()
	}

	closeErr := tmp.Close()
	if err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(tmp.Name())
		return Error("write", path, err)
	}
	return nil
}

// MakeFolder creates a private folder and its missing parents. If root creates them, they get the
// owner of the existing parent.
func MakeFolder(path string) error {
	made := ""
	there := filepath.Clean(path)
	for Missing(there) && filepath.Dir(there) != there {
		there, made = filepath.Dir(there), filepath.Base(there)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return Error("make", path, err)
	}
	if made == "" {
		return nil
	}
	return GiveToOwnerOf(there, made)
}

// checkReplaceable rejects devices. If root replaced /dev/null or /dev/stdout, other programs would
// fail.
func checkReplaceable(path string) error {
	old := Stat(path)
	if old == nil {
		return nil
	}
	to, _ := os.Readlink(path) // redirected, /dev/stdout links to a regular file
	if !old.Mode().IsRegular() || strings.HasPrefix(to, "/proc/") {
		return fmt.Errorf("write %s: this is not a file that can be replaced: name another, or a new one", path)
	}
	return nil
}

// likeBefore copies mode and owner from the file that will be replaced.
func likeBefore(f *os.File, path string) error {
	old := Stat(path)
	if old == nil {
		folder := Stat(filepath.Dir(path))
		if folder == nil {
			return nil
		}
		return belongTo(f, folder)
	}
	if err := f.Chmod(old.Mode().Perm()); err != nil {
		return err
	}
	return belongTo(f, old)
}

// SameOwner keeps the owner of a file that root replaces. A new file gets the owner of its folder.
func SameOwner(path string, replace func() error) error {
	owner := Stat(path)
	if owner == nil {
		owner = Stat(filepath.Dir(path))
	}
	if err := replace(); err != nil || owner == nil {
		return err
	}
	if err := giveTo(path, owner); err != nil {
		return Error("give to its owner", path, err)
	}
	return nil
}

// CheckNew returns early the error that WriteNew would return for existing files. It ignores empty paths.
func CheckNew(paths ...string) error {
	for _, path := range paths {
		if _, err := os.Lstat(path); path != "" && err == nil {
			return fmt.Errorf("write %s: the file exists, and nothing is overwritten: choose another name or move it away", path)
		}
	}
	return nil
}

// Error returns an error that names the action and the file once.
func Error(verb, path string, err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		err = pe.Err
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

// CheckWritable reports early whether files can be created in a folder, or the folder itself.
func CheckWritable(folder string) error {
	for Missing(folder) && filepath.Dir(folder) != folder {
		folder = filepath.Dir(folder)
	}
	f, err := os.CreateTemp(folder, ".writ-*")
	if err != nil {
		return Error("write in", folder, err)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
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
