//go:build slow || long

package service_test

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/service"
)

func TestReadOnlyDiskIsExplained(t *testing.T) {
	readOnly := &fs.PathError{Op: "mkdir", Path: "/srv/other-disk/backups", Err: syscall.EROFS}
	for name, c := range map[string]struct {
		err       error
		explained bool
	}{
		"read-only disk":            {readOnly, true},
		"within another error":      {fmt.Errorf("make the backup: %w", readOnly), true},
		"together with another one": {errors.Join(errors.New("close"), readOnly), true},
		"full disk":                 {syscall.ENOSPC, false},
	} {
		got := service.ExplainReadOnly(c.err)
		if !errors.Is(got, c.err) || strings.Contains(got.Error(), "docs/installing.md") != c.explained {
			t.Errorf("%s: got %v", name, got)
		}
	}
	if err := service.ExplainReadOnly(nil); err != nil {
		t.Errorf("no error: got %v", err)
	}
}
