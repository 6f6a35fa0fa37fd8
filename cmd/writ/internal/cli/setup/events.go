package setup

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// This file turns on the event stream for EventStoreDB clients. Subscribers read writs that can still be submitted, so they get
// a password, even on this machine. Clients only send one over TLS. The stream has its own certificate, because the page may have
// none, and because a subscriber's copy of the authority must outlast the page's renewals.

const (
	eventsPort = 2113
	eventsUser = "reader"

	eventsPasswordName    = "events-password"
	eventsCertificateName = "events-certificate.pem" // with its authority's certificate, and its key
	eventsAuthorityName   = "events-ca.pem"          // for subscribers
)

// parseEvents parses --events. The port is 0 unless one is named.
func parseEvents(typed string) (port int, on bool, err error) {
	switch strings.ToLower(typed) {
	case "yes":
		return 0, true, nil
	case "no", none:
		return 0, false, nil
	}
	if port, err = strconv.Atoi(typed); err != nil || port < 1024 || port > 65535 {
		return 0, false, fmt.Errorf("%q is neither yes, nor no, nor a port from 1024 to 65535", typed)
	}
	return port, true, nil
}

// planEvents puts --events into the configuration. It keeps a password and a certificate that still work.
func (g *guide) planEvents() error {
	given, on, _ := parseEvents(g.f.events) // checkAnswers has checked it
	if !on {
		for _, key := range []string{"events_listen", "events_user", "events_password_file", "events_tls"} {
			g.config.Set("", "serve", key)
		}
		return nil
	}
	if g.conf.Store.Remote() {
		return console.Usagef("--events: the ledger is in EventStoreDB, so subscribers connect to that database: see docs/subscribers.md")
	}

	c, err := g.loadDraft() // with the answer about the page
	if err != nil {
		return err
	}

	s := c.Serve
	host, _, _ := net.SplitHostPort(cmp.Or(s.EventsListen, c.Listen))
	port, err := choosePort("events", given, host, s.EventsListen, eventsPort, 0)
	if err != nil {
		return err
	}
	c.Serve.EventsListen = net.JoinHostPort(host, strconv.Itoa(port))
	if c.Serve.EventsListen != s.EventsListen {
		g.config.Set(yamledit.Word(c.Serve.EventsListen), "serve", "events_listen")
	}

	if s.EventsListen != "" && filepath.Base(s.EventsTLS.CertFile) != eventsCertificateName {
		return nil // people have set the stream up themselves
	}
	if s.EventsUser == "" || files.Missing(s.EventsPasswordFile) {
		g.config.Set(cmp.Or(s.EventsUser, eventsUser), "serve", "events_user")
		g.config.Set(g.planSecret(g.eventFiles, eventsPasswordName, rand.Text()), "serve", "events_password_file")
	}

	name := eventsHost(c)
	if pair, err := files.ReadKeyPair(s.EventsTLS.CertFile, s.EventsTLS.KeyFile); err == nil &&
		pagecert.Check(pair, name, g.Now().Add(90*24*time.Hour)) == nil {
		return nil
	}

	certificate, err := newEventsCertificate(name, g.Now())
	path := g.planSecret(g.eventFiles, eventsCertificateName, certificate)
	g.config.Set("cert_file: "+path+"\nkey_file: "+path, "serve", "events_tls")
	return err
}

// eventsHost returns the name or address under which subscribers reach the stream.
func eventsHost(c *config.Config) string {
	host, _, _ := net.SplitHostPort(c.Serve.EventsListen)
	switch ip := net.ParseIP(host); {
	case host == loopback:
		return "localhost"
	case host != "" && !ip.IsUnspecified():
		return host
	}
	machine, _ := os.Hostname() // it is only the last resort
	if c.Serve.ProxmoxListen != "" {
		return cmp.Or(config.HostOf(c.Host.Proxmox.WebURL), config.HostOf(c.Serve.URL), machine)
	}
	return cmp.Or(config.HostOf(c.Serve.URL), machine)
}

// newEventsCertificate returns a certificate, that of its authority, and its key. The authority's key is dropped, so a subscriber
// that trusts the authority trusts no other server.
func newEventsCertificate(name string, now time.Time) (string, error) {
	authorityKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}

	from, until := now.Add(-24*time.Hour), now.AddDate(10, 0, 0)
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: "writ events " + name}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: until,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.ParseIP(loopback)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(name); ip != nil {
		server.IPAddresses = append(server.IPAddresses, ip)
	} else if name != "localhost" {
		server.DNSNames = append(server.DNSNames, name)
	}

	root, rootErr := x509.CreateCertificate(rand.Reader, authority, authority, authorityKey.Public(), authorityKey)
	leaf, leafErr := x509.CreateCertificate(rand.Reader, server, authority, key.Public(), authorityKey)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	text := pemText("CERTIFICATE", leaf) + pemText("CERTIFICATE", root) + pemText("PRIVATE KEY", private)
	return strings.TrimSpace(text), errors.Join(rootErr, leafErr, keyErr)
}

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// connectionString returns what subscribers need. It writes the authority's file each time, because backups don't hold that.
func (g *guide) connectionString() (string, error) {
	s := g.conf.Serve
	_, port, _ := net.SplitHostPort(s.EventsListen)
	u := url.URL{Scheme: "esdb", Host: net.JoinHostPort(eventsHost(g.conf), port), RawQuery: "tls=false"}
	if s.EventsUser != "" {
		text, err := files.ReadText(s.EventsPasswordFile, 1<<10)
		if err != nil {
			return "", err
		}
		password, _, _ := strings.Cut(string(text), "\n")
		u.User = url.UserPassword(s.EventsUser, password)
	}

	if s.EventsTLS.CertFile != "" {
		u.RawQuery = "tls=true"
	}
	if filepath.Base(s.EventsTLS.CertFile) != eventsCertificateName {
		return u.String(), nil
	}

	pair, err := files.ReadKeyPair(s.EventsTLS.CertFile, s.EventsTLS.KeyFile)
	if err != nil {
		return "", err
	}
	path, err := filepath.Abs(filepath.Join(filepath.Dir(g.f.config), eventsAuthorityName))
	if err != nil {
		return "", err
	}
	if authority := pemText("CERTIFICATE", pair.Certificate[len(pair.Certificate)-1]); !files.Holds(path, authority) {
		err = files.ReplaceWithMode(path, []byte(authority), 0o644) // it is public
	}
	u.RawQuery += "&tlsCAFile=" + (&url.URL{Path: path}).EscapedPath()
	return u.String(), err
}
