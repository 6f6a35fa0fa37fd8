package setup

import (
	"context"
	"os"
	"path/filepath"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/hostchoice"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// setupFiles creates configuration, policy and ledger, unless they exist. It signs in first, to save only what the host confirms.
func (a *app) setupFiles(ctx context.Context, f setupFlags, login *hostLogin) error {
	_, err := os.Stat(f.config)
	if err == nil && !files.Holds(f.config, config.Shipped) {
		return a.keepConfig(ctx, f)
	}
	if filepath.Base(f.config) != config.FileName {
		return console.Usagef("--config: the file must be called %s", config.FileName)
	}

	// Check the folders before asking any question.
	m := initResult{Config: f.config, Policy: filepath.Join(filepath.Dir(f.config), policyName)}
	folders := []string{filepath.Dir(f.config)}
	if isShipped(m) {
		folders = append(folders, config.PackagedState)
	}
	for _, folder := range folders {
		if err := files.CheckWritable(folder); err != nil {
			return err
		}
	}
	if !a.CanAsk() && !f.undo { // the new policy needs a key
		if _, err := a.publicKey(ctx, f.key, ""); err != nil {
			return err
		}
	}

	url, shown, err := a.chooseHost(ctx, f)
	if err != nil {
		return err
	}
	fingerprint, err := hostchoice.Confirm(ctx, a.Console, url, f.fingerprint, shown)
	if err != nil {
		return err
	}
	host, err := login.try(ctx, url, fingerprint)
	if err != nil {
		return err
	}

	asksWithin := a.CanAsk() && !f.findsSelf(a.Console) && !hostchoice.IsThisNode(shown)
	if f.within != "" || asksWithin {
		if f.within, err = a.askWithin(ctx, host, f.within); err != nil {
			return err
		}
	}

	preset := config.Default() // the environment may name a database for the ledger
	if _, err := preset.ApplyEnviron(os.Environ()); err != nil {
		return err
	}
	wanted := initFlags{agent: "lab", url: url, within: f.within, keepsLedger: true, db: preset.Store.EventStoreDB}
	if m, err = a.initialize(ctx, filepath.Dir(f.config), wanted); err != nil {
		return err
	}

	if m.ledgerWasThere {
		a.Say("Made %s for the ledger of an earlier installation, %s.\n"+
			"Its record, its tokens and its sign-ins stay: see writ token ls.", m.Config, m.Store)
	} else {
		a.Say("Made the ledger %s, and %s.", m.Audience, m.Config)
	}
	return hostchoice.PinHost(ctx, a.Console, f.config, shown)
}

// keepConfig uses an existing configuration. If it doesn't identify the host, as after writ init,
// people confirm its certificate.
func (a *app) keepConfig(ctx context.Context, f setupFlags) error {
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}

	p := c.Host.Proxmox
	if url, err := hostchoice.NodeURL(f.url); f.url != "" && (err != nil || url != hostchoice.WithoutAPIPath(p.URL)) {
		return console.Usagef("--url: %s is there and names %s: change host.proxmox.url there, or leave --url out", f.config, p.URL)
	}
	a.Say("The configuration %s is there. Its host is %s.", f.config, p.URL)

	if p.CAFile != "" && !p.FollowsRenewals() {
		return nil
	}
	shown, err := api.ShownCertificate(ctx, p.URL)
	if err != nil || shown == nil {
		return err
	}

	if hostchoice.IsPinned(p, shown) {
		return nil
	}
	if len(p.Fingerprints) > 0 {
		return a.followCertificate(ctx, f, p, shown)
	}
	if _, err := trustfiles.ForAdministrator(c).Check(hosttrust.AddressOf(p.URL), shown.Chain); err == nil {
		return nil
	}

	if _, err := hostchoice.Confirm(ctx, a.Console, p.URL, f.fingerprint, shown); err != nil {
		return err
	}
	return hostchoice.PinHost(ctx, a.Console, f.config, shown)
}

// followCertificate accepts a host's new certificate, such as the one that people have just ordered for their phones.
func (a *app) followCertificate(ctx context.Context, f setupFlags, p config.Proxmox, shown *api.Certificate) error {
	a.Say("The host's certificate differs from the one in the configuration.")
	shown.Trusted = false // the configuration trusts no authority
	fingerprint, err := hostchoice.Confirm(ctx, a.Console, p.URL, f.fingerprint, shown)
	if err != nil {
		return err
	}

	d, err := yamledit.Read(f.config)
	if err != nil {
		return err
	}
	pins := []string{fingerprint}
	if len(p.Nodes) > 0 { // the other fingerprints belong to other nodes
		pins = append(p.Fingerprints, fingerprint)
	}
	d.Set(yamledit.List(pins), "host", "proxmox", "fingerprints")

	url, own := hostchoice.FindThisNode(ctx)
	needsNoPin := url != "" && own.Trusted && own.Fingerprint == fingerprint
	if needsNoPin && len(p.Nodes) == 0 {
		d.Set(yamledit.Word(url), "host", "proxmox", "url")
		d.Set("", "host", "proxmox", "fingerprints")
	}

	a.Say("Changing %s:\n%s\n", f.config, d.Difference())
	return d.Write()
}

// chooseHost returns the URL of a node's API, and the certificate at that address.
func (a *app) chooseHost(ctx context.Context, f setupFlags) (url string, shown *api.Certificate, err error) {
	if f.url == "" {
		if url, shown = hostchoice.FindThisNode(ctx); url != "" {
			a.Say("This machine is a node of Proxmox VE, at %s.", url)
			return url, shown, nil
		}
	}
	const question, usual = "Address of one node, such as pve1.example", "https://127.0.0.1:8006"
	url, err = a.Answer(ctx, "url", f.url, question, usual, func(typed string) (string, error) {
		url, err := hostchoice.NodeURL(typed)
		if err == nil {
			shown, err = api.ShownCertificate(ctx, url)
		}
		return url, err
	})
	return url, shown, err
}
