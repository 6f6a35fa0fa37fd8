//go:build slow || long

package service

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

// readerToken returns the service's own API token.
func readerToken(c *config.Config) string {
	conf, _ := pvehost.Settings(c)
	return conf.TokenID + "=" + string(conf.Secret)
}

func TestGatewayEvictsSlowUnauthenticatedClients(t *testing.T) {
	defer func(n int) { maxGatewayConnections = n }(maxGatewayConnections)
	maxGatewayConnections = 8
	c := testConfig(t)
	c.Serve.ProxmoxListen = "127.0.0.1:0"
	s, err := startTest(t, c)
	if err != nil {
		t.Fatal(err)
	}
	defer sitetest.Stop(t, s)
	var open []net.Conn
	defer func() {
		for _, conn := range open {
			conn.Close()
		}
	}()
	connect := func(sent string) net.Conn {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.GatewayURL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, conn)
		_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
		_, _ = io.WriteString(conn, sent)
		return conn
	}
	ask := "GET /api2/json/version HTTP/1.1\r\nHost: x\r\nAuthorization: PVEAPIToken=" + readerToken(c) + "\r\n\r\n"
	known := connect(ask)
	answers := bufio.NewReader(known)
	answered := func() {
		t.Helper()
		resp, err := http.ReadResponse(answers, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, _ = io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK {
			t.Fatal(resp.Status)
		}
	}
	answered()
	for i := range 5 * maxGatewayConnections {
		connect([]string{"", "GET /api2", "POST /api2/json/nodes/pve1/qemu HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n"}[i%3])
	}
	if status := sitetest.AskGateway(t, "GET", s.GatewayURL+"/api2/json/version", readerToken(c)); status != "200 OK" {
		t.Errorf("a new connection: %s", status)
	}
	_, _ = io.WriteString(known, ask)
	answered()
}

func TestGatewayReloadsClients(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		c.Serve.ProxmoxListen = "127.0.0.1:0"
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		id, secret, _ := strings.Cut(readerToken(c), "=")
		made, own := config.NewGatewayToken("reader", id, secret, time.Now())
		if err := c.ChangeGatewayClients(func(f *config.GatewayClients) error { f.Clients = append(f.Clients, made); return nil }); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(20 * time.Second); ; {
			status := sitetest.AskGateway(t, "GET", s.GatewayURL+"/api2/json/version", id+"="+own)
			if status == "200 OK" {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("the gateway rejects the new token: %s", status)
			}
		}
		direct, err := url.JoinPath(c.Host.Proxmox.URL, "/api2/json/version")
		if err != nil {
			t.Fatal(err)
		}
		if status := sitetest.AskGateway(t, "GET", direct, id+"="+own); status != "401 Authentication failed!" {
			t.Errorf("the host accepts the gateway's token: %s", status)
		}
	})
}
