package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// A pageRoute is a way by which browsers reach the page and the gateway.
type pageRoute struct {
	listen string // the IP address to listen on
	name   string // of the host, for browsers

	source *pagecert.Source // nil without TLS
	pair   tls.Certificate

	proxy string // the page's address at a proxy on this machine

	own    bool   // the certificate is from the cluster's own authority, so phones make no passkeys
	nodeIP string // with own: the node's address in that certificate; may be empty
}

func (r *pageRoute) isTailscale() bool { return r != nil && r.source != nil && r.source.CertFile == "" }

const loopback = "127.0.0.1"

// The ports that setup tries first.
const pagePort, gatewayPort = 7420, 8006

const routesText = `
To approve on a phone, the page needs a certificate that phones trust:

  tailscale      from Tailscale, if it runs on this machine and on the phone
  node           the trusted certificate of this node of Proxmox VE
  FILE           a certificate that you have, such as fullchain.pem
  https://NAME   the address of a proxy on this machine that has one
  own            no phone for now: the certificate that this node made for itself
  none           no phone for now, and only this machine reaches the page
`

const withoutPhoneText = `Without a certificate you can approve in the terminal, and on the page in a
browser on this machine or through an SSH tunnel. To add the phone later, run
writ setup again with --certificate tailscale, node, FILE or https://PROXY.`

// askPage asks how phones reach the page, and turns page and gateway on.
func (g *guide) askPage(ctx context.Context) error {
	r := g.f.route
	if g.f.certificate == "" && g.asks {
		usual := unchanged
		if g.fresh && g.conf.Serve.URL == "" && g.conf.TLS.CertFile == "" {
			usual = g.findRoute(ctx)
		}
		if g.prompts("certificate") || usual == none {
			g.Say("%s", routesText)
		} else {
			g.f.certificate = usual
		}

		var err error
		if r, err = g.askRoute(ctx, usual); err != nil && g.f.certificate != "" && ctx.Err() == nil { // the default has failed
			g.Say("%v\n%s", err, routesText)
			g.f.certificate = ""
			r, err = g.askRoute(ctx, usual)
		}
		if err != nil {
			return err
		}
		g.f.certificate, g.f.route = cmp.Or(g.f.certificate, unchanged), r
	}

	if r == nil {
		return g.askGatewayOnly()
	}
	return g.useRoute(ctx, r)
}

// askRoute returns the route of --certificate, or asks for one.
func (g *guide) askRoute(ctx context.Context, usual string) (r *pageRoute, err error) {
	_, err = g.Answer(ctx, "certificate", g.f.certificate, "Certificate", usual, func(typed string) (_ string, err error) {
		r, err = g.chooseRoute(ctx, typed)
		return typed, err
	})
	return r, err
}

var errPagePortAlone = console.Usagef("--page-port goes with --certificate, because the port is part of the page's address")

// askGatewayOnly turns the gateway on beside a page that stays as it is, if --gateway-port asks for that.
func (g *guide) askGatewayOnly() error {
	if g.f.pagePort != 0 {
		return errPagePortAlone
	}
	if g.f.gatewayPort == 0 {
		return nil
	}
	host, _, _ := net.SplitHostPort(cmp.Or(g.conf.Serve.ProxmoxListen, g.conf.Listen))
	if g.conf.TLS.CertFile == "" && g.conf.Serve.ProxmoxTLS.CertFile == "" {
		host = loopback
	}
	port, err := choosePort("gateway-port", g.f.gatewayPort, host, g.conf.Serve.ProxmoxListen, gatewayPort, 0)
	g.config.Set(yamledit.Word(net.JoinHostPort(host, strconv.Itoa(port))), "serve", "proxmox_listen")
	old, _ := url.Parse(g.conf.Host.Proxmox.WebURL)
	if old != nil && old.Port() != "" && strings.HasSuffix(g.conf.Serve.ProxmoxListen, ":"+old.Port()) {
		g.config.Set(yamledit.Word(origin(old.Scheme, old.Hostname(), port)), "host", "proxmox", "web_url")
	}
	return err
}

// findRoute returns the first route that works without another answer.
func (g *guide) findRoute(ctx context.Context) string {
	_, err := readTailnet(ctx)
	if err == nil {
		return "tailscale"
	}
	if !errors.Is(err, errNoTailscale) {
		g.Say("Tailscale is running, but %v.\n", err)
	}
	if pair, err := pagecert.OfNode().Read(ctx); err == nil && trusted(pair, g.Now()) {
		return "node"
	}
	if _, err := g.ownRoute(ctx); err == nil {
		return ownCertificate
	}
	return none
}

// chooseRoute returns nil if the page stays as it is.
func (g *guide) chooseRoute(ctx context.Context, typed string) (*pageRoute, error) {
	switch word := strings.ToLower(typed); {
	case word == unchanged:
		return nil, nil //nolint:nilnil // no change
	case word == none || word == "no":
		return &pageRoute{listen: loopback, name: "localhost"}, nil
	case word == "tailscale":
		return g.tailscaleRoute(ctx)
	case word == ownCertificate:
		return g.ownRoute(ctx)
	case word == "node":
		r, err := g.certificateRoute(ctx, pagecert.OfNode())
		untrusted := err == nil && !trusted(r.pair, g.Now())
		if errors.Is(err, os.ErrNotExist) || untrusted {
			return nil, errors.New("this machine is not a node with a trusted pveproxy-ssl.pem. " +
				"On a node, order one under System, Certificates, ACME, or answer own")
		}
		return r, err
	case strings.Contains(word, "://"):
		page, err := proxyAddress(word)
		if err != nil {
			return nil, err
		}
		return &pageRoute{listen: loopback, name: config.HostOf(page), proxy: page}, nil
	}
	return g.filesRoute(ctx, typed)
}

func (g *guide) tailscaleRoute(ctx context.Context) (*pageRoute, error) {
	tailnet, err := readTailnet(ctx)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(g.f.name, tailnet.CertDomains[0])
	g.Say("Asking Tailscale for a certificate for %s. That can take a minute.", name)
	r, err := g.certificateRoute(ctx, pagecert.Source{Name: name})
	if err != nil {
		return nil, err
	}
	// Only the tailnet gets in. Without a network device, as in many containers, Tailscale forwards to the same port
	// on 127.0.0.1 (its wgengine/netstack).
	r.listen = loopback
	if i := slices.IndexFunc(tailnet.TailscaleIPs, func(ip string) bool { return config.IsFree(ip, 0) }); i >= 0 {
		r.listen = tailnet.TailscaleIPs[i]
	}
	return r, nil
}

func (g *guide) filesRoute(ctx context.Context, typed string) (*pageRoute, error) {
	cert, err := filepath.Abs(typedPath(typed, writfile.PersonalFolder()))
	if err != nil {
		return nil, err
	}
	if _, err := files.ReadCertificates(cert); err != nil {
		return nil, fmt.Errorf("%w. Name a certificate's file, or answer tailscale, node, own, https://NAME or none", err)
	}
	key := g.f.certificateKey
	if key == "" {
		key = findKey(cert)
	}
	key, err = g.Answer(ctx, "certificate-key", key, "File with its private key", "", func(typed string) (string, error) {
		key, err := filepath.Abs(typedPath(typed, writfile.PersonalFolder()))
		if err == nil {
			_, err = files.ReadKeyPair(cert, key)
		}
		return key, err
	})
	if err != nil {
		return nil, err
	}
	return g.certificateRoute(ctx, pagecert.Source{CertFile: cert, KeyFile: key})
}

// findKey returns the file with a certificate's key, if it has one of the usual names, or "".
func findKey(cert string) string {
	stem, folder := strings.TrimSuffix(cert, filepath.Ext(cert)), filepath.Dir(cert)
	candidates := []string{
		cert, stem + ".key", stem + "-key.pem", filepath.Join(folder, "privkey.pem"), filepath.Join(folder, "key.pem"),
	}
	for _, key := range candidates {
		if _, err := files.ReadKeyPair(cert, key); err == nil {
			return key
		}
	}
	return ""
}

// certificateRoute reads a certificate, and finds the page's name in it.
func (g *guide) certificateRoute(ctx context.Context, source pagecert.Source) (*pageRoute, error) {
	if err := source.CheckPlaceOfCopy(filepath.Dir(g.f.config)); err != nil {
		return nil, err
	}
	pair, err := source.Read(ctx)
	if err != nil {
		return nil, err
	}
	if len(pair.Leaf.DNSNames) == 0 {
		return nil, errors.New("the certificate has no DNS name (subjectAltName), and browsers make no passkeys without one")
	}

	name := cmp.Or(source.Name, g.f.name)
	if current := config.HostOf(g.conf.Serve.URL); name == "" && current != "" && pair.Leaf.VerifyHostname(current) == nil {
		name = current
	}
	name = cmp.Or(name, pagecert.NameIn(pair.Leaf))
	if name == "" || g.f.name != "" {
		usual := strings.Replace(pair.Leaf.DNSNames[0], "*", "writ", 1)
		name, err = g.Answer(ctx, "name", name, "Name of this machine", usual, func(typed string) (string, error) {
			return strings.TrimSuffix(strings.ToLower(typed), "."), pair.Leaf.VerifyHostname(typed)
		})
		if err != nil {
			return nil, err
		}
	}

	source.Name = name
	return &pageRoute{listen: "0.0.0.0", name: name, source: &source, pair: pair}, pagecert.Check(pair, name, g.Now())
}

// proxyAddress returns an address in the form that browsers send.
func proxyAddress(typed string) (string, error) {
	u, err := url.Parse(strings.ToLower(typed))
	if err != nil || !isNamedHTTPSOrigin(u) {
		return "", fmt.Errorf("%q is not https:// and a name without a path, such as https://writ.example.org", typed)
	}
	return "https://" + strings.TrimSuffix(u.Host, ":443"), nil
}

// isNamedHTTPSOrigin reports whether a URL only has https, a DNS name, and perhaps a port.
func isNamedHTTPSOrigin(u *url.URL) bool {
	hasName := u.Hostname() != "" && net.ParseIP(u.Hostname()) == nil
	hasPath := strings.Trim(u.Path, "/") != ""
	hasExtras := u.RawQuery != "" || u.Fragment != "" || u.User != nil
	onlyOrigin := !hasPath && !hasExtras
	return u.Scheme == "https" && hasName && onlyOrigin
}

// gatewayAddress parses the proxy's address for the gateway.
func (r *pageRoute) gatewayAddress(typed string) (string, error) {
	address, err := proxyAddress(typed)
	if err == nil && address == r.proxy {
		err = fmt.Errorf("%s is the address of writ's page: use another name or port", address)
	}
	return address, err
}

func origin(scheme, name string, port int) string {
	return strings.TrimSuffix(scheme+"://"+net.JoinHostPort(name, strconv.Itoa(port)), ":443")
}

// useRoute puts a route into the configuration.
func (g *guide) useRoute(ctx context.Context, r *pageRoute) error {
	c, listens := g.conf, g.conf.Listen
	if g.fresh && c.Serve.URL == "" && listens == config.DefaultListen {
		listens = "" // only the template's default
	}

	port, err := choosePort("page-port", g.f.pagePort, r.listen, listens, pagePort, 0)
	if err != nil {
		return err
	}
	secondPort, err := choosePort("gateway-port", g.f.gatewayPort, r.listen, c.Serve.ProxmoxListen, gatewayPort, port)
	if err != nil {
		return err
	}

	scheme, certificate := "http", ""
	if r.source != nil {
		scheme, certificate = "https", "cert_file: "+pagecert.CopyName+"\nkey_file: "+pagecert.CopyName
	}
	page, gateway := origin(scheme, r.name, port), origin(scheme, r.name, secondPort)
	switch {
	case r.proxy != "":
		page = r.proxy
		usual := origin("https", r.name, 8443)
		if page == c.Serve.URL {
			usual = cmp.Or(c.Host.Proxmox.WebURL, usual)
		}
		const question = "The proxy's second address, for Proxmox VE's page"
		if gateway, err = g.answerOr(ctx, "gateway-url", g.f.gatewayURL, question, usual, r.gatewayAddress); err != nil {
			return err
		}
		g.f.gatewayURL = gateway
		g.Say("Let the proxy forward all paths, and WebSockets:\n\n  %s  to  %s\n  %s  to  %s\n",
			page, origin("http", loopback, port), gateway,
			origin("http", loopback, secondPort))
	case r.own:
		gateway = origin(scheme, cmp.Or(r.nodeIP, r.name), secondPort) // people reach a stock node by its address
		g.explain(ownCertificateText, page, r.name, cmp.Or(g.person, "NAME"))
	case r.source == nil:
		g.explain("%s", withoutPhoneText)
	case !trusted(r.pair, g.Now()):
		g.Say("Warning: this machine doesn't trust the certificate. Phones only make a passkey\n" +
			"if the file has the whole chain, and they trust its authority.")
	}

	if err := g.checkNewAddress(ctx, page); err != nil {
		return err
	}

	g.route = r
	g.config.Set(yamledit.Word(net.JoinHostPort(r.listen, strconv.Itoa(port))), "listen")
	g.config.Set(certificate, "tls")
	g.config.Set(yamledit.Word(page), "serve", "url")
	g.config.Set("", "serve", "web")
	g.config.Set(yamledit.Word(net.JoinHostPort(r.listen, strconv.Itoa(secondPort))), "serve", "proxmox_listen")
	g.config.Set("", "serve", "proxmox_tls")
	g.config.Set(yamledit.Word(gateway), "host", "proxmox", "web_url")

	if c.TokensFile == "" {
		g.config.Set(yamledit.Word(filepath.Join(filepath.Dir(c.Store.Views), "tokens.yaml")), "tokens_file")
		if !g.fresh && !c.AuthenticatesCallers() {
			g.Say("From now on, programs need a token (writ token create). sudo writ needs none.")
		}
	}
	return nil
}

// checkNewAddress refuses to move the page away from people's passkeys, unless that is asked for. --yes isn't enough.
func (g *guide) checkNewAddress(ctx context.Context, page string) error {
	var losers []string
	doc := g.policy.Document()
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		if old, _ := g.conf.PageURL(); people.HasPasskey(doc.People[name], old) && !people.HasPasskey(doc.People[name], page) {
			losers = append(losers, name)
		}
	}
	if len(losers) == 0 || g.f.changeName {
		return nil
	}
	old, _ := g.conf.PageURL()
	problem := fmt.Sprintf("the passkeys of %s only work on %s, and the page would move to %s",
		strings.Join(losers, ", "), old, page)
	if g.asks {
		g.Say("Warning: %s. Everyone would need a new passkey (writ invite).", problem)
		if move, err := g.Confirm(ctx, "Move the page anyway?"); err != nil || move {
			return err
		}
	}
	return console.Usagef("nothing was changed: %s. To move it anyway, add --change-name", problem)
}

// choosePort returns the port of a flag, or else that of the address in use, or else the first free one from usual on.
func choosePort(flag string, given int, host, inUse string, usual, taken int) (int, error) {
	_, text, _ := net.SplitHostPort(inUse)
	current, _ := strconv.Atoi(text)
	canKeep := current != 0 && current != taken
	switch {
	case canKeep && (given == 0 || given == current):
		return current, nil // the service itself may be listening there
	case given != 0 && (given < 1024 || given > 65535):
		return 0, console.Usagef("--%s: %d is not from 1024 to 65535, the ports that the service may open", flag, given)
	case given != 0 && (given == taken || !config.IsFree(host, given)):
		return 0, console.Usagef("--%s: port %d is in use", flag, given)
	case given != 0:
		return given, nil
	}
	for port := usual; port < usual+100; port++ {
		// On all addresses, so that the port still works after the route has changed.
		if port != taken && config.IsFree("", port) {
			return port, nil
		}
	}
	return 0, console.Usagef("--%s is required: no port from %d to %d is free", flag, usual, usual+99)
}
