package highwater_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/golden"
)

func TestSeenReturnsKeptMark(t *testing.T) {
	f := highwater.At(filepath.Join(t.TempDir(), "mark"))
	if m, ok, err := f.Seen(t.Context()); ok || err != nil {
		t.Fatalf("before: got %+v, %t, %v; want none", m, ok, err)
	}
	for _, want := range []leader.Mark{
		{Ledger: "3f9c2ab41d6e4a70"},
		{
			Ledger: "3f9c2ab41d6e4a70", Position: 1 << 63, Event: eventstore.EventID{1, 0xab},
			At: time.Date(2026, 11, 23, 9, 0, 0, 1, time.UTC),
		},
	} {
		if err := f.Keep(t.Context(), want); err != nil {
			t.Fatal(err)
		}
		if got, ok, err := highwater.At(f.Path()).Seen(t.Context()); !ok || err != nil || got != want {
			t.Errorf("got %+v, %t, %v; want %+v", got, ok, err, want)
		}
	}
	if left, err := os.ReadDir(filepath.Dir(f.Path())); err != nil || len(left) != 1 {
		t.Errorf("files: got %v (error %v), want only the mark", left, err)
	}
}

func TestFileFormat(t *testing.T) {
	f := highwater.At(filepath.Join(t.TempDir(), "mark"))
	m := leader.Mark{
		Ledger: "3f9c2ab41d6e4a70", Position: 4711, Event: eventstore.EventID{1, 2, 3}, At: time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC),
	}
	if err := f.Keep(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(f.Path())
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/mark.json", got)
}

func TestSeenRejectsInvalidFiles(t *testing.T) {
	good, err := os.ReadFile("testdata/mark.json")
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]string{
		"empty":             "",
		"truncated":         string(good[:40]),
		"later version":     strings.Replace(string(good), `"version": 1`, `"version": 2`, 1),
		"other JSON":        `{"hello": "world"}`,
		"duplicate field":   strings.Replace(string(good), `"version": 1,`, `"version": 1, "version": 1,`, 1),
		"a short event":     strings.Replace(string(good), "0102", "01", 1),
		"upper-case digits": strings.Replace(string(good), "010203", "01020A", 1),
	}
	for name, content := range tests {
		t.Run(name, func(t *testing.T) {
			f := highwater.At(filepath.Join(t.TempDir(), "mark"))
			if err := os.WriteFile(f.Path(), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if m, ok, err := f.Seen(t.Context()); err == nil || ok || !strings.Contains(err.Error(), f.Path()) {
				t.Errorf("got %+v, %t, %v; want an error that names the file", m, ok, err)
			}
		})
	}
}

func TestKeepFailsInMissingFolder(t *testing.T) {
	f := highwater.At(filepath.Join(t.TempDir(), "missing", "mark"))
	if err := f.Keep(t.Context(), leader.Mark{Ledger: "3f9c2ab41d6e4a70"}); err == nil {
		t.Error("got no error")
	}
}

// Operators may disable the mark by naming a device.
func TestKeepDoesNotReplaceDevices(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mark")
	if err := os.Symlink("/dev/zero", path); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Skip("this system has no /dev/zero")
	}
	if err := highwater.At(path).Keep(t.Context(), leader.Mark{Ledger: "3f9c2ab41d6e4a70"}); err == nil {
		t.Error("the device was replaced")
	}
}

func TestSeenRejectsLargeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	if _, _, err := highwater.At(path).Seen(t.Context()); err == nil || !strings.Contains(err.Error(), "more than") {
		t.Errorf("got %v, want an error about the size", err)
	}
}
