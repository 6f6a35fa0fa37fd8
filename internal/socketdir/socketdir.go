// Package socketdir makes temporary folders for tests that use Unix sockets, whose paths may only have about 100 bytes.
package socketdir

import "os"

// longestParent leaves room for two temporary folders, a machine's name and the socket's.
const longestParent = 32

// Make makes a folder with a short path, which the caller must remove. If $TMPDIR is too long, as on a Mac, it uses /tmp.
func Make() (string, error) {
	if len(os.TempDir()) > longestParent {
		if dir, err := os.MkdirTemp("/tmp", "writ"); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", "writ")
}
