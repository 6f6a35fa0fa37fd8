//go:build !unix

package files

import "io/fs"

func readableBy(fs.FileInfo, fs.FileInfo) bool { return true }

// CheckOnlyRootWrites does nothing where the service doesn't run.
func CheckOnlyRootWrites(...string) error { return nil }

// Owner returns 0 where the service doesn't run.
func Owner(string) uint32 { return 0 }
