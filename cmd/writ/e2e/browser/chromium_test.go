//go:build slow || long

package browser

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	code := m.Run()
	closeChromium()
	os.Exit(code)
}

// chromiumProgram is Chromium without its windows and services, which the tests don't need.
// Debian's package has the same name.
const chromiumProgram = "chromium-headless-shell"

// closeChromium ends the one Chromium of all tests, if there is one.
var closeChromium = func() {}

var startChromium = sync.OnceValues(func() (context.Context, error) {
	path, err := exec.LookPath(chromiumProgram)
	if err != nil {
		return nil, err
	}
	options := []chromedp.ExecAllocatorOption{
		// chromedp adds --no-sandbox only for root.
		chromedp.ExecPath(path), chromedp.Headless, chromedp.NoFirstRun, chromedp.NoDefaultBrowserCheck, chromedp.DisableGPU,
		chromedp.Env("TZ=UTC"),             // the page shows the reader's times
		chromedp.StartTimeout(time.Minute), // the machine may be busy with other tests
	}
	for _, flag := range []string{
		// It is to speak to the site alone.
		"disable-background-networking", "disable-component-update", "disable-sync", "disable-quic", "disable-default-apps",
		"disable-client-side-phishing-detection", "disable-breakpad", "disable-extensions",
		// Pages in the background must keep running.
		"disable-background-timer-throttling", "disable-backgrounding-occluded-windows", "disable-renderer-backgrounding",
		"disable-ipc-flooding-protection", // or Chromium ignores navigations after 200 in ten seconds
		"disable-dev-shm-usage", "mute-audio",
	} {
		options = append(options, chromedp.Flag(flag, true))
	}
	allocator, _ := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, _ := chromedp.NewContext(allocator)
	if err := chromedp.Do(ctx); err != nil {
		return nil, err
	}
	closeChromium = func() {
		ending, done := context.WithTimeout(ctx, 10*time.Second)
		defer done()
		_ = chromedp.Cancel(ending)
	}
	return ctx, nil
})

// chromium returns the context of the one Chromium that all tests share.
func chromium(t *testing.T) context.Context {
	t.Helper()
	ctx, err := startChromium()
	if err != nil {
		t.Fatalf("no Chromium (Debian's package %s): %v", chromiumProgram, err)
	}
	return ctx
}
