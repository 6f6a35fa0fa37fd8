// Package golden compares what a test got with a file that people have read and
// approved. A difference is shown as a diff. To accept it, run the test with -update
// and read the diff that version control shows.
//
// Only tests import it: it registers the flag -update.
package golden

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// Updating reports whether golden files are being rewritten, for tests whose files another
// package compares.
func Updating() bool { return *update }

// Compare fails the test if got differs from the file, byte for byte. With -update it
// writes the file instead.
func Compare[T string | []byte](t testing.TB, file string, got T) {
	t.Helper()
	if *update {
		if err := write(file, []byte(got)); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v (-update writes it)", err)
	}
	if d := diff.Diff(file, want, "got", []byte(got)); d != nil {
		t.Errorf("%s differs. If this change is meant, run the test with -update:\n%s", file, d)
	}
}

func write(file string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}

// CompareSection compares a part of a file: the text between the lines "<!-- begin NAME -->" and "<!-- end NAME -->".
func CompareSection(t testing.TB, file, name, got string) {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->\n"
	before, rest, begins := strings.Cut(string(page), begin)
	_, after, ends := strings.Cut(rest, end)
	if !begins || !ends {
		t.Fatalf("%s has no lines %q and %q", file, begin, end)
	}
	Compare(t, file, before+begin+got+end+after)
}
