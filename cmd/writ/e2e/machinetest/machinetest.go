// Package machinetest hides the machine from tests. They then give the same result on a node of Proxmox VE, next to a
// running service, and in any user's shell.
package machinetest

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/internal/slowtest"
)

// nowhere is a folder that doesn't exist.
var nowhere = filepath.Join(os.TempDir(), "writ-tests-see-no-machine")

// Isolate hides the machine's files and services, and the user's settings. Call it first in TestMain.
func Isolate() {
	HideServices()
	hideHome()
	hideVariables()
	time.Local = time.UTC
	setenv("TZ", "UTC")
	setUsualUmask()
}

// HideServices hides a node, an installed writ and Tailscale. It is enough for a process whose environment a test has set.
func HideServices() {
	localenv.NodeFolder = filepath.Join(nowhere, "pve", "local")
	localenv.NodeKeyFile = filepath.Join(nowhere, "id_rsa.pub")
	localenv.NodeAPI = "https://127.0.0.1:0" // no server can have this port
	localenv.Config = filepath.Join(nowhere, "writ.yaml")
	localenv.Tailscale = filepath.Join(nowhere, "tailscale")
	localenv.Dial = dial
}

// dial behaves as if nothing listened on the default ports of writ and Proxmox VE.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address) // the dialer rejects a malformed address
	if port == "7420" || port == "8006" {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// hideHome hides the user's keys and login. HOME stays, because go, git and npm need it. Tests may set another one.
func hideHome() {
	users, _ := os.UserHomeDir() // without one, there is nothing to hide
	localenv.Home = func() (string, error) {
		home, err := os.UserHomeDir()
		if home == users {
			return nowhere, nil
		}
		return home, err
	}
	if settings, err := os.UserConfigDir(); err == nil && os.Getenv("GOENV") == "" {
		setenv("GOENV", filepath.Join(settings, "go", "env")) // go must still find its own settings
	}
	setenv("XDG_CONFIG_HOME", nowhere)
}

func hideVariables() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if !affectsProgram(name) {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			panic(err)
		}
	}
}

func affectsProgram(variable string) bool {
	switch {
	case strings.HasPrefix(variable, "WRIT_TEST_"):
		return false
	case strings.HasPrefix(variable, "WRIT_"), strings.HasPrefix(variable, "OTEL_"):
		return true
	case strings.EqualFold(variable, "HTTP_PROXY"), strings.EqualFold(variable, "HTTPS_PROXY"):
		return !slowtest.Wanted() // slow tests download modules and packages
	default:
		others := []string{"SUDO_USER", "SSH_AUTH_SOCK", "NO_COLOR", "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"}
		return slices.Contains(others, variable)
	}
}

func setenv(name, value string) {
	if err := os.Setenv(name, value); err != nil {
		panic(err)
	}
}
