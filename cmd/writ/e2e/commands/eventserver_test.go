//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"crypto/tls"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
)

func TestStartUsesRenewedCertificate(t *testing.T) {
	ledger := filepath.Join(filepath.Dir(sitetest.New(t, t.TempDir())), "ledger")
	store, err := pebblestore.Open(ledger, pebblestore.Options{})
	must(t, err)
	defer store.Close()
	renewed, err := tls.LoadX509KeyPair(writtest.Certificate(t))
	must(t, err)
	var access config.EventAccess
	access.Cert, access.Key = writtest.Certificate(t)
	conf := esdbserver.Config{Store: store, TLS: &tls.Config{
		MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &renewed, nil },
	}}
	server, err := eventserver.Start("127.0.0.1:0", conf, access)
	must(t, err)
	defer func() {
		stop, cancel := context.WithCancel(t.Context())
		cancel()
		_ = server.Stop(stop) // all clients have disconnected
	}()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}}
	conn, err := dialer.DialContext(t.Context(), "tcp", server.Addr)
	must(t, err)
	defer conn.Close()
	if c, ok := conn.(*tls.Conn); !ok || !bytes.Equal(c.ConnectionState().PeerCertificates[0].Raw, renewed.Certificate[0]) {
		t.Error("another certificate is shown than the service's")
	}
}
