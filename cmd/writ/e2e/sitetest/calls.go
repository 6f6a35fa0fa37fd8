package sitetest

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// AskGateway sends a request with an API token.
func AskGateway(t *testing.T, method, address, secret string) (status string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken="+secret)
	resp, err := writtest.Client.Transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.Status
}

// HostCalls are the requests that reached the host.
type HostCalls struct {
	Mu  sync.Mutex
	all []string // guarded by mu
	// Changes are terraform's writes, except for those by which the gateway identifies it.
	Changes []string
	Arrives func() // called when one of these arrives; optional

	// Sees is called with each request, if it is set.
	Sees func(pvesim.Request)
}

func (c *HostCalls) Note(r pvesim.Request) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.all = append(c.all, r.Method+" "+r.Path+"?"+r.Query)
	if c.Sees != nil {
		c.Sees(r)
	}

	path := strings.TrimPrefix(r.Path, "/api2/json")
	if r.Method != http.MethodGet && path != "/version" && strings.Contains(r.Header.Get("Authorization"), "terraform@pve!") {
		c.Changes = append(c.Changes, r.Method+" "+strings.TrimSuffix(path, "/"))
		if c.Arrives != nil {
			c.Arrives()
		}
	}
}

// Take returns the requests since the last call.
func (c *HostCalls) Take() []string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	all := c.all
	c.all = nil
	return all
}

// An Answer is a response as a tool reads it.
type Answer struct {
	Status string
	Data   json.RawMessage
	Errors map[string]string
}

func (a Answer) Text() string {
	var s string
	_ = json.Unmarshal(a.Data, &s)
	return s
}

// A PageAnswer is a response as the page reads it.
type PageAnswer struct {
	Success int
	Data    json.RawMessage
	Message string
	Header  http.Header
	Body    string
}

func (a PageAnswer) Text() string { return Answer{Data: a.Data}.Text() }

const (
	// SetupsPowerRule is the rule that setup writes if stopping needs no approval.
	SetupsPowerRule     = "[{classes: [guest-stop, guest-shutdown, guest-reboot, guest-reset], on: {vmids: [100-999999999]}}]"
	MostReadsBeforeStop = 4
)

// HangStorageAndNode makes node pve2 hang, and every read of a node's storages.
func HangStorageAndNode(tb testing.TB, sim *pvesim.Sim) {
	tb.Helper()
	for _, path := range []string{"/nodes/*/storage", "/nodes/*/storage/**"} {
		hold, err := sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: "GET", Path: path, Times: -1})
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { hold.Remove(); hold.Release() })
	}
	if err := sim.Node("pve2", pvesim.NodeControl{Proxy: cluster.Hanging, Daemon: cluster.Hanging}); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = sim.Node("pve2", pvesim.NodeControl{Proxy: cluster.Serving, Daemon: cluster.Serving}) })
}

func IsHostsTask(upid string) bool {
	u, err := gateway.ParseUPID(upid)
	return err == nil && !u.Ours()
}

// ReadsBeforeStop counts the requests that the host got before a stop.
func ReadsBeforeStop(calls []string) int {
	return slices.IndexFunc(calls, func(c string) bool { return strings.Contains(c, "/status/stop") })
}
