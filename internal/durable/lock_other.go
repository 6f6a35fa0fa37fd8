//go:build !unix

package durable

// LockFolder does nothing where the service doesn't run.
func LockFolder(string) (unlock func(), err error) { return func() {}, nil }
