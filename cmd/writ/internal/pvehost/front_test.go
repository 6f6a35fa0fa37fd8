//go:build slow || long

package pvehost

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestTransportChecksCertificateOfEachAddress(t *testing.T) {
	serve := func() *httptest.Server {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s
	}
	usual, other := serve(), serve()
	host, err := New(proxmox.Config{
		BaseURL: usual.URL, Nodes: map[string]string{"pve2": other.URL}, TokenID: "writ@pve!writ", Secret: "secret",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := NewTransport(host, func(address string) *tls.Config {
		trusted := x509.NewCertPool()
		if address == other.Listener.Addr().String() {
			trusted.AddCert(other.Certificate())
		}
		return &tls.Config{RootCAs: trusted}
	})
	defer transport.Close()

	client := &http.Client{Transport: transport}
	if _, err := client.Get(other.URL); err != nil {
		t.Errorf("the trusted address: %v", err)
	}
	if _, err := client.Get(usual.URL); !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("the same certificate at another address: got %v, want it rejected", err)
	}
}

func TestCommandChoosesFrontOnce(t *testing.T) {
	var asked atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer node.Close()
	t.Setenv("WRIT_HOST_PROXMOX_URL", node.URL)
	t.Setenv("WRIT_HOST_PROXMOX_NODES", "{pve1: '"+node.URL+"', pve2: '"+node.URL+"'}")
	t.Setenv("WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE", writtest.File(t, "secret", "secret\n"))

	var flags Flags
	flags.Register(new(cobra.Command))
	flags.Config = writtest.File(t, "writ.yaml", writtest.Config)
	for range 2 {
		host, err := flags.Open()
		if err != nil {
			t.Fatal(err)
		}
		host.ActiveFront(t.Context())
		host.Close()
	}
	if got := asked.Load(); got != 1 {
		t.Errorf("the usual node was checked %d times, want once", got)
	}
}
