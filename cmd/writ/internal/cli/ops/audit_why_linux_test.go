//go:build slow || long

package ops

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestAuditWhyExplainsAGuestsOrderInOnePass(t *testing.T) {
	w := servicetest.NewRecyclingWorld(t)
	w.FillLedger()
	export := filepath.Join(t.TempDir(), "export")
	writtest.Run(t, Commands, "audit", "export", "--url", w.Service.URL, "--out", export)
	watch, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	sitetest.NoError(t, err)
	defer syscall.Close(watch)
	_, err = syscall.InotifyAddWatch(watch, export, syscall.IN_OPEN|syscall.IN_CLOSE) // Linux merges equal events in a row
	sitetest.NoError(t, err)

	code, said := writtest.Run(t, Commands, "audit", "why", "app-202", "--export", export)
	if code != 0 || !strings.Contains(said, "app-202: guest-stop") {
		t.Errorf("got exit code %d, want the order's evidence in:\n%s", code, said)
	}
	size, err := syscall.Read(watch, make([]byte, 1024))
	if events := size / syscall.SizeofInotifyEvent; err != nil || events > 2 {
		t.Errorf("got %d events and %v, want the export opened and closed once", events, err)
	}
}
