package admin

import (
	"errors"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/durable"
)

// A secretFile is the file of --out, for a new token or link. Without a path it does nothing.
type secretFile struct {
	path  string
	saved bool
}

// save runs before the service accepts the secret, because a secret that can't be saved must not work.
func (f *secretFile) save(secret string) error {
	if f.path == "" {
		return nil
	}
	err := files.WriteNew(f.path, []byte(secret+"\n"), 0o600)
	f.saved = err == nil
	return err
}

// discard removes the file after an error that has kept its secret from working. It returns that error.
func (f *secretFile) discard(cause error) error {
	if !f.saved || errors.Is(cause, durable.ErrUnsynced) {
		return cause
	}
	return errors.Join(cause, durable.Remove(f.path))
}
