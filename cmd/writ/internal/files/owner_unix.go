//go:build unix

package files

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// readableBy reports whether the owner of one file may read another.
func readableBy(reader, file fs.FileInfo) bool {
	r, ok := reader.Sys().(*syscall.Stat_t)
	f, known := file.Sys().(*syscall.Stat_t)
	if !ok || !known {
		return true
	}
	switch mode := file.Mode(); {
	case r.Uid == 0:
		return true
	case r.Uid == f.Uid:
		return mode&0o400 != 0
	case r.Gid == f.Gid:
		return mode&0o040 != 0
	default:
		return mode&0o004 != 0
	}
}

// CheckOnlyRootWrites returns an error if root runs this program, and another user can change a file or a folder above it.
func CheckOnlyRootWrites(paths ...string) error {
	if os.Geteuid() != 0 {
		return nil
	}

	for _, named := range paths {
		path, err := filepath.Abs(named)
		if err != nil {
			return err
		}
		for below := ""; path != below; below, path = path, filepath.Dir(path) {
			info, err := os.Stat(path)
			if err != nil {
				return Error("look at", path, err)
			}
			s, ok := info.Sys().(*syscall.Stat_t)
			if !ok {
				continue
			}

			mode := info.Mode()
			worldWritable := mode&0o002 != 0
			groupWritable := mode&0o020 != 0 && s.Gid != 0
			sticky := mode.IsDir() && mode&fs.ModeSticky != 0 // users can only replace their own entries
			othersCanWrite := (worldWritable || groupWritable) && !sticky
			if s.Uid != 0 || othersCanWrite {
				return fmt.Errorf("another user than root can change %s", path)
			}
		}
	}
	return nil
}

// Owner returns the id of the user who owns a file. It returns 0, as for root, if the file is missing.
func Owner(path string) uint32 {
	var s syscall.Stat_t
	if syscall.Stat(path, &s) != nil {
		return 0
	}
	return s.Uid
}
