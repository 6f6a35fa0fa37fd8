//go:build slow || long

package commands

import (
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestHangupInterruptsARehearsal(t *testing.T) {
	t.Parallel()

	// Under nohup, the command would inherit an ignored SIGHUP. A signal that this process handles is reset instead.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	path := filepath.Join(t.TempDir(), "writ.yaml")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	cmd := writCommand(t, "rehearse", "--config", path)
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	pipe, err := os.OpenFile(path, os.O_WRONLY, 0) // returns once the command is reading
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}

	if err := cmd.Wait(); !strings.Contains(said.String(), "interrupted") {
		t.Errorf("got %v and %q, want an orderly end", err, &said)
	}
}

func TestSetupAndRehearsalsSurviveAClosedPipe(t *testing.T) {
	t.Parallel()
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	reader.Close()

	for name, survives := range map[string]bool{"setup": true, "rehearse": true, "status": false} {
		cmd := writCommand(t, name, "--help")
		cmd.Stdout = pipe
		cmd.Stderr = pipe

		err := cmd.Run()
		if cmd.ProcessState.Exited() != survives {
			t.Errorf("writ %s: got %v, want an orderly end: %t", name, err, survives)
		}
	}
}

func TestSetupRemovesRootsTokenAfterAClosedPipe(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()

	reader, pipe, err := os.Pipe()
	must(t, err)
	defer pipe.Close()
	reader.Close()

	cmd := writCommand(t, setupArgs(setupFolder(t), ready, "--no-guest", "--json")...)
	cmd.Stdout, cmd.Stderr = pipe, pipe // setup prints its progress while the token exists
	if err := cmd.Run(); err != nil {
		t.Errorf("got %v, want exit code 0", err)
	}

	var tokens []struct{ TokenID string }
	must(t, rootOf(t, ready).Do(t.Context(), http.MethodGet, "/access/users/root@pam/token", nil, &tokens))
	if len(tokens) > 0 {
		t.Errorf("root still has the tokens %v", tokens)
	}
}
