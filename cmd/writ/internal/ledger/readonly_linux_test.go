package ledger_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

func TestReadOnlyLedgerAsksForACopy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "year-end")
	if err := ledger.CreateEmbedded(dir, dir+"-highwater", "3f9c2ab41d6e4a70"); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "LOCK"), 0o400); err != nil {
		t.Fatal(err)
	}

	refused := make(chan error)
	go func() {
		// Root may write to any file, so this thread acts as another user. It ends with its goroutine.
		runtime.LockOSThread()
		_ = syscall.Setfsuid(65534)
		_, err := ledger.OpenWhole(dir)
		refused <- err
	}()

	if err := <-refused; err == nil || !strings.Contains(err.Error(), "writable copy") {
		t.Errorf("got %v, want the advice to use a copy", err)
	}
}
