//go:build slow || long

package packaging_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// Release files can be reproduced at another time, in another folder, and with another umask, time zone and
// language.
func TestReleaseIsReproducible(t *testing.T) {
	slowtest.OnlyInLongRun(t) // compiles for every system, twice
	here, there := t.TempDir(), t.TempDir()
	one, other := clone(t, "one"), clone(t, "the other place")
	build(t, one, here, "022")
	build(t, other, there, "077", "TZ=Pacific/Kiritimati", "LC_ALL=C.UTF-8")

	files := make(map[string][]byte)
	for _, dir := range []string{here, there} {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if len(entries) != 11 {
			t.Errorf("%d files, want 11: %v", len(entries), entries)
		}
		for _, e := range entries {
			data, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				t.Fatal(err)
			}
			if before, ok := files[e.Name()]; dir == there && (!ok || !bytes.Equal(before, data)) {
				t.Errorf("%s is not the same when it is built elsewhere", e.Name())
			}
			files[e.Name()] = data
		}
	}
	for name, data := range files {
		sum := sha256.Sum256(data)
		if name != "SHA256SUMS" && !bytes.Contains(files["SHA256SUMS"], []byte(hex.EncodeToString(sum[:])+"  "+name+"\n")) {
			t.Errorf("SHA256SUMS lacks %s", name)
		}
		if strings.HasSuffix(name, ".tar.gz") || strings.HasSuffix(name, ".zip") {
			archived(t, name, data)
		}
	}
}

// clone clones the current commit, with the installed tools and without tags.
func clone(t *testing.T, name string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	_, err := os.Stat("../.git")
	slowtest.Need(t, "a git clone of the source", err == nil)
	sh(t, slowtest.Program(t, "git"), "clone", "-q", "--no-tags", repository(t), dir)
	if tools := filepath.Join(repository(t), ".ci", "tools", "nfpm"); exec.Command(tools, "--version").Run() == nil {
		sh(t, "install", "-D", tools, filepath.Join(dir, ".ci", "tools", "nfpm"))
	}
	return dir
}

func build(t *testing.T, source, into, umask string, environ ...string) {
	t.Helper()
	cmd := exec.Command("bash", "-c", "umask "+umask+` && exec .ci/package --all "$0"`, into)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), environ...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// archived checks an archive: it has one folder, with a program for the system in its name.
func archived(t *testing.T, name string, data []byte) {
	t.Helper()
	folder := strings.TrimSuffix(strings.TrimSuffix(name, ".zip"), ".tar.gz")
	found := make(map[string]bool)
	look := func(path string, mode fs.FileMode, content io.Reader) {
		base, ok := strings.CutPrefix(path, folder+"/")
		if !ok {
			t.Errorf("%s holds %s outside of its folder", name, path)
		}
		found[base] = true
		if !strings.HasPrefix(base, "writ") {
			return
		}
		program, err := io.ReadAll(content)
		if err != nil {
			t.Fatal(err)
		}
		info, err := buildinfo.Read(bytes.NewReader(program))
		if err != nil {
			t.Fatalf("%s: %s: %v", name, path, err)
		}
		built := make(map[string]string)
		for _, s := range info.Settings {
			built[s.Key] = s.Value
		}
		if system := built["GOOS"] + "-" + built["GOARCH"]; !strings.HasSuffix(folder, "-"+system) || mode.Perm() != 0o755 {
			t.Errorf("%s holds a program for %s with mode %v", name, system, mode)
		}
	}
	if strings.HasSuffix(name, ".zip") {
		r, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range r.File {
			content, err := f.Open()
			if err != nil {
				t.Fatal(err)
			}
			look(f.Name, f.Mode(), content)
		}
	} else {
		plain, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		for r := tar.NewReader(plain); ; {
			h, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			if h.Typeflag != tar.TypeXGlobalHeader {
				look(h.Name, h.FileInfo().Mode(), r)
			}
		}
	}
	program := "writ"
	if strings.Contains(name, "windows") {
		program = "writ.exe"
	}
	for _, want := range []string{program, "README.md", "docs/incidents.md", "LICENSE", "NOTICES.txt"} {
		if !found[want] {
			t.Errorf("%s lacks %s", name, want)
		}
	}
}
