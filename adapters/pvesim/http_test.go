package pvesim_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// serve starts a cluster on real sockets, without delays.
func serve(t *testing.T, l pvesim.Listen) (*pvesim.Sim, *pvesim.Server) {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{Nodes: []string{"pve1", "pve2"}, AuthDelay: -1})
	must(t, err)
	if _, err := sim.AddToken(admin, pvesim.Token{Secret: labSecret}); err != nil {
		t.Fatal(err)
	}
	l.Addr = "127.0.0.1:0"
	sv, err := sim.Start(l)
	must(t, err)
	t.Cleanup(func() {
		sim.Close()
		if err := sv.Close(); err != nil {
			t.Error(err)
		}
	})
	return sim, sv
}

// TestBytesOnTheWire compares whole replies with recorded ones.
func TestBytesOnTheWire(t *testing.T) {
	_, sv := serve(t, pvesim.Listen{Plain: true})
	auth := "Authorization: PVEAPIToken=" + admin + "=" + labSecret + "\r\n"
	stamp := regexp.MustCompile(`(Date|Expires): [^\r]+`)
	head := func(status string, more ...string) string {
		return "HTTP/1.1 " + status + "\r\nCache-Control: max-age=0\r\nConnection: close\r\n" + strings.Join(more, "") +
			"Date: …\r\nExpires: …\r\nPragma: no-cache\r\nServer: pve-api-daemon/3.0\r\n\r\n"
	}
	jsonType := "Content-Type: application/json;charset=UTF-8\r\n"
	length := func(n int) string { return fmt.Sprintf("Content-Length: %d\r\n", n) }
	cases := map[string]struct{ request, want string }{
		"no credentials": {"GET /api2/json/version HTTP/1.1\r\nHost: x\r\n\r\n", head("401 No ticket")},
		"bad parameter": {
			"GET /api2/json/nodes/pve1/tasks?limit=abc HTTP/1.1\r\nHost: x\r\n" + auth + "\r\n",
			head("400 Parameter verification failed.", length(121), jsonType) +
				`{"data":null,"errors":{"limit":"type check ('integer') failed - got 'abc'"},"message":"Parameter verification failed.\n"}`,
		},
		"missing guest": {
			"GET /api2/json/nodes/pve1/qemu/4242/config HTTP/1.1\r\nHost: x\r\n" + auth + "\r\n",
			head("500 Configuration file 'nodes/pve1/qemu-server/4242.conf' does not exist", length(96), jsonType) +
				`{"data":null,"message":"Configuration file 'nodes/pve1/qemu-server/4242.conf' does not exist\n"}`,
		},
		"chunked body": {
			"PUT /api2/json/nodes/pve1/qemu/100/config HTTP/1.1\r\nHost: x\r\n" + auth + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
			head("501 chunked transfer encoding not supported", length(39)) + "chunked transfer encoding not supported",
		},
		"DELETE with a body": {
			"DELETE /api2/json/nodes/pve1/qemu/100 HTTP/1.1\r\nHost: x\r\n" + auth + "Content-Length: 7\r\n\r\npurge=1",
			head("501 Unexpected content for method 'DELETE'", length(38)) + "Unexpected content for method 'DELETE'",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var d net.Dialer
			conn, err := d.DialContext(t.Context(), "tcp", strings.TrimPrefix(sv.URL, "http://"))
			must(t, err)
			defer conn.Close()
			if _, err := io.WriteString(conn, c.request); err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(conn)
			must(t, err)
			check(t, "reply", stamp.ReplaceAllString(string(got), "$1: …"), c.want)
		})
	}
}

func TestTLSOfEachNode(t *testing.T) {
	sim, sv := serve(t, pvesim.Listen{EachNode: true})
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(sv.CAPEM) {
		t.Fatal("CA: got no certificate, want one")
	}
	var seen string
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		RootCAs: roots, MinVersion: tls.VersionTLS12, VerifyConnection: func(cs tls.ConnectionState) error {
			sum := sha256.Sum256(cs.PeerCertificates[0].Raw)
			seen = strings.ToUpper(strings.TrimSuffix(strings.ReplaceAll(fmt.Sprintf("% x", sum), " ", ":"), ":"))
			return nil
		},
	}}}
	ask := func(node string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(t.Context(), "GET", sv.URLs[node]+"/api2/json/nodes/pve1/tasks", nil)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "PVEAPIToken="+admin+"="+labSecret)
		return client.Do(req)
	}
	for _, node := range []string{"pve1", "pve2"} {
		resp, err := ask(node)
		must(t, err)
		check(t, node+": status", resp.StatusCode, 200)
		_ = resp.Body.Close()
		check(t, node+": fingerprint", seen, sv.Fingerprints[node])
	}
	down := func(up bool) {
		must(t, sim.Node("pve2", pvesim.NodeControl{Up: new(up)}))
	}
	down(false)
	var op *net.OpError
	resp, err := ask("pve2")
	if err == nil {
		_ = resp.Body.Close()
	}
	if !errors.As(err, &op) || op.Op != "dial" {
		t.Errorf("node down: got %v, want the connection refused", err)
	}
	down(true)
	resp, err = ask("pve2")
	if err != nil {
		t.Fatalf("node up again: got %v, want a reply", err)
	}
	_ = resp.Body.Close()
}

func TestCutReplyBreaksTheConnection(t *testing.T) {
	sim, sv := serve(t, pvesim.Listen{Plain: true})
	if _, err := sim.AddGuest(pvesim.Guest{VMID: 105}); err != nil {
		t.Fatal(err)
	}
	if _, err := sim.Inject(cluster.Fault{Kind: cluster.FaultCut, After: true}); err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), "DELETE", sv.URL+"/api2/json"+del105, nil)
	must(t, err)
	req.Header.Set("Authorization", "PVEAPIToken="+admin+"="+labSecret)
	resp, err := http.DefaultClient.Do(req)
	if !errors.Is(err, io.EOF) {
		t.Errorf("reply: got %v, want EOF", err)
	}
	if err == nil {
		_ = resp.Body.Close()
	}
	if _, there := sim.Guest(105); there {
		t.Error("guest: got it still there, want it destroyed")
	}
}

// Closing the server breaks the connection of a held request and waits for its handler, but the request continues.
func TestServerCloseLeavesTheRequestRunning(t *testing.T) {
	sim, sv := serve(t, pvesim.Listen{Plain: true})
	if _, err := sim.AddGuest(pvesim.Guest{VMID: 105}); err != nil {
		t.Fatal(err)
	}
	hold, err := sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointFork})
	must(t, err)
	req, err := http.NewRequestWithContext(t.Context(), "DELETE", sv.URL+"/api2/json"+del105, nil)
	must(t, err)
	req.Header.Set("Authorization", "PVEAPIToken="+admin+"="+labSecret)
	failed := make(chan error)
	go func() {
		resp, err := http.DefaultClient.Do(req)
		if err == nil {
			_ = resp.Body.Close()
		}
		failed <- err
	}()
	<-hold.Reached()
	must(t, sv.Close())
	if err := <-failed; err == nil {
		t.Error("caller: got a reply, want a broken connection")
	}
	if _, there := sim.Guest(105); !there {
		t.Error("guest while held: got none, want it")
	}
	hold.Release()
	if _, there := sim.Guest(105); there {
		t.Error("guest after release: got it, want none")
	}
}

// Uses package time.
func TestUnauthorizedTakesThreeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := pvesim.New(pvesim.Options{})
		must(t, err)
		began := time.Now()
		got := sim.Do(t.Context(), request("GET", "/nonexist", "", ""))
		check(t, "status", got.Status, 401)
		check(t, "delay", time.Since(began), 3*time.Second)

		// One caller gives up, and one waits when the cluster ends.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		check(t, "given up", sim.Do(ctx, request("GET", "/version", "", "")).Cut, true)
		waiting := make(chan pvesim.Response)
		go func() { waiting <- sim.Do(t.Context(), request("GET", "/version", "", "")) }()
		synctest.Wait()
		sim.Close()
		check(t, "closed", (<-waiting).Cut, true)
		check(t, "after the end", sim.Do(t.Context(), request("GET", "/version", admin, "")).Cut, true)
	})
}

// A recorder has no connection, so it gets an ordinary reply.
func TestHandlerWithoutConnection(t *testing.T) {
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	must(t, err)
	defer sim.Close()
	w := httptest.NewRecorder()
	sim.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/api2/json/version", nil))
	check(t, "status", w.Code, 401)
}
