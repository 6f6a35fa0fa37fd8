//go:build !unix

package files

import (
	"io/fs"
	"os"
)

func belongTo(*os.File, fs.FileInfo) error { return nil }

func readableBy(fs.FileInfo, fs.FileInfo) bool { return true }

func giveTo(string, fs.FileInfo) error { return nil }

// GiveToOwnerOf does nothing where the service doesn't run.
func GiveToOwnerOf(string, ...string) error { return nil }

// CheckOnlyRootWrites does nothing where the service doesn't run.
func CheckOnlyRootWrites(...string) error { return nil }

// Owner returns 0 where the service doesn't run.
func Owner(string) uint32 { return 0 }
