//go:build slow || long

package kills_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// A databaseCluster is a separate writ pvesim process that is never killed. Its interface below /sim/
// reports what really happened.
type databaseCluster struct {
	URL          string            `json:"url"`
	URLs         map[string]string `json:"urls"`
	TokenID      string            `json:"token_id"`
	SecretFile   string            `json:"token_secret_file"`
	User         string            `json:"user"`
	PasswordFile string            `json:"password_file"`
	RootFile     string            `json:"root_password_file"`

	t        *testing.T
	people   *proxmox.Host // for reading what people sign
	plugged  int           // disks
	client   http.Client
	held     []int     // faults that may hold requests
	released time.Time // when the last one was released
	injected map[string]int
	seen     int // effects before the first order
	asked    int // requests before that
}

func startCluster(t *testing.T, program, dir string) *databaseCluster {
	t.Helper()
	c := &databaseCluster{
		t: t, client: http.Client{Timeout: 30 * time.Second, Transport: writtest.Client.Transport}, injected: make(map[string]int),
	}
	cmd := exec.Command(program, "pvesim", "--json", "--http", "--listen-each", "--nodes", "pve1,pve2", "--guests", "0",
		"--task-time", "4ms", "--dir", dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(out).ReadBytes('\n')
	if err != nil {
		t.Fatalf("the simulated cluster does not start: %v", err)
	}
	if err := json.Unmarshal(line, c); err != nil {
		t.Fatalf("can't parse the simulated cluster's output %q: %v", line, err)
	}
	c.people, err = proxmox.New(proxmox.Config{
		BaseURL: c.URL, Nodes: c.URLs, TokenID: c.TokenID, Secret: api.Secret(c.read(c.SecretFile)),
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.people.Close)
	return c
}

// read returns the first line of a file.
func (c *databaseCluster) read(path string) string {
	c.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// sim uses the simulator's own interface.
func (c *databaseCluster) sim(method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r, err := http.NewRequest(method, c.URL+"/sim/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	got, err := c.client.Do(r)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	data, err := io.ReadAll(got.Body)
	switch {
	case err != nil:
		return err
	case got.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s %s", method, path, got.Status, data)
	case out == nil:
		return nil
	}
	return json.Unmarshal(data, out)
}

func (c *databaseCluster) mustSim(method, path string, in, out any) {
	c.t.Helper()
	if err := c.sim(method, path, in, out); err != nil {
		c.t.Fatal(err)
	}
}

func (c *databaseCluster) guests() (all []pvesim.Guest) {
	c.t.Helper()
	c.mustSim(http.MethodGet, "guests", nil, &all)
	return all
}

func (c *databaseCluster) effects() (all []cluster.Effect) {
	c.t.Helper()
	c.mustSim(http.MethodGet, "effects", nil, &all)
	return all
}

func (c *databaseCluster) requests() (all []pvesim.RequestRecord) {
	c.t.Helper()
	c.mustSim(http.MethodGet, "requests", nil, &all)
	return all
}

// faultJSON is a fault as the simulated cluster's HTTP interface takes it.
type faultJSON map[string]any

// faults are what can go wrong with the cluster during the test.
var faults = []struct {
	name  string
	fault faultJSON
	// launch: it affects requests that carry out ops.
	launch bool
}{
	{"request lost", faultJSON{"kind": "cut"}, true},
	{"reply lost", faultJSON{"kind": "cut", "after": true, "times": 2}, true},
	{"reply timed out", faultJSON{"kind": "answer", "status": 596, "reason": "Connection timed out", "after": true}, true},
	{"request delivered twice", faultJSON{"kind": "repeat", "delay": "150ms", "times": 2}, true},
	{"request held on arrival", faultJSON{"kind": "hold", "point": cluster.PointArrival, "times": 2}, true},
	{"request held in the queue", faultJSON{"kind": "hold", "point": cluster.PointQueue, "times": 2}, true},
	{"request held before the fork", faultJSON{"kind": "hold", "point": cluster.PointFork, "times": 2}, true},
	{"reply held", faultJSON{"kind": "hold", "point": cluster.PointReply, "times": 2}, true},
	{"reply of a new token lost", faultJSON{"kind": "cut", "method": "POST", "path": "/access/users/*/token/*", "after": true}, false},
	{"worker killed at its start", faultJSON{"kind": "task-kill", "stage": cluster.StageStart}, false},
	{"worker killed before it frees a volume", faultJSON{"kind": "task-kill", "stage": cluster.StageFree + "0"}, false},
	{"worker killed before it frees the second", faultJSON{"kind": "task-kill", "stage": cluster.StageFree + "1"}, false},
	{"worker killed before it takes the configuration away", faultJSON{"kind": "task-kill", "stage": cluster.StageUnlink}, false},
	{"worker killed before it starts or stops a guest", faultJSON{"kind": "task-kill", "stage": cluster.StageAct}, false},
	{"worker killed between stop and start", faultJSON{"kind": "task-kill", "stage": cluster.StageUp}, false},
	{"worker killed at a volume's snapshot", faultJSON{"kind": "task-kill", "stage": cluster.StageVolume + "0"}, false},
	{"worker killed before it unpacks a backup", faultJSON{"kind": "task-kill", "stage": cluster.StageExtract}, false},
	{"worker killed before there is a backup", faultJSON{"kind": "task-kill", "stage": cluster.StageStore}, false},
	{"worker killed before it takes a pool down", faultJSON{"kind": "task-kill", "stage": cluster.StageDestroy}, false},
	{"worker killed at the end", faultJSON{"kind": "task-kill", "stage": cluster.StageEnd}, false},
	{"worker slow", faultJSON{"kind": "task-delay", "stage": cluster.StageStart, "delay": "700ms", "times": 3}, false},
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// harm activates a fault. Faults of launches affect the requests of the next order.
func (c *databaseCluster) harm(rng *rand.Rand, coming pairing) {
	c.t.Helper()
	f := faults[rng.IntN(len(faults))]
	c.injected[f.name]++
	in := maps.Clone(f.fault)
	if f.launch {
		r := coming.about.Requests[coming.on]
		// Ids of backups contain a slash.
		in["method"], in["path"] = r.Method, placeholder.ReplaceAllString(strings.ReplaceAll(r.Path, "{volume}", "**"), "*")
	}
	var made struct{ ID int }
	c.mustSim(http.MethodPost, "faults", in, &made)
	if in["kind"] == string(cluster.FaultHold) {
		c.held = append(c.held, made.ID)
	}
}

// release lets some or all held requests continue.
func (c *databaseCluster) release(rng *rand.Rand, all bool) {
	c.t.Helper()
	var still []int
	for _, id := range c.held {
		if !all && rng.IntN(2) == 0 {
			still = append(still, id)
			continue
		}
		c.mustSim(http.MethodPost, fmt.Sprintf("faults/%d/release", id), nil, nil)
		c.released = time.Now()
	}
	c.held = still
}

// calm removes all faults and releases all requests.
func (c *databaseCluster) calm() {
	c.t.Helper()
	c.release(nil, true)
	var all []struct{ ID int }
	c.mustSim(http.MethodGet, "faults", nil, &all)
	for _, f := range all {
		c.mustSim(http.MethodDelete, fmt.Sprintf("faults/%d", f.ID), nil, nil)
	}
}

// lateBy is how long a released request may take to check the guest's protection.
const lateBy = time.Second

// still reports whether no request is held or on its way.
func (c *databaseCluster) still() bool { return len(c.held) == 0 && time.Since(c.released) > lateBy }

// pastTasks gives each node a task history that starts before the test. Without one, recovery
// couldn't prove that no task ran.
func (c *databaseCluster) pastTasks() {
	c.t.Helper()
	for node := range c.URLs {
		var g pvesim.Guest
		c.mustSim(http.MethodPost, "guests", pvesim.Guest{Node: node}, &g)
		c.mustSim(http.MethodPost, "nodes/"+node, map[string]any{"skew": "-1h"}, nil)
		var upid string
		c.pve(node, http.MethodPost, fmt.Sprintf("/nodes/%s/qemu/%d/status/start", node, g.VMID), &upid)
		var task struct{ Status string }
		for task.Status != "stopped" {
			c.pve(node, http.MethodGet, "/nodes/"+node+"/tasks/"+url.PathEscape(upid)+"/status", &task)
		}
		c.mustSim(http.MethodPost, "nodes/"+node, map[string]any{"skew": "0s"}, nil)
	}
	c.seen, c.asked = len(c.effects()), len(c.requests())
}

// pve calls the API of Proxmox VE as an administrator.
func (c *databaseCluster) pve(node, method, path string, out any) {
	c.t.Helper()
	r, err := http.NewRequest(method, c.URLs[node]+"/api2/json"+path, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken="+c.TokenID+"="+c.read(c.SecretFile))
	got, err := c.client.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer got.Body.Close()
	if err := json.NewDecoder(got.Body).Decode(&struct{ Data any }{out}); err != nil || got.StatusCode != http.StatusOK {
		c.t.Fatalf("%s %s: %s, %v", method, path, got.Status, err)
	}
}
