package setup

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
)

// startsHere reports whether a passkey or a standing order needs a service that only this process can run.
func (g *guide) startsHere() bool {
	// Root must not run a package's service directly: the service's user couldn't read what it writes.
	signs := g.clicks.terms != nil && g.policy.Service() == nil && g.f.config != config.PackagedPath
	return g.needsPasskey || signs
}

// start makes the service run with the new files. Without systemd, it may run in this process until stop is called.
func (g *guide) start(ctx context.Context) (stop func(), err error) {
	stop = func() {}
	switch {
	case g.systemd:
		g.Say("Starting the service.")
		commands := [][]string{{"enable", systemd.ServiceUnit}, {"restart", systemd.ServiceUnit}}
		if g.route != nil && g.route.source != nil {
			commands = append(commands, []string{"enable", "--now", systemd.RenewalUnit})
		} else if g.route != nil {
			commands = append(commands, []string{"disable", "--now", systemd.RenewalUnit})
		}
		for _, args := range commands {
			if err := systemd.Control(ctx, args...); err != nil {
				return nil, err
			}
		}
	case g.startsHere():
		s, err := service.Start(ctx, service.Options{Config: g.conf, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			return nil, fmt.Errorf("start the service for a moment: %w\n"+
				"If it is running, stop it, and run writ setup again", err)
		}
		stop = func() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
			defer cancel()
			_ = s.Stop(ending) // stopping is safe at any time
		}
	default:
		return stop, nil
	}

	if g.service, err = apiclient.Local(g.conf); err == nil {
		err = g.service.AwaitReady(ctx)
	}
	if err != nil {
		stop()
	}
	return stop, err
}

func isRunning(ctx context.Context, conf *config.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := apiclient.Local(conf)
	if err == nil {
		_, err = c.Readiness(ctx)
	}
	return err == nil
}

// checkPage opens the page under its public name, as a browser would.
func (g *guide) checkPage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	transport := &http.Transport{DisableKeepAlives: true, DialContext: localenv.Dial}
	if r := g.route; r != nil && r.source != nil && !trusted(r.pair, g.Now()) { // people were warned of that already
		transport.TLSClientConfig = &tls.Config{RootCAs: chainOf(r.pair), MinVersion: tls.VersionTLS12}
	}
	if g.route.isTailscale() || g.route.isOwn() {
		// Only people's devices need to resolve the name. This machine can't if Tailscale has no network device, or leaves DNS
		// alone. A node's own certificate takes its domain from resolv.conf, which /etc/hosts may not share.
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, g.conf.Listen)
		}
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.conf.Serve.URL+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var ready httpapi.Readiness
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<16)).Decode(&ready); err != nil || len(ready.Checks) == 0 {
		return fmt.Errorf("another program answers there (%s)", resp.Status)
	}
	return nil
}

// diagnose runs writ doctor, and only shows what fails.
func (g *guide) diagnose(ctx context.Context) error {
	var out bytes.Buffer
	err := doctor.Run(ctx, &console.Console{Out: &out, Err: io.Discard, Now: g.Now, JSON: true}, doctor.Options{Config: g.f.config})
	var diagnosis doctor.Diagnosis
	if json.Unmarshal(out.Bytes(), &diagnosis) != nil {
		return err
	}
	for _, f := range diagnosis.Checks {
		g.portsOpen = g.portsOpen || (f.Check == "firewall" && f.State == doctor.OK)
		if f.State == doctor.Fail {
			g.warn("%s: %s\nwrit doctor says what to do", f.Check, f.Found)
		}
	}
	return nil
}

// startCommands returns the commands that start the service, for people to run.
func startCommands(f setupFlags) []string {
	if f.start != "" {
		return strings.Split(f.start, "\n")
	}
	return systemd.StartCommands(f.config)
}
