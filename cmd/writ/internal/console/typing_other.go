//go:build !linux

package console

// hideTyping does nothing: term.ReadPassword turns off the echo a moment later.
func hideTyping(int) error { return nil }
