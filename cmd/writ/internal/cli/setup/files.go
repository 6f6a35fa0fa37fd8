package setup

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/hosttrust"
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
	// Before any question.
	m := initResult{Config: f.config, Policy: filepath.Join(filepath.Dir(f.config), policyName)}
	folders := []string{filepath.Dir(f.config)}
	if isShipped(m) {
		folders = append(folders, packagedState)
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
	fingerprint, err := a.confirmHost(ctx, url, f.fingerprint, shown)
	if err != nil {
		return err
	}
	host, err := login.try(ctx, url, fingerprint)
	if err != nil {
		return err
	}
	asksWithin := a.CanAsk() && !f.findsSelf(a.Console) && !isThisNode(shown)
	if f.within != "" || asksWithin {
		if f.within, err = a.askWithin(ctx, host, f.within); err != nil {
			return err
		}
	}
	wanted := initFlags{agent: "lab", url: url, within: f.within, keepsLedger: true}
	if m, err = a.initialize(ctx, filepath.Dir(f.config), wanted); err != nil {
		return err
	}
	if m.ledgerWasThere {
		a.say("Made %s for the ledger of an earlier installation, %s.\n"+
			"Its record, its tokens and its sign-ins stay: see writ token ls.", m.Config, m.Store)
	} else {
		a.say("Made the ledger %s, and %s.", m.Audience, m.Config)
	}
	return a.pinHost(ctx, f.config, shown)
}

// keepConfig uses an existing configuration. If it doesn't identify the host, as after writ init,
// people confirm its certificate.
func (a *app) keepConfig(ctx context.Context, f setupFlags) error {
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}
	p := c.Host.Proxmox
	if url, err := nodeURL(f.url); f.url != "" && (err != nil || url != withoutAPIPath(p.URL)) {
		return console.Usagef("--url: %s is there and names %s: change host.proxmox.url there, or leave --url out", f.config, p.URL)
	}
	a.say("The configuration %s is there. Its host is %s.", f.config, p.URL)
	if p.CAFile != "" && !p.FollowsRenewals() {
		return nil
	}
	shown, err := api.ShownCertificate(ctx, p.URL)
	if err != nil || shown == nil {
		return err
	}
	if isPinned(p, shown) {
		return nil
	}
	if len(p.Fingerprints) > 0 {
		return a.followCertificate(ctx, f, p, shown)
	}
	if _, err := hosttrust.ForAdministrator(c).Check(hosttrust.AddressOf(p.URL), shown.Chain); err == nil {
		return nil
	}
	if _, err := a.confirmHost(ctx, p.URL, f.fingerprint, shown); err != nil {
		return err
	}
	return a.pinHost(ctx, f.config, shown)
}

// followCertificate accepts a host's new certificate, such as the one that people have just ordered for their phones.
func (a *app) followCertificate(ctx context.Context, f setupFlags, p config.Proxmox, shown *api.Certificate) error {
	a.say("The host's certificate differs from the one in the configuration.")
	shown.Trusted = false // the configuration trusts no authority
	fingerprint, err := a.confirmHost(ctx, p.URL, f.fingerprint, shown)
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
	url, own := findThisNode(ctx)
	needsNoPin := url != "" && own.Trusted && own.Fingerprint == fingerprint
	if needsNoPin && len(p.Nodes) == 0 {
		d.Set(yamledit.Word(url), "host", "proxmox", "url")
		d.Set("", "host", "proxmox", "fingerprints")
	}
	a.say("Changing %s:\n%s\n", f.config, d.Difference())
	return d.Write()
}

// chooseHost returns the URL of a node's API, and the certificate at that address.
func (a *app) chooseHost(ctx context.Context, f setupFlags) (url string, shown *api.Certificate, err error) {
	if f.url == "" {
		if url, shown = findThisNode(ctx); url != "" {
			a.say("This machine is a node of Proxmox VE, at %s.", url)
			return url, shown, nil
		}
	}
	const question, usual = "Address of one node, such as pve1.example", "https://127.0.0.1:8006"
	url, err = a.answer(ctx, "url", f.url, question, usual, func(typed string) (string, error) {
		url, err := nodeURL(typed)
		if err == nil {
			shown, err = api.ShownCertificate(ctx, url)
		}
		return url, err
	})
	return url, shown, err
}

// withoutAPIPath removes what tools and browsers add to a node's address.
func withoutAPIPath(address string) string {
	if i := strings.IndexAny(address, "#?"); i >= 0 {
		address = address[:i]
	}
	return strings.TrimSuffix(strings.TrimRight(address, "/"), "/api2/json")
}

// nodeURL completes the name or address of a machine to the URL of its API.
func nodeURL(typed string) (string, error) {
	typed = withoutAPIPath(strings.TrimSpace(typed))
	if strings.ContainsAny(typed, " \t") {
		return "", fmt.Errorf("%q is not an address", typed)
	}
	if strings.Contains(typed, "://") {
		return typed, nil
	}
	if _, _, err := net.SplitHostPort(typed); err != nil {
		typed = net.JoinHostPort(strings.Trim(typed, "[]"), "8006")
	}
	return "https://" + typed, nil
}

// confirmHost returns the fingerprint of a certificate once the user has confirmed it. It returns
// "" for certificates that this machine trusts, which may be renewed, and for plain HTTP, which
// only works on loopback addresses.
func (a *app) confirmHost(ctx context.Context, url, expected string, shown *api.Certificate) (string, error) {
	if shown == nil {
		return "", nil
	}
	if expected != "" {
		if !strings.EqualFold(expected, shown.Fingerprint) {
			return "", fmt.Errorf("--fingerprint: the host at %s shows another certificate: %s", url, shown.Fingerprint)
		}
		return shown.Fingerprint, nil
	}
	if shown.Trusted {
		a.say("The host at %s shows a certificate that this machine trusts.", url)
		return "", nil
	}
	if isThisNode(shown) {
		return shown.Fingerprint, nil
	}
	a.say("The host at %s shows this certificate:\n\n  %s\n  SHA-256\n  %s\n\nCompare it on the node itself:\n\n"+
		"  openssl x509 -noout -fingerprint -sha256 -in /etc/pve/local/pve-ssl.pem\n"+
		"  (or pveproxy-ssl.pem, if that file is there)\n",
		url, shown.Subject, shown.Fingerprint)
	if !a.CanAsk() {
		return "", console.Usagef("the certificate can't be confirmed without a terminal: "+
			"compare it, and add --fingerprint %s", shown.Fingerprint)
	}
	ok, err := a.Confirm(ctx, "Is it the same?")
	if err != nil {
		return "", err
	}
	if !ok {
		a.say("Nothing was sent to the host, and nothing was written.")
		return "", console.ExitWith(console.ExitFailed)
	}
	return shown.Fingerprint, nil
}
