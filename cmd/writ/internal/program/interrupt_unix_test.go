//go:build unix && (slow || long)

package program

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// An endless reader says when it is first read.
type endless struct{ begun chan struct{} }

func (e *endless) Read(p []byte) (int, error) {
	if e.begun != nil {
		close(e.begun)
		e.begun = nil
	}
	clear(p)
	return len(p), nil
}

func TestInterruptEndsReads(t *testing.T) {
	defer func(d time.Duration) { unwindTime = d }(unwindTime)
	unwindTime = time.Millisecond
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, args := range map[string][]string{
		"a writ":           {"inspect", pipe},
		"a policy":         {"policy", "check", pipe},
		"a configuration":  {"token", "ls", "--config", pipe},
		"an export":        {"audit", "verify", "--export", pipe},
		"an endless input": {"audit", "verify", "--export", "-"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			in, begun, code := &endless{make(chan struct{})}, make(chan struct{}), make(chan int, 1)
			if args[len(args)-1] == "-" {
				begun = in.begun
			} else {
				go func() {
					w, _ := os.OpenFile(pipe, os.O_WRONLY, 0) // waits for the reader
					t.Cleanup(func() { w.Close() })
					close(begun)
				}()
			}
			go func() { code <- Build{}.Run(ctx, args, in, io.Discard, io.Discard) }()
			<-begun
			interrupt()
			if got := <-code; got != console.ExitFailed {
				t.Errorf("exit code %d, want %d", got, console.ExitFailed)
			}
		})
	}
}
