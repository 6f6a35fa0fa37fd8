package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestObstaclesAreNotComparedWithEmptyStrings(t *testing.T) {
	t.Chdir(docs)
	compared := regexp.MustCompile(`(\b(why\w*|obstacle|problem|blocked|lacks|refusal|failure)| fault|\b[wW]hy\w*\([^;\n]*\)(; \w+)?) [=!]= ""`)
	// The simulator's refusals are the texts of the host's replies.
	exempt := regexp.MustCompile(`_test\.go$|^adapters/pvesim/`)
	for _, layer := range []string{"adapters", "cmd", "domain", "projections"} {
		err := fs.WalkDir(os.DirFS(".."), layer, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || exempt.MatchString(path) {
				return err
			}
			if found := compared.FindString(linesWith(readText(t, filepath.Join("..", path)), `= ""`)); found != "" {
				t.Errorf("%s has %s: return an error or an op.Obstacle", path, found)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
