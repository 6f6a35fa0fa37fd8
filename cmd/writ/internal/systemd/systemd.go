// Package systemd controls the units of the package.
package systemd

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
)

// The package's units.
const (
	ServiceUnit = "writ.service"
	RenewalUnit = "writ-certificate.timer"
)

// Runs reports whether systemd runs the service of a configuration.
func Runs(ctx context.Context, configPath string) bool {
	if configPath != config.PackagedPath {
		return false
	}
	// The exit code is also 1 if any unit has failed.
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output()
	switch string(bytes.TrimSpace(state)) {
	case "", "offline", "unknown":
		return false
	}
	return true
}

// Control runs systemctl.
func Control(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput() //nolint:gosec // constants
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s\nThe log says why: journalctl -u writ -n 20",
			strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// trustUnit runs writ trust --this-node.
const trustUnit = "writ-trust.timer"

// EnableTrustTimer lets this node's files vouch for its certificates from now on.
func EnableTrustTimer(ctx context.Context, configPath string) error {
	if !thisnode.IsNode() || !Runs(ctx, configPath) {
		return nil
	}
	return Control(ctx, "enable", "--now", trustUnit)
}

// EnableRenewalTimer renews the service's copy of its certificate from now on, if the file that names its source exists.
// Removing the package disables the timer, and keeps that file.
func EnableRenewalTimer(ctx context.Context, configPath, source string) error {
	if files.Missing(source) || !Runs(ctx, configPath) {
		return nil
	}
	return Control(ctx, "enable", "--now", RenewalUnit)
}

// StartCommands returns the commands that start the service of a configuration, for people to run.
func StartCommands(configPath string) []string {
	if configPath == config.PackagedPath {
		// enable --now wouldn't make a running service read what has changed.
		return []string{"sudo systemctl enable writ", "sudo systemctl restart writ"}
	}
	return []string{"writ serve --config " + files.ShellQuote(configPath)}
}
