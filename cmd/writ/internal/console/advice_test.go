//go:build slow || long

package console_test

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestPermissionAdviceIgnoresTheWording(t *testing.T) {
	for _, text := range []string{"open /etc/writ/key", "open /home/sudoku/key"} {
		err := fmt.Errorf("%s: %w", text, fs.ErrPermission)
		for err, wantLines := range map[error]int{err: 2, fmt.Errorf("start: %w", console.Advised(err)): 1} {
			var out strings.Builder
			(&console.Console{Err: &out}).PrintError(err)
			if strings.Count(out.String(), "\n") != wantLines {
				t.Errorf("got %q, want %d lines", out.String(), wantLines)
			}
		}
	}
}
