// The post-quantum key exchange would double the cost of the thousands of handshakes with simulated hosts.
//
//go:debug tlsmlkem=0
package commands

import (
	"context"
	"flag"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/program"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/internal/checktest"
)

func TestMain(m *testing.M) {
	// Scripts mostly wait, so more of them run at once than there are processors.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	// Most of these processes end before they need the memory again.
	debug.SetGCPercent(400)
	// In scripts, "writ" is this very program, signals and all.
	testscript.Main(tests{m}, map[string]func(){"writ": func() {
		machinetest.HideServices()
		_ = os.Unsetenv("GOGC") // writ serve limits its memory itself
		if slices.Contains(os.Args, "serve") || slices.Contains(os.Args, "eventstore") {
			runtime.SetDefaultGOMAXPROCS() // see startCheaply
		}
		build.Main()
	}})
}

type tests struct{ *testing.M }

// Run keeps commands that tests call from limiting the memory of all tests, which would collect garbage all the time.
func (t tests) Run() int {
	if err := os.Setenv("GOGC", "400"); err != nil {
		panic(err)
	}
	machinetest.Isolate()
	return t.M.Run()
}

// build is the program under test. It can't read the file VERSION, because scripts run it in folders of their own.
var build = program.Build{Number: "0.1.0"}

func run(ctx context.Context, args []string, in io.Reader, out, errw io.Writer) int {
	return build.Run(ctx, args, in, out, errw)
}

func newRootCmd(c *console.Console) *cobra.Command { return build.Commands(c) }

var must = checktest.Must

// startUnready starts a service that may never become ready.
func startUnready(t *testing.T, c *config.Config, l net.Listener) (*service.Service, error) {
	t.Helper()
	return service.Start(t.Context(), service.Options{Config: c, Log: slog.New(slog.DiscardHandler), Listener: l, Version: "test"})
}

func stop(t *testing.T, s *service.Service) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := s.Stop(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
}
