package archive

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// Write writes a backup of some files and two folders. The folder of the changes may be missing, and may be in use.
func Write(ctx context.Context, w io.Writer, m Manifest, files []File, ledger, changes string) error {
	m.Format, m.Files = format, nil
	for _, f := range files {
		m.Files = append(m.Files, f.Path)
	}
	manifest, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}

	zipped, err := gzip.NewWriterLevel(w, gzip.BestSpeed) // the ledger is compressed already
	if err != nil {
		return err
	}
	out := writer{tar.NewWriter(zipped), m}
	if err := out.addFile(ManifestName, File{Data: manifest, Mode: 0o600}); err != nil {
		return err
	}

	for _, f := range files {
		if err := out.addFile(FilesFolder+filepath.ToSlash(f.Path), f); err != nil {
			return err
		}
	}

	if err := out.addFolder(ctx, LedgerFolder, ledger); err != nil {
		return err
	}
	if err := out.addFolder(ctx, ChangesFolder, changes); err != nil {
		return err
	}
	return errors.Join(out.tar.Close(), zipped.Close())
}

type writer struct {
	tar      *tar.Writer
	manifest Manifest
}

func (w writer) begin(name string, size int64, f File) error {
	h := &tar.Header{
		Typeflag: tar.TypeReg, Name: name, Size: size, Mode: int64(f.Mode.Perm()), ModTime: w.manifest.MadeAt,
		Uname: "root", Gname: "root",
	}
	if f.ServiceOwns {
		h.Uname = serviceUser
	}
	if f.ServiceGroup {
		h.Gname = serviceUser
	}
	return w.tar.WriteHeader(h)
}

func (w writer) addFile(name string, f File) error {
	if err := w.begin(name, int64(len(f.Data)), f); err != nil {
		return err
	}
	_, err := w.tar.Write(f.Data)
	return err
}

// addFolder adds the regular files of a folder. It follows no link that leaves the folder, because the service can
// write there and the backup reads as root.
func (w writer) addFolder(ctx context.Context, as, folder string) error {
	mayBeGone := func(err error) bool { return as == ChangesFolder && errors.Is(err, fs.ErrNotExist) }
	root, err := os.OpenRoot(folder)
	if mayBeGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close()

	opened, err := root.Stat(".")
	if err == nil {
		err = checkLink(folder, opened)
	}
	if err != nil {
		return err
	}

	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = w.copyFile(ctx, path.Join(as, name), root, name)
		}
		if err != nil && !mayBeGone(err) { // the service deletes old changes
			return fmt.Errorf("copy %s: %w", filepath.Join(folder, name), err)
		}
		return nil
	})
}

// checkLink rejects what was opened through a user's link to another user's file. The service could otherwise have root pack
// any file, and would own the copy after a restore. The check follows the opening, so exchanging the link doesn't defeat it.
func checkLink(name string, opened fs.FileInfo) error {
	entry, err := os.Lstat(filepath.Clean(name))
	if err != nil || os.SameFile(entry, opened) {
		return err
	}
	if entry.Mode()&fs.ModeSymlink == 0 {
		return fmt.Errorf("%s was replaced while it was being read: try again", name)
	}
	linker, _ := ownerOf(entry)
	if owner, _ := ownerOf(opened); linker != 0 && linker != owner {
		return fmt.Errorf("%s is a link of user %d to a file of user %d. If you made it, give it to root with chown -h",
			name, linker, owner)
	}
	return nil
}

func (w writer) copyFile(ctx context.Context, as string, root *os.Root, name string) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := w.begin(as, info.Size(), File{Mode: 0o600, ServiceOwns: true, ServiceGroup: true}); err != nil {
		return err
	}
	return copyBytes(ctx, w.tar, f, info.Size()) // a file of changes may still grow
}

// copyBytes is io.CopyN that can be canceled.
func copyBytes(ctx context.Context, to io.Writer, from io.Reader, size int64) error {
	const step = 16 << 20
	for ; size > 0 && ctx.Err() == nil; size -= step {
		if _, err := io.CopyN(to, from, min(size, step)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// ReadFile reads a file for a backup. service is a file or folder that belongs to the service.
func ReadFile(name string, service fs.FileInfo) (File, error) {
	info, err := os.Stat(name)
	if err != nil {
		return File{}, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFilesBytes {
		return File{}, fmt.Errorf("read %s: it is not a regular file of at most %d bytes", name, maxFilesBytes)
	}

	opened, err := os.Open(name) //nolint:gosec // the configuration names the file
	if err != nil {
		return File{}, err
	}
	defer opened.Close()
	if info, err = opened.Stat(); err == nil {
		err = checkLink(name, info)
	}
	if err != nil {
		return File{}, err
	}

	f := File{Path: name, Mode: info.Mode().Perm()}
	user, group := ownerOf(info)
	servicesUser, servicesGroup := ownerOf(service)
	f.ServiceOwns, f.ServiceGroup = user == servicesUser, group == servicesGroup
	f.Data, err = io.ReadAll(opened)
	return f, err
}

// Owner returns the user and group that a restored file gets. service is a file or folder that belongs to the service.
func (f File) Owner(service fs.FileInfo) (user, group int) {
	user, group = ownerOf(service)
	if !f.ServiceOwns {
		user = 0
	}
	if !f.ServiceGroup {
		group = 0
	}
	return user, group
}

// ownerOf returns the numbers of a file's user and group, or those of root on systems without any.
func ownerOf(info fs.FileInfo) (user, group int) {
	h, err := tar.FileInfoHeader(info, "")
	if err != nil {
		return 0, 0
	}
	return h.Uid, h.Gid
}
