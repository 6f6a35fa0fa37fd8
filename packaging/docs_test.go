//go:build slow || long

package packaging_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var linkForm = regexp.MustCompile(`(?:\]\(|src=")([\w./-]+)[#)"]`)

func TestInstalledPagesHaveNoBrokenLinks(t *testing.T) {
	text, err := os.ReadFile("nfpm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var made struct {
		Contents []struct{ Src, Dst string }
	}
	if err := yaml.Load(text, &made); err != nil {
		t.Fatal(err)
	}
	from := make(map[string]string) // what is installed, and its file here
	for _, c := range made.Contents {
		source, ours := strings.CutPrefix(c.Src, "source/")
		if !ours {
			continue
		}
		found, err := filepath.Glob(filepath.Join("..", source))
		if err != nil || len(found) == 0 {
			t.Errorf("%s: there is no such file (error %v)", c.Src, err)
		}
		for _, one := range found {
			err := filepath.WalkDir(one, func(file string, _ fs.DirEntry, err error) error {
				to := path.Join(c.Dst, strings.TrimPrefix(file, one))
				if strings.Contains(source, "*") {
					to = path.Join(c.Dst, path.Base(file))
				}
				from[to] = file
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
	links := 0
	for to, file := range from {
		if path.Ext(to) != ".md" {
			continue
		}
		page, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range linkForm.FindAllSubmatch(page, -1) {
			if target := string(m[1]); !strings.HasPrefix(target, "http") {
				links++
				if from[path.Join(path.Dir(to), target)] == "" {
					t.Errorf("%s links to %s, which is not installed", to, target)
				}
			}
		}
	}
	if links < 50 {
		t.Errorf("%d links, want those of all pages", links)
	}
}
