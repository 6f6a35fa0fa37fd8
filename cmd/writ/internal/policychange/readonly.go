package policychange

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// CheckWritable reports early whether the policy can be changed, and says what to do if its folder is read-only.
func CheckWritable(path string) error {
	return explainReadOnly(files.CheckWritable(filepath.Dir(path)), path)
}

func explainReadOnly(err error, policy string) error {
	if !errors.Is(err, syscall.EROFS) {
		return err
	}
	return fmt.Errorf(`%w
So writ can't change %s. Edit that file where you keep it, which is site/policy.yaml with Docker Compose.
To add a person, create their link with writ token create NAME --web.
They make a passkey on the page, which then shows the line for the policy.
Afterwards, send the service SIGHUP: docker compose kill -s HUP SERVICE`, err, policy)
}
