//go:build !unix

package files

// LockFolder does nothing where the service doesn't run.
func LockFolder(string) (unlock func(), err error) { return func() {}, nil }

// TryLock does nothing where the service doesn't run.
func TryLock(string) (release func(), err error) { return func() {}, nil }
