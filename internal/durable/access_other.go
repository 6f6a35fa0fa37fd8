//go:build !unix

package durable

import (
	"io/fs"
	"os"
)

// SetOwner does nothing where the service doesn't run.
func SetOwner(*os.File, fs.FileInfo) error { return nil }

// GiveToOwnerOf does nothing where the service doesn't run.
func GiveToOwnerOf(string, ...string) error { return nil }
