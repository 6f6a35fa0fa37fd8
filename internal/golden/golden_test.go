//go:build slow || long

package golden_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/golden"
)

// A failing test records its errors instead of failing.
type failing struct {
	testing.TB
	said string
}

func (f *failing) Helper()                           {}
func (f *failing) Errorf(format string, args ...any) { f.said += fmt.Sprintf(format, args...) }

func TestCompare(t *testing.T) {
	file := filepath.Join(t.TempDir(), "testdata", "list.txt")
	rewrite(t, "true")
	golden.Compare(t, file, "one\ntwo\nthree\n")
	rewrite(t, "false")

	same := &failing{TB: t}
	golden.Compare(same, file, []byte("one\ntwo\nthree\n"))
	if same.said != "" {
		t.Errorf("equal to the file: got %q, want no failure", same.said)
	}
	other := &failing{TB: t}
	golden.Compare(other, file, "one\n2\nthree\n")
	if !strings.Contains(other.said, "\n one\n-two\n+2\n three\n") || !strings.Contains(other.said, "-update") {
		t.Errorf("different from the file: got %q, want a diff and what to do", other.said)
	}
	if kept, err := os.ReadFile(file); err != nil || string(kept) != "one\ntwo\nthree\n" {
		t.Errorf("file: got %q (error %v), want it as it was", kept, err)
	}
}

// rewrite sets the flag -update.
func rewrite(t *testing.T, to string) {
	t.Helper()
	before := flag.Lookup("update").Value.String()
	t.Cleanup(func() { _ = flag.Set("update", before) })
	if err := flag.Set("update", to); err != nil {
		t.Fatal(err)
	}
}
