package archive

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// A Backup is a file that was read to its end, and is whole.
type Backup struct {
	Manifest

	Contents    []File // in the order of Manifest.Files
	FolderBytes int64  // what Unpack writes
}

// Errors of Check and Unpack.
var (
	ErrNoBackup = errors.New("writ backup has not made this file")
	ErrDamaged  = errors.New("the file is damaged or cut off")
)

// Check reads a whole backup, and writes nothing.
func Check(ctx context.Context, r io.Reader) (*Backup, error) {
	return read(ctx, r, func(_ string, size int64, content io.Reader) error {
		return damaged(ctx, copyBytes(ctx, io.Discard, content, size))
	})
}

// CheckBeginning only reads as far as the manifest.
func CheckBeginning(from io.Reader) error {
	_, err := newReader(from)
	return err
}

// Unpack is Check, and also writes LedgerFolder and ChangesFolder into a folder. After an error they are incomplete. It syncs
// nothing, so move them to their places with package durable.
func Unpack(ctx context.Context, r io.Reader, into string) (*Backup, error) {
	root, err := os.OpenRoot(into)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return read(ctx, r, func(name string, size int64, content io.Reader) error {
		if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
			return err
		}
		f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(copyBytes(ctx, f, content, size), f.Close())
	})
}

func damaged(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %v", ErrDamaged, err)
}

// A reader checks the entries of a backup.
type reader struct {
	Backup

	stream   *zeroCounter
	tar      *tar.Reader
	seen     map[string]bool
	memory   int64 // bytes of the files so far
	repacked bool  // it has entries for folders, which Write doesn't make
}

func newReader(from io.Reader) (*reader, error) {
	plain, err := openTar(from)
	if err != nil {
		return nil, err
	}
	r := &reader{stream: &zeroCounter{Reader: plain}, seen: make(map[string]bool)}
	r.tar = tar.NewReader(r.stream)
	return r, r.readManifest()
}

// next returns the next entry that isn't a folder, or io.EOF.
func (r *reader) next() (*tar.Header, error) {
	for range maxEntries {
		r.stream.zeros = 0
		h, err := r.tar.Next()
		// Package tar also accepts a file that stops between two entries. Without gzip, only the closing blocks reveal that.
		if errors.Is(err, io.EOF) && r.stream.zeros < 2*tarBlock {
			return nil, io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		if h.Typeflag != tar.TypeDir {
			h.Name = strings.TrimPrefix(h.Name, "./")
			return h, nil
		}
		r.repacked = true
	}
	return nil, fmt.Errorf("it holds more than %d folders", maxEntries)
}

// read passes each file of the two folders to store.
func read(ctx context.Context, from io.Reader, store func(name string, size int64, content io.Reader) error) (*Backup, error) {
	r, err := newReader(from)
	if err != nil {
		return nil, err
	}

	hasLedger := false
	for {
		h, err := r.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = r.checkHeader(h)
		}
		if err != nil {
			return nil, damaged(ctx, err)
		}

		folder, name, _ := strings.Cut(h.Name, "/")
		if folder == FilesFolder {
			err = damaged(ctx, r.readFile("/"+name, h))
		} else {
			hasLedger = hasLedger || folder == LedgerFolder
			r.FolderBytes += h.Size
			err = store(h.Name, h.Size, r.tar)
		}
		if err != nil {
			return nil, err
		}
	}

	// The checksum comes after the end of the tar file.
	if _, err := io.CopyN(io.Discard, r.stream, 1<<20); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: its end is wrong (%v)", ErrDamaged, err)
	}

	slices.SortFunc(r.Contents, func(a, b File) int { return slices.Index(r.Files, a.Path) - slices.Index(r.Files, b.Path) })
	sameFiles := slices.EqualFunc(r.Files, r.Contents, func(name string, f File) bool { return name == f.Path })
	if !hasLedger || !sameFiles || !slices.Contains(r.Files, r.Config) {
		return nil, fmt.Errorf("%w: it lacks the ledger, or doesn't have the files that it lists", ErrDamaged)
	}
	return &r.Backup, nil
}

func (r *reader) readManifest() error {
	h, err := r.next()
	if err != nil {
		return badBeginning(err)
	}
	if h.Name != ManifestName {
		return fmt.Errorf("%w: it begins with %.80q. If it is a backup that was packed again, unpack it, and run %s",
			ErrNoBackup, h.Name, PackCommand("FOLDER"))
	}
	if err := json.NewDecoder(io.LimitReader(r.tar, maxFilesBytes)).Decode(&r.Manifest); err != nil {
		return fmt.Errorf("%w: %s: %v", ErrDamaged, ManifestName, err)
	}
	if r.Format != format {
		return fmt.Errorf("the file has format %d, and this version of writ reads format %d: install a newer one", r.Format, format)
	}
	return nil
}

// checkHeader only accepts what Write makes: regular files in the three folders, each once.
func (r *reader) checkHeader(h *tar.Header) error {
	folder, _, inFolder := strings.Cut(h.Name, "/")
	known := slices.Contains([]string{FilesFolder, LedgerFolder, ChangesFolder}, folder)
	switch {
	case !fs.ValidPath(h.Name) || !inFolder || !known:
		return fmt.Errorf("%.80q doesn't belong in a backup", h.Name)
	case h.Typeflag != tar.TypeReg:
		return fmt.Errorf("%.80q is not a regular file", h.Name)
	case r.seen[h.Name]:
		return fmt.Errorf("it holds %.80q twice", h.Name)
	case len(r.seen) >= maxEntries:
		return fmt.Errorf("it holds more than %d files", maxEntries)
	}
	r.seen[h.Name] = true
	return nil
}

func (r *reader) readFile(name string, h *tar.Header) error {
	if h.Size > maxFilesBytes-r.memory {
		return fmt.Errorf("%.80q is too large for a file of the configuration", name)
	}
	r.memory += h.Size
	data, err := io.ReadAll(r.tar)
	// Unpacking may have lost the owners, and the service must be able to read its files. Restore takes back those that decide
	// whom writ trusts.
	r.Contents = append(r.Contents, File{
		Path: name, Data: data, ServiceOwns: h.Uname == serviceUser || r.repacked, ServiceGroup: h.Gname == serviceUser,
		Mode: fs.FileMode(h.Mode)&0o044 | 0o600, // never executable, and only its owner may change it
	})
	return err
}
