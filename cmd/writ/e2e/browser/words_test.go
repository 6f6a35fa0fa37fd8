//go:build slow || long

package browser

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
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
	node := slowtest.Program(t, "node")
	known, err := json.Marshal(map[string]any{
		"classes": class.Names(),
		"machine": stateMachine(),
		"written": writtenPhrases(),
		"events": []string{
			op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded,
			op.TypeFailed, op.TypeVoided, op.TypeFenced, op.TypeFenceReleased,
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
	if err != nil || len(tests) == 0 { // Node.js succeeds without tests
		t.Fatalf("testdata has no tests: %v", err)
	}
	run := exec.CommandContext(t.Context(), node, append([]string{"--test"}, tests...)...)
	run.Dir = dir
	run.Env = append(os.Environ(), "TZ=Europe/Vienna")
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// stateMachine returns the states and transitions that the page's machine.js must draw.
func stateMachine() map[string]any {
	var transitions []map[string]string
	for _, from := range op.States() {
		for _, on := range op.Triggers() {
			if to, err := op.Transition(from, on); err == nil {
				transitions = append(transitions, map[string]string{"from": from.String(), "on": string(on), "to": to.String()})
			}
		}
	}
	return map[string]any{"states": op.States(), "transitions": transitions}
}

// writtenPhrases returns the texts of the service that the page's phrases.js reads.
func writtenPhrases() map[string]any {
	why := host.Unmet(
		op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}},
		signedop.Document{Expect: signedop.Expect{Name: "web-1", SMBIOSUUID: "a"}},
		op.Observed{
			Found: true, Node: "pve1", NodeOnline: true, Quorate: true, Type: op.QEMU, VMID: 105,
			Name: "db-1", SMBIOSUUID: "b", Status: "running", Users: []string{"qemu/106 scsi1"},
		})
	return map[string]any{
		"obstacles": why, "message": why.String(), "ownerUnknown": []string{op.NoteOwnerUnknown, op.NoteOwnerUnchecked},
		"restored": op.NoteRestored, "without": op.NoteWithout, "service": bin.ByBin,
	}
}
