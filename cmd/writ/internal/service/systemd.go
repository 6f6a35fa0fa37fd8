package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/leader"
)

// This file reports the service's state to systemd, if that runs the service.

// ReportReady reports that the service answers, so that dependent services can start.
func ReportReady(log *slog.Logger) { notify(log, daemon.SdNotifyReady) }

// ReportStopping reports that the service is shutting down.
func ReportStopping(log *slog.Logger) { notify(log, daemon.SdNotifyStopping) }

// StopsUnattended reports whether the machine's shutdown or the package's upgrade is stopping the service, rather than a person. Those
// send the same signal, so the unit and the package first leave a mark in the unit's runtime folder.
func StopsUnattended() bool {
	folder := os.Getenv("RUNTIME_DIRECTORY")
	return folder != "" && files.Stat(filepath.Join(folder, "unattended")) != nil
}

// RunWatchdog reports that the service is alive as long as answers returns in time. Otherwise systemd
// restarts the service. It returns when ctx ends, or at once without a watchdog.
func RunWatchdog(ctx context.Context, log *slog.Logger, answers func(context.Context)) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn("can't use systemd's watchdog", "err", err)
	}
	if limit <= 0 {
		return
	}
	tick := time.NewTicker(limit / 3)
	defer tick.Stop()
	for {
		answers(ctx)
		if ctx.Err() != nil {
			return
		}
		notify(log, daemon.SdNotifyWatchdog)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func notify(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("can't notify systemd", "err", err)
	}
}

// ExplainReadOnly adds the remedy to the error of a write that the unit's sandbox prevents.
func ExplainReadOnly(err error) error {
	if !errors.Is(err, syscall.EROFS) {
		return err
	}
	return fmt.Errorf("%w; the systemd unit allows writing below /var/lib/writ only: see Another disk in docs/installing.md", err)
}

// answerTime is how long to wait for an unreachable ledger.
const answerTime = 10 * time.Second

// Ping returns once engine and ledger have responded, even with an error. Restarting helps if a
// call hangs, but not if a database is down.
func (s *Service) Ping(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	_ = s.Engine.Leadership()
	_, _ = leader.ReadProvenance(ctx, s.Store)
}
