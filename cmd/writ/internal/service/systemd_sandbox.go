package service

import (
	"errors"
	"fmt"
	"syscall"
)

// ExplainReadOnly adds the remedy to the error of a write that the unit's sandbox prevents.
func ExplainReadOnly(err error) error {
	if !errors.Is(err, syscall.EROFS) {
		return err
	}
	return fmt.Errorf("%w; the systemd unit allows writing below /var/lib/writ only: see Another disk in docs/installing.md", err)
}
