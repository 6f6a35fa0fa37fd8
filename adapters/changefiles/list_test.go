package changefiles_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/domain/change"
)

func TestListFailsInsteadOfReturningAPartialPage(t *testing.T) {
	r := open(t)
	r.begin(t, 100)
	r.Close()
	folder := changefiles.At(r.dir)
	wantError := func(what string, f changefiles.Folder, q change.Query) {
		t.Helper()
		if page, err := f.List(t.Context(), q); err == nil || len(page.Changes) > 0 {
			t.Errorf("%s: got %+v, %v, want only an error", what, page, err)
		}
	}

	wantError("no limit", folder, change.Query{})

	file := changefiles.At(filepath.Join(r.dir, "2026-12-23.jsonl"))
	wantError("unreadable folder", file, change.Query{Limit: 10})
	wantError("unreadable folder, with a time", file, change.Query{Limit: 10, From: noon})

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := folder.List(ctx, change.Query{Limit: 10}); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: got %v", err)
	}

	if err := os.Mkdir(filepath.Join(r.dir, "2026-12-24.jsonl"), 0o700); err != nil {
		t.Fatal(err)
	}
	wantError("unreadable result", folder, change.Query{Limit: 10, After: r.End()})

	loop := filepath.Join(r.dir, "2026-12-25.jsonl")
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	wantError("file of unknown size", folder, change.Query{Limit: 10})
}

func TestListReadsPastLongDamage(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	r.Close()
	intact := r.text(t)

	long := strings.Repeat("x", 3<<20)
	for name, damage := range map[string]string{
		"no newline": long, "one line": long + "\n", "two lines": long + "\nx\n",
	} {
		if err := os.WriteFile(filepath.Join(r.dir, "2026-12-23.jsonl"), []byte(intact+damage), 0o600); err != nil {
			t.Fatal(err)
		}

		page, err := changefiles.At(r.dir).List(t.Context(), change.Query{Limit: 10})
		if err != nil || len(page.Changes) != 1 || page.Changes[0].Status != 200 {
			t.Errorf("%s: got %+v, %v, want the call with its result", name, page, err)
		}
	}
}

func TestListFindsACallOnTheBorderOfTwoBlocksOnce(t *testing.T) {
	const blockSize = 1 << 20
	r := open(t)
	r.begin(t, 100)
	r.Close()
	text := r.text(t)
	call := strings.Index(text, `{"kind":"call"`)

	for _, border := range []int{call - 1, call, call + 1, len(text) - 1, len(text)} {
		padding := strings.Repeat("x", border+blockSize-len(text)-1) + "\n"
		if err := os.WriteFile(filepath.Join(r.dir, "2026-12-23.jsonl"), []byte(text+padding), 0o600); err != nil {
			t.Fatal(err)
		}

		page, err := changefiles.At(r.dir).List(t.Context(), change.Query{Limit: 10})
		if err != nil || len(page.Changes) != 1 {
			t.Errorf("border at %d: got %+v, %v, want one call", border, page, err)
		}
	}
}
