//go:build !unix

package files

// TryLock does nothing where the service doesn't run.
func TryLock(string) (release func(), err error) { return func() {}, nil }
