package browser

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// What the page says is made by functions that need no browser. Their tests stand in testdata
// and are run by Node.js.
func TestWhatThePageSays(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node, err := exec.LookPath("node")
	if err != nil && os.Getenv("WRIT_CI") == "" {
		t.Skipf("no Node.js: %v", err)
	}
	if err != nil {
		t.Fatalf("no Node.js: %v", err)
	}
	known, err := json.Marshal(map[string][]string{
		"classes": class.Names(),
		"events": {
			op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded, op.TypeFailed, op.TypeVoided, op.TypeFenced, op.TypeFenceReleased,
		},
	})
	must(err)
	// Node.js takes these files for modules if the folder above says so.
	dir := t.TempDir()
	must(os.CopyFS(filepath.Join(dir, "static"), os.DirFS("../../../../adapters/webpage/static")))
	must(os.CopyFS(filepath.Join(dir, "tests"), os.DirFS("testdata")))
	must(os.WriteFile(filepath.Join(dir, "package.json"), []byte(`{"type": "module"}`), 0o600))
	must(os.WriteFile(filepath.Join(dir, "known.json"), known, 0o600))
	tests, err := filepath.Glob(filepath.Join(dir, "tests", "*.test.js"))
	must(err)
	run := exec.CommandContext(t.Context(), node, append([]string{"--test"}, tests...)...)
	run.Dir = dir
	run.Env = append(os.Environ(), "TZ=Europe/Vienna")
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
