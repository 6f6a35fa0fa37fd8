package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
)

type serveFlags struct {
	config, addressFile string
	grace               time.Duration
	awaitFiles          bool
}

// A serveResult is what serve prints once it answers.
type serveResult struct {
	URL      string `json:"url"`
	Gateway  string `json:"gateway,omitempty"` // URL of the Proxmox VE gateway
	Audience string `json:"audience"`
	Ledger   string `json:"ledger"`
	Policy   string `json:"policy"`
}

func newServeCmd(c *console.Console, version string) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the service",
		Long: `Runs the service until it is interrupted. It accepts requests and writs over HTTP, runs approved
operations on the host, and records every step before the next.

SIGHUP reloads the policy file. If the new policy is invalid, the old one stays in force, and the
log says why. The first SIGINT or SIGTERM ends the service in order: it launches nothing more, and
tasks on the host continue.

After a restart the service first asks the host about every operation that was in flight, and
launches nothing until then. What the host's evidence doesn't decide stays in the recovery queue
for people (writ recovery).

An old copy of the ledger, such as a restored backup, doesn't know all spent nonces and must not
act. The service detects it by the high-water mark and by attempts that only the host knows, and
then launches nothing until people have decided (writ store accept-rollback). It also launches
nothing while its clock differs from the host's, or while the ledger's disk is almost full.

An environment variable overrides each key of the configuration: WRIT_ and the key in capitals,
with _ for each dot.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return serve(cmd.Context(), c, version, f) },
	}

	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.addressFile, "address-file", "", "write the URL to this file as soon as it answers, for scripts that listen on port 0")
	fl.BoolVar(&f.awaitFiles, "await-files", false,
		"while this user may not read a file of the service, wait in place of ending, as suits a container that is always restarted")
	fl.DurationVar(&f.grace, "grace", 20*time.Second, "how long to wait for ops in flight before exiting")
	return cmd
}

// startService reads the configuration and starts the service.
func startService(
	ctx context.Context, c *console.Console, version string, f serveFlags,
) (*service.Service, *config.Config, *slog.Logger, error) {
	conf, err := config.LoadToServe(f.config)
	if err != nil {
		return nil, nil, nil, err
	}
	if f.addressFile != "" { // now, because a start that fails must not have raised the ledger's format
		if err := files.CheckReplace(f.addressFile); err != nil {
			return nil, nil, nil, fmt.Errorf("--address-file: %w", err)
		}
	}

	log := service.NewLogger(conf.Log.Level, conf.Log.Format, c.Err)
	s, err := service.Start(ctx, service.Options{Config: conf, Log: log, Version: version})
	if console.FileForbidden(err) {
		// Such as after root has restored a backup.
		err = console.Advised(fmt.Errorf("%w\nThe service's user must be able to read its files. "+
			"With a package: sudo chown writ FILE. With Docker Compose: chmod a+r FILE", err))
	}
	return s, conf, log, err
}

func serve(ctx context.Context, c *console.Console, version string, f serveFlags) (err error) {
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)

	service.LimitMemory(ctx)
	s, conf, log, err := startService(ctx, c, version, f)
	lastPrinted := ""
	for f.awaitFiles && console.FileForbidden(err) && ctx.Err() == nil {
		if lastPrinted != err.Error() {
			lastPrinted = err.Error()
			c.PrintError(fmt.Errorf("%w. The service starts as soon as it can read them", err))
		}
		_ = clock.System{}.Wait(ctx, time.Second) // ctx is checked above
		s, conf, log, err = startService(ctx, c, version, f)
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // it was stopped while it was starting
	}
	if err != nil {
		if console.IsTerminal(c.Out) && !console.IsTerminal(c.Err) { // as with writ serve 2>serve.log &
			fmt.Fprintf(c.Out, "writ serve has not started: %v\n", err)
		}
		return err
	}
	defer func() {
		service.ReportStopping(log)
		log.Info("stopping", "grace", f.grace)
		stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), f.grace)
		defer cancel()
		err = errors.Join(err, s.Stop(stop))
		log.Info("stopped")
	}()
	if err := showServing(c, s, conf, f.addressFile); err != nil {
		return err
	}
	service.ReportReady(log)
	go service.RunWatchdog(ctx, log, s.Ping)
	for {
		select {
		case <-ctx.Done():
			// Only here do people stop a running service. Stop also runs after a failed start, or a failed part.
			if !service.StopsUnattended() {
				s.Engine.AcceptClock(context.WithoutCancel(ctx))
			}
			return nil
		case err := <-s.Failed:
			return err
		case <-reload:
			if _, err := s.ReloadPolicy(ctx); err != nil {
				log.Error("the policy could not be reloaded; "+afterFailedReload(err), "err", err)
			}
		}
	}
}

// afterFailedReload returns which policy is in force.
func afterFailedReload(err error) string {
	var problems *config.ProblemsError
	var line *files.YAMLError
	if errors.As(err, &problems) || errors.As(err, &line) {
		return "the old one stays in force"
	}
	return "the old one stays in force, unless the new one is on record: then nothing signed runs until a reload succeeds"
}

func showServing(c *console.Console, s *service.Service, conf *config.Config, addressFile string) error {
	v := serveResult{URL: s.URL, Gateway: s.GatewayURL, Audience: s.Audience, Ledger: conf.Store.Embedded.Path, Policy: conf.Policy.Path}
	if addressFile != "" {
		// Atomically, for scripts that wait for the file.
		if err := files.Replace(addressFile, []byte(s.URL+"\n")); err != nil {
			return err
		}
	}
	return c.Show(v, func(w io.Writer) {
		fmt.Fprintf(w, "writ serves %s at %s\n", v.Audience, v.URL)
		if v.Gateway != "" {
			fmt.Fprintf(w, "tools find the API of Proxmox VE at %s\n", v.Gateway)
		}
	})
}
