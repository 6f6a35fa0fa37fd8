package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/internal/durable"
)

// This file carries out what the user has agreed to, and reports the result.

// writeFiles writes the configuration after the files that it names.
func (g *guide) writeFiles() (err error) {
	folder := filepath.Dir(g.f.config)
	if g.newKey != nil {
		if err := g.newKey.write(g.person); err != nil {
			return err
		}
	}

	maps.Copy(g.secrets, g.eventFiles)
	for path, secret := range g.secrets {
		if filepath.Base(filepath.Dir(path)) == credentialsFolder { // systemd passes these on
			err = writeSecret(path, secret)
		} else {
			err = files.ReplaceForOwnerOf(g.conf.Store.HighWater, path, []byte(secret+"\n"))
		}
		if err != nil {
			return err
		}
	}

	if r := g.route; r != nil && r.source != nil {
		if err := r.source.Write(folder); err != nil { // first, because it marks the copy as setup's
			return err
		}
		if _, err := writeCopy(g.conf, folder, r.pair); err != nil {
			return err
		}
	}

	if err := g.config.Write(); err != nil {
		return err
	}
	if r := g.route; r != nil && r.source == nil && !files.Missing(filepath.Join(folder, pagecert.SourceName)) {
		source, copied := filepath.Join(folder, pagecert.SourceName), filepath.Join(folder, pagecert.CopyName)
		if err := errors.Join(durable.Remove(copied), durable.Remove(source)); err != nil { // the source marks the copy as setup's
			return err
		}
	}

	if g.conf, err = config.Load(g.f.config, os.Environ()); err != nil {
		return err
	}
	if g.route != nil && files.Missing(g.conf.TokensFile) { // doctor would report a missing file as a wrong path
		err = g.conf.ChangeTokens(func(*config.TokensFile) error { return nil })
	}
	if err != nil || g.needsPasskey {
		return err
	}
	return g.policy.Write()
}

// bringUp starts the service, checks it, has the order for clicks signed, and enrols the person's passkey.
func (g *guide) bringUp(ctx context.Context, r *setupResult) error {
	if g.reloads {
		_, err := g.policy.Apply(ctx)
		if g.reloads = err == nil; g.reloads {
			g.service = g.policy.Service()
			g.Say("The policy is in force.")
			if err := g.applyClicks(ctx, r); err != nil {
				return err
			}
			return g.diagnose(ctx)
		}
		g.Say("Warning: %v.", err) // such as at a standby
	}

	stop, err := g.start(ctx)
	if err != nil {
		return err
	}
	defer stop()

	page := g.conf.Serve.LinkedPage()
	if g.service != nil && page != "" && (g.route != nil || g.needsPasskey) { // only a route says which certificate to expect
		if err := g.checkPage(ctx); err != nil {
			g.warn("the page doesn't answer at %s: %v\n"+
				"Check that the name leads to this machine, and that firewall and proxy let it through", page, err)
		} else {
			g.Say("The page answers at %s.", page)
		}
	}

	if err := g.applyClicks(ctx, r); err != nil {
		return err
	}
	if err := g.enrol(ctx); err != nil {
		return err
	}

	pageNotStarted := g.service == nil && g.route != nil
	if pageNotStarted || len(g.warnings) > 0 { // doctor would miss the page, or repeat a warning
		return nil
	}
	return g.diagnose(ctx)
}

// enrol lets the person make a passkey for a new page.
func (g *guide) enrol(ctx context.Context) error {
	page := g.conf.Serve.LinkedPage()
	suitsPhones := g.route != nil && !g.route.own && config.HostOf(page) != "localhost"
	offers := suitsPhones && g.person != "" && !people.HasPasskey(g.policy.Document().People[g.person], page)
	if !g.needsPasskey && !offers {
		return nil
	}
	err := people.ErrLater
	waitsForPasskey := g.asks || g.needsPasskey
	if g.service != nil && g.CanAsk() && waitsForPasskey {
		err = people.Enrol(ctx, g.Console, g.conf, g.service, g.policy.Change, g.person)
	}
	switch {
	case !errors.Is(err, people.ErrLater):
		return err
	case g.needsPasskey:
		return errors.New("without a passkey no one can approve, so the policy is still empty: " +
			"run writ setup again. To approve in the terminal instead, add --key FILE.pub")
	}
	g.Say("To make a passkey once the service is running: writ invite %s", g.person)
	return nil
}

// warn reports a problem that doesn't keep setup from going on.
func (g *guide) warn(format string, args ...any) {
	g.warnings = append(g.warnings, fmt.Sprintf(format, args...))
	g.Say("Warning: "+format+".", args...)
}

func (g *guide) printSummary(w io.Writer, r setupResult, changed bool) {
	headline := r.headline()
	if len(r.Warnings) == 0 && !changed {
		headline = "Nothing needs to change."
	}

	if r := g.route; r != nil && r.source != nil && !g.systemd {
		fmt.Fprintf(w, "\nTo renew the certificate's copy, run this every 15 minutes:\n\n"+
			"  writ setup --renew-certificate --config %s\n", files.ShellQuote(g.f.config))
	}
	opensPorts := !g.f.amends || g.route != nil || g.f.gatewayPort != 0
	if opensPorts && (!g.brief || !g.portsOpen) {
		printFirewall(w, g.conf)
	}

	if r.InForce != nil || r.File != "" {
		fmt.Fprintln(w)
		r.Result.Text(w)
	}
	if len(r.Next) == 0 {
		fmt.Fprintf(w, "\n%s\n", headline)
	} else {
		fmt.Fprintf(w, "\n%s Next:\n\n  %s\n", headline, strings.Join(r.Next, "\n  "))
	}

	switch {
	case r.Gateway != "" && r.Guest != 0:
		fmt.Fprintf(w, "\nOpen %s and click Remove on the test guest, %d.\n", r.Gateway, r.Guest)
		if r.InForce != nil {
			fmt.Fprintf(w, "It then waits in the recycle bin. To undo that: %s keep %d\n", g.program(), r.Guest)
		} else if g.f.start != "" && g.conf.Store.Remote() { // the default stack of Compose leaves the program in its container
			fmt.Fprintf(w, "Then approve it at %s.\n", r.Page)
		} else if g.key != "" {
			fmt.Fprintf(w, "Then approve it here: %s approve %d%s\n", g.program(), r.Guest, g.keyFlag())
		}
	case r.Gateway != "" && changed && opensPorts:
		fmt.Fprintf(w, "\nUse Proxmox VE at %s.\n", r.Gateway)
	case r.Guest != 0:
		fmt.Fprintf(w, firstGuestText, r.Guest)
	}

	if r.Events != "" {
		fmt.Fprintf(w, "\nSubscribers connect with this. Keep it secret, because they can read everything:\n\n  %s\n", r.Events)
		fmt.Fprintln(w, "\nFor KurrentDB's clients, begin it with kurrentdb:// instead.")
	}

	forApprovers := func(n config.Notify) bool { return n.Name != auditorName }
	if g.fresh && !slices.ContainsFunc(g.conf.Notify, forApprovers) && g.f.start == "" {
		fmt.Fprintf(w, "\nTo get notices, name the app ntfy or a mail address:\n\n  %s\n", g.command("--notices ntfy"))
	}
}

// keyFlag returns the flag that names the person's key, unless writ approve finds that key.
func (g *guide) keyFlag() string {
	var found writfile.KeyFlags
	if _, public, err := writfile.ReadPublicKey(g.key); err == nil {
		found.Find(func(fingerprint string) bool { return fingerprint == public.Fingerprint })
	}
	if found.Given() {
		return ""
	}
	return " --key " + privateKey(g.key)
}

func printFirewall(w io.Writer, c *config.Config) {
	if rules := thisnode.PortRules(c); len(rules) > 0 {
		fmt.Fprintf(w, "\nProxmox VE's firewall closes writ's ports. If you use it, put this first\n"+
			"in [RULES] of /etc/pve/firewall/cluster.fw:\n\n  %s\n\nThat opens them to those who can reach port 8006. Also:\n  - %s\n",
			strings.Join(rules, "\n  "), strings.Join(thisnode.PortAdvice(c), "\n  - "))
	}
}
