//go:build slow || long

package packaging_test

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// An installation starts nothing, and an upgrade only restarts a running service.
func TestInstallationDoesNotStartService(t *testing.T) {
	calls, _ := runScript(t, "installed", "configure", "")
	if want := "systemd-sysusers writ.conf\nsystemctl daemon-reload\nsystemctl try-restart writ.service\n"; calls != want {
		t.Errorf("calls of the service manager: got\n%swant\n%s", calls, want)
	}
}

func TestFailedRestartWarnsButDoesNotFailTheUpgrade(t *testing.T) {
	t.Setenv("FAILING_CALL", "try-restart")
	if _, said := runScript(t, "installed", "configure", "0.1.0"); !strings.Contains(said, "failed to restart") {
		t.Errorf("got %q, want a warning", said)
	}

	t.Setenv("FAILING_CALL", "")
	if _, said := runScript(t, "installed", "configure", "0.1.0"); strings.Contains(said, "failed to restart") {
		t.Errorf("after a good restart: got %q", said)
	}
}

func TestRemovalNamesCommandForHost(t *testing.T) {
	if _, said := runScript(t, "removing", "remove"); !strings.Contains(said, "sudo writ setup --undo") {
		t.Errorf("got %s", said)
	}
	if _, said := runScript(t, "removing", "upgrade"); said != "" {
		t.Errorf("on an upgrade: got %s", said)
	}
}

func TestRemovalNamesGuestsThatStayProtected(t *testing.T) {
	_, said := runScript(t, "removing", "remove")
	if !strings.Contains(said, "stay off and protected:\nGUEST  STATE\nqemu 100 (web-1)  waiting\n") || strings.Contains(said, "STORAGE") {
		t.Errorf("got %s", said)
	}
}

// runScript runs a package script with a fake service manager, and returns that one's calls and the output.
// The manager fails the command that $FAILING_CALL names.
func runScript(t *testing.T, name string, args ...string) (calls, output string) {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	record, script := filepath.Join(dir, "calls"), filepath.Join(dir, name)
	// The scripts don't quote their fixed paths, and dir may have a space. So they run in it.
	here := strings.NewReplacer("/run/systemd/system", ".", "/var/lib/writ", ".", "/etc/writ/credentials", ".").Replace(string(text))
	files := map[string]string{script: here, record: "", filepath.Join(dir, "ls"): "#!/bin/sh\necho proxmox-password\n"}
	files[filepath.Join(dir, "timeout")] = "#!/bin/sh\nprintf 'GUEST  STATE\\nqemu 100 (web-1)  waiting\\n\\nSTORAGE\\n'\n"
	sed, err := exec.LookPath("sed")
	if err != nil {
		t.Fatal(err)
	}
	files[filepath.Join(dir, "sed")] = "#!/bin/sh\nexec " + sed + ` "$@"` + "\n"
	for _, tool := range []string{"systemctl", "systemd-sysusers"} {
		files[filepath.Join(dir, tool)] = "#!/bin/sh\necho " + tool + ` "$@" >>calls` + "\n" + `[ "$1" != "$FAILING_CALL" ]` + "\n"
	}
	for path, content := range files {
		if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("/bin/sh", append([]string{script}, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir, "FAILING_CALL=" + os.Getenv("FAILING_CALL")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	got, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}
	return string(got), string(out)
}

// People fill these files in. If a release brought others, its upgrade would ask about them.
func TestShippedFilesStayTheSame(t *testing.T) {
	for path, want := range map[string]string{
		"../cmd/writ/internal/config/shipped.yaml":        "ee9f0184fccd67f51d19212f10650723deb47c5b6f30d268c58992e5ba2f84fe",
		"../cmd/writ/internal/config/shipped_policy.yaml": "2538e060b9518f9bae63b26264a0e54ebdd569d9fc4a4e2852fc943721dc8e62",
	} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != want {
			t.Errorf("%s is not as it was released, or will be in 0.1.0: put it back", path)
		}
	}
}
