package doctor

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/internal/certchain"
)

// checkOwnCertificates checks when the service's certificates expire. checkListening reports those that can't be read.
func (dr *doctor) checkOwnCertificates() {
	for _, pair := range []config.TLS{dr.conf.TLS, dr.conf.Serve.ProxmoxTLS, dr.conf.Serve.EventsTLS} {
		if pair.CertFile == "" {
			continue
		}
		if cert, err := files.ReadKeyPair(pair.CertFile, pair.KeyFile); err == nil {
			dr.checkExpiry(pair.CertFile, certchain.FirstToExpire(certchain.Of(cert)))
		}
	}
}

// checkExpiry reports each certificate once.
func (dr *doctor) checkExpiry(where string, cert *x509.Certificate) {
	const check = "own certificate"
	const renew = "renew it, and find out why automatic renewal failed; the service loads new files within seconds"
	if slices.ContainsFunc(dr.certificates, cert.Equal) {
		return
	}
	dr.certificates = append(dr.certificates, cert)
	end := console.Time(cert.NotAfter)
	switch now := dr.now(); {
	case !now.Before(cert.NotAfter):
		dr.diagnosis.add(Fail, check, renew, "%s: expired on %s", where, end)
	case attention.ExpiresSoon(cert.NotBefore, cert.NotAfter, now):
		dr.diagnosis.add(Warn, check, renew, "%s: expires soon, on %s", where, end)
	default:
		dr.diagnosis.ok(check, "%s: valid until %s", where, end)
	}
}

// checkPage opens serve.url as a phone would. A failure is only a warning: this machine may have another DNS, route or
// list of authorities than people's devices.
func (dr *doctor) checkPage(ctx context.Context) {
	const check = "page"
	page := dr.conf.Serve.LinkedPage()
	if page == "" || dr.conf.Clients.Required {
		return
	}
	if _, _, err := dr.askReady(ctx); err != nil {
		dr.diagnosis.add(Warn, check, "start the service, and run writ doctor again",
			"serve.url: %s can't be checked while the service doesn't answer", page)
		return
	}

	dr.progress("open " + page)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: localenv.Dial}
	isOwn := dr.trustOwnCertificate(transport)
	cert, err := askHealth(ctx, transport, page)
	if cert != nil {
		dr.checkExpiry(page, cert)
	}

	if err == nil && isOwn {
		dr.diagnosis.ok(check, "%s answers with the node's own certificate, so browsers warn, and phones make no passkeys", page)
		return
	}
	if err == nil {
		dr.diagnosis.ok(check, "%s leads to writ", page)
		return
	}

	remedy := "links and passkeys need it: check its port against listen (" + dr.conf.Listen + "), and any proxy or firewall"
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		remedy = "links and passkeys need it: add the name to your DNS, or correct it"
	} else if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		remedy = "phones need a certificate for this name that they trust; ignore this if they trust its authority"
	}
	dr.diagnosis.add(Warn, check, remedy, "serve.url: %s doesn't lead to writ from this machine: %v", page, err)
}

// trustOwnCertificate reports whether the page has the certificate that this node made for itself, and lets a transport accept it.
// Only workstations need to resolve its name: the node takes the domain from resolv.conf, which /etc/hosts may not share.
func (dr *doctor) trustOwnCertificate(transport *http.Transport) bool {
	served, err := files.ReadKeyPair(dr.conf.TLS.CertFile, dr.conf.TLS.KeyFile)
	text, _ := files.ReadCertificates(filepath.Join(localenv.NodeFolder, "pve-ssl.pem")) // other machines have no such file
	if own, _ := pem.Decode(text); err != nil || own == nil || !bytes.Equal(own.Bytes, served.Leaf.Raw) {
		return false
	}
	roots := x509.NewCertPool()
	roots.AddCert(served.Leaf)
	transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(dr.conf.Listen)
		_, port, _ := net.SplitHostPort(address)
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(host, port))
	}
	return true
}

// askHealth checks that writ answers at an address. It also returns the certificate, if there is a trusted one.
func askHealth(ctx context.Context, transport *http.Transport, address string) (cert *x509.Certificate, err error) {
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/healthz", nil)
	if err != nil {
		return nil, err
	}

	browser := http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := browser.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return nil, failed.Err
	} else if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.TLS != nil {
		cert = certchain.OfLongest(resp.TLS.VerifiedChains)
	}
	var health httpapi.Health
	if json.NewDecoder(io.LimitReader(resp.Body, 4096)).Decode(&health) != nil || health.Status != "ok" {
		return cert, fmt.Errorf("another server answers there (%s)", resp.Status)
	}
	return cert, nil
}
