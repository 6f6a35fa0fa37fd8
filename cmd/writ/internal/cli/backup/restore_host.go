package backup

import (
	"context"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/hostchoice"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
)

// fitHost makes the configuration name a node that this machine reaches and trusts.
func (r *restoration) fitHost(ctx context.Context) error {
	p := r.conf.Host.Proxmox
	url, shown, err := r.findHost(ctx)
	if err != nil {
		return err
	}
	meansTheSame := url == p.URL && (len(p.Nodes) == 0 || !hostchoice.IsLoopbackURL(url))
	if meansTheSame && hostchoice.IsTrustedAt(r.conf, url, shown) {
		return nil
	}
	m, err := hostchoice.PlanMove(ctx, r.conf, url, shown)
	if err != nil {
		return err
	}
	if m.ChangesConfig() {
		r.Say("%s", m)
	}
	if _, err := hostchoice.ApplyMove(ctx, r.Console, m); err != nil {
		return err
	}
	return r.loadConfig()
}

// findHost returns the first node that answers with a certificate that the backup or this node's files vouch for. Without one,
// it asks.
func (r *restoration) findHost(ctx context.Context) (url string, shown *api.Certificate, err error) {
	p := r.conf.Host.Proxmox
	if r.f.url != "" {
		return r.askHost(ctx)
	}

	shown, unreachable := api.ShownCertificate(ctx, p.URL)
	if unreachable == nil && (hostchoice.IsThisNode(shown) || hostchoice.IsTrustedAt(r.conf, p.URL, shown)) {
		return p.URL, shown, nil
	}
	if url, own := hostchoice.FindThisNode(ctx); url != "" {
		return url, own, nil
	}
	if unreachable == nil {
		return p.URL, shown, r.confirmNode(ctx, p.URL, shown)
	}

	for _, url := range slices.Sorted(maps.Values(p.Nodes)) {
		if url == p.URL {
			continue
		}
		if other, err := api.ShownCertificate(ctx, url); err == nil && hostchoice.IsTrustedAt(r.conf, url, other) {
			return url, other, nil
		}
	}

	problem := fmt.Sprintf("Proxmox VE doesn't answer at %s, where the old machine reached it", p.URL)
	if !r.CanAsk() || r.f.yes {
		return "", nil, fmt.Errorf("%s: %w. To name a node, add --url, such as --url pve1.example", problem, unreachable)
	}
	r.Say("%s.", problem)
	return r.askHost(ctx)
}

// askHost returns the node of --url, or asks for one.
func (r *restoration) askHost(ctx context.Context) (url string, shown *api.Certificate, err error) {
	url, err = r.Answer(ctx, "url", r.f.url, "Address of one node, such as pve1.example", "", func(typed string) (string, error) {
		url, err := hostchoice.NodeURL(typed)
		if err == nil {
			shown, err = api.ShownCertificate(ctx, url)
		}
		return url, err
	})
	if err != nil {
		return "", nil, err
	}
	return url, shown, r.confirmNode(ctx, url, shown)
}

// confirmNode lets people compare a certificate, unless the backup covers it.
func (r *restoration) confirmNode(ctx context.Context, url string, shown *api.Certificate) error {
	if r.f.fingerprint == "" {
		p := r.conf.Host.Proxmox
		if hostchoice.IsTrustedAt(r.conf, url, shown) {
			return nil
		}
		var record hosttrust.Record
		if p.FollowsRenewals() {
			record, _ = trustfiles.ReadRecord(p.TrustFile) // a damaged file trusts nothing
		}
		if record.Issued(shown.Chain) {
			return nil
		}
		// A public certificate only counts for an address that people have just named. An old name may have a new owner.
		shown.Trusted = shown.Trusted && url != p.URL
	}
	_, err := hostchoice.Confirm(ctx, r.Console, url, r.f.fingerprint, shown)
	return err
}

// checkPageAddress says what the page's address needs on this machine, and what a new one means for passkeys.
func (r *restoration) checkPageAddress(ctx context.Context) {
	page := r.conf.Serve.LinkedPage()
	if host := config.HostOf(page); host == "" || host == "localhost" || net.ParseIP(host) != nil {
		return
	}

	setup := "writ setup"
	if r.f.config != config.PackagedPath {
		setup += " --config " + files.ShellQuote(r.f.config)
	}

	var source pagecert.Source
	if _, err := files.ReadYAML(filepath.Join(filepath.Dir(r.f.config), pagecert.SourceName), &source); err == nil {
		pair, err := source.Read(ctx)
		if err == nil {
			err = pagecert.Check(pair, source.Name, r.Now())
		}
		if err != nil {
			r.warn("this machine can't renew the page's certificate: %v. To choose another one, run %s%s", err, setup, certificateHint())
		}
	}

	var holders []string
	all := config.PolicyOrNil(r.conf.Policy.Path).Document().People
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if people.HasPasskey(all[name], page) {
			holders = append(holders, name)
		}
	}

	r.result.Page = "The page's address is " + page +
		". Make that name lead to this machine, or choose\nanother address with " + setup + "."
	if len(holders) > 0 {
		r.result.Page += fmt.Sprintf("\nThe passkeys of %s only work at the present address. After a change,\n"+
			"each of them needs a new one: writ invite NAME", strings.Join(holders, ", "))
	}
}

// certificateHint names the answers that a node always has.
func certificateHint() string {
	if thisnode.IsNode() {
		return ", and answer node or own"
	}
	return ""
}
