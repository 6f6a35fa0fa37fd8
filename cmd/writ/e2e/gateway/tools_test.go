//go:build slow || long

package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/op"
)

// newToolWorld returns a world for third-party tools, which use TLS.
func newToolWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t)
	certFile, keyFile := writtest.Certificate(t)
	w.Conf.Serve.ProxmoxTLS = config.TLS{CertFile: certFile, KeyFile: keyFile}
	w.Start()
	return w
}

// systemPython returns Debian's Python, which must have some modules.
func systemPython(t *testing.T, modules, packages string) string {
	t.Helper()
	const python = "/usr/bin/python3"
	if exec.CommandContext(t.Context(), python, "-c", "import "+modules).Run() == nil {
		return python
	}
	t.Fatalf("%s can't import %s: install %s", python, modules, packages)
	return ""
}

// countDestroyed counts the destroyed guests.
func countDestroyed(w *servicetest.World) (n int) {
	for _, e := range w.Sim.Effects() {
		if e.Kind == cluster.GuestDestroyed {
			n++
		}
	}
	return n
}

// ansible runs modules as Ansible does on a managed machine.
type ansible struct {
	w      *servicetest.World
	python string
}

type ansibleResult struct {
	Changed, Failed bool
	Msg             string
}

func (a ansible) run(module string, args map[string]any) ansibleResult {
	t := a.w.T
	t.Helper()
	all := map[string]any{
		"api_host": strings.TrimPrefix(a.w.Gateway, "https://"),
		"api_user": "terraform@pve", "api_token_id": "tf", "api_token_secret": "secret",
		"validate_certs": false, "node": "pve1", "proxmox_default_behavior": "no_defaults",
	}
	for name, value := range args {
		all[name] = value
	}
	text, err := json.Marshal(map[string]any{"ANSIBLE_MODULE_ARGS": all})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), a.python, "-W", "ignore", "-m",
		"ansible_collections.community.general.plugins.modules."+module, writtest.File(t, "args.json", string(text)))
	out, err := cmd.Output()
	var r ansibleResult
	if bad := json.Unmarshal(out, &r); bad != nil {
		t.Fatalf("%s: %v, %v; it printed\n%s", module, err, bad, out)
	}
	t.Logf("%s %v: %+v", module, args, r)
	return r
}

// Ansible reports the pending approval when its timeout ends. Its next run finds the guest gone.
func TestWithAnsible(t *testing.T) {
	t.Parallel()
	python := systemPython(t, "ansible_collections.community.general.plugins.modules.proxmox_kvm, proxmoxer",
		"ansible and python3-proxmoxer")
	w := newToolWorld(t)
	a := ansible{w, python}
	template := pvesim.Volume{VolID: "local:vztmpl/bb_1.0_amd64.tar.gz", Node: "pve1", Size: 1 << 20}
	if err := w.Sim.AddVolume(template); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		module       string
		make, absent map[string]any
	}{
		{"proxmox_kvm", map[string]any{"vmid": 910, "name": "ci", "memory": 64}, map[string]any{"vmid": 910}},
		{
			"proxmox",
			map[string]any{
				"vmid": 920, "hostname": "ct", "ostemplate": "local:vztmpl/bb_1.0_amd64.tar.gz", "disk": "local:1", "password": "secret",
			},
			map[string]any{"vmid": 920},
		},
	} {
		c.make["state"], c.absent["state"], c.absent["timeout"] = "present", "absent", 1
		if r := a.run(c.module, c.make); r.Failed || !r.Changed {
			t.Fatalf("%s makes a guest: %+v", c.module, r)
		}
		gone := countDestroyed(w)
		for range 2 {
			if r := a.run(c.module, c.absent); !r.Failed || !strings.Contains(r.Msg, "waiting for approval: writ approve") {
				t.Errorf("%s, while people are asked: %+v", c.module, r)
			}
		}
		if len(w.Requests()) != 1 || countDestroyed(w) != gone {
			t.Fatalf("%s: %d requests, %d guests destroyed", c.module, len(w.Requests()), countDestroyed(w)-gone)
		}
		approveAll(w)
		if r := a.run(c.module, c.absent); r.Failed || r.Changed || countDestroyed(w) != gone+1 {
			t.Errorf("%s, afterwards: %+v; %d guests destroyed", c.module, r, countDestroyed(w)-gone)
		}
	}
	w.AllowOwn(5, op.GuestDestroy)
	if r := a.run("proxmox_kvm", map[string]any{"vmid": 911, "state": "absent", "timeout": 1}); !r.Failed {
		t.Errorf("what it has not made, under a standing order: %+v", r)
	}
	if r := a.run("proxmox_kvm", map[string]any{"vmid": 912, "name": "ci", "memory": 64, "state": "present"}); r.Failed {
		t.Fatalf("%+v", r)
	}
	if r := a.run("proxmox_kvm", map[string]any{"vmid": 912, "state": "absent"}); r.Failed || !r.Changed {
		t.Errorf("what it has made, under a standing order: %+v", r)
	}
	// The module waits for a task that has ended as OK, and for no other.
	stickVolumes(w, "*vm-913-*")
	if r := a.run("proxmox_kvm", map[string]any{
		"vmid": 913, "name": "ci", "memory": 64, "scsi": map[string]any{"scsi0": "local-lvm:1"}, "state": "present",
	}); r.Failed {
		t.Fatalf("%+v", r)
	}
	gone := countDestroyed(w)
	if r := a.run("proxmox_kvm", map[string]any{"vmid": 913, "state": "absent", "timeout": 3}); !r.Failed ||
		!strings.Contains(r.Msg, "Reached timeout") {
		t.Errorf("a task that ends with warnings: %+v", r)
	}
	w.Until("the destroy, which can outlast the module's timeout", func() bool { return countDestroyed(w) == gone+1 })
	if r := a.run("proxmox_kvm", map[string]any{"vmid": 913, "state": "absent"}); r.Failed || r.Changed {
		t.Errorf("its next run: %+v", r)
	}
}

// stickVolumes keeps the host from removing volumes, so that a virtual machine's destroy ends with warnings.
func stickVolumes(w *servicetest.World, volumes string) {
	w.T.Helper()
	if _, err := w.Sim.Inject(cluster.Fault{Kind: cluster.VolumeStuck, Volume: volumes, Times: -1}); err != nil {
		w.T.Fatal(err)
	}
}

// A script with proxmoxer waits for approval, reads the host's warnings, and gets refusals as its own exceptions.
func TestWithProxmoxer(t *testing.T) {
	t.Parallel()
	python := systemPython(t, "proxmoxer, requests", "python3-proxmoxer")
	w := newToolWorld(t)
	stickVolumes(w, "*vm-105-*")
	cmd := exec.CommandContext(t.Context(), python, "-W", "ignore",
		filepath.Join("testdata", "tools", "script.py"), strings.TrimPrefix(w.Gateway, "https://"))
	var said bytes.Buffer
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := json.NewDecoder(out)
	// next returns the script's next message.
	next := func() (message string) {
		t.Helper()
		if err := lines.Decode(&message); err != nil {
			_ = cmd.Wait()
			t.Fatalf("%v; the script said\n%s", err, &said)
		}
		return message
	}
	if got := next(); got != "running" || countDestroyed(w) != 0 {
		t.Errorf("before the approval, the task is %s, and %d guests are destroyed", got, countDestroyed(w))
	}
	approveAll(w)
	if got := next(); got != "WARNINGS: 1" || countDestroyed(w) != 1 {
		t.Errorf("the task has ended as %s, with %d guests destroyed", got, countDestroyed(w))
	}
	if got := next(); !strings.HasPrefix(got, "500 ") || !strings.Contains(got, "does not exist") {
		t.Errorf("a second destroy: %s", got)
	}
	if got := next(); got != "target" {
		t.Errorf("the script was shown %s", got)
	}
	replace911(w, "911 a stranger's machine")
	if _, err := in.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	if got := next(); !strings.HasPrefix(got, "400 ") || !strings.Contains(got, "knows this number as target") {
		t.Errorf("a destroy of another guest: %s", got)
	}
	if got := next(); got != "local:iso/boot.iso" {
		t.Errorf("it has uploaded %s", got)
	}
	if err := cmd.Wait(); err != nil || countDestroyed(w) != 2 { // the target was destroyed by us
		t.Errorf("%v, %d guests destroyed; the script said\n%s", err, countDestroyed(w), &said)
	}
}

// capmoxRound does what the Cluster API provider does in each round while it deletes a machine: it sends stop
// and destroy, and follows neither task.
func capmoxRound(ctx context.Context, c *proxmox.Client, vmid int) (done bool, err error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return false, err
	}
	if free, err := cluster.CheckID(ctx, vmid); err != nil || free {
		return free, err
	}
	node, err := c.Node(ctx, "pve1")
	if err != nil {
		return false, err
	}
	vm, err := node.VirtualMachine(ctx, vmid)
	if err != nil {
		return false, err
	}
	if vm.IsRunning() {
		if _, err := vm.Stop(ctx); err != nil {
			return false, err
		}
	}
	_, err = vm.Delete(ctx, nil)
	return false, err
}

// newCapmox returns a gateway client like the Cluster API provider's, and a function that clones a machine.
func newCapmox(w *servicetest.World) (c *proxmox.Client, made func() int) {
	t := w.T
	transport := &http.Transport{DialContext: localenv.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	c = proxmox.NewClient(w.Gateway+"/api2/json", proxmox.WithHTTPClient(&http.Client{Transport: bubbletest.Ticking(transport)}),
		proxmox.WithAPIToken("terraform@pve!tf", "secret"))
	return c, func() int {
		t.Helper()
		node, err := c.Node(t.Context(), "pve1")
		if err != nil {
			t.Fatal(err)
		}
		template, err := node.VirtualMachine(t.Context(), 100)
		if err != nil {
			t.Fatal(err)
		}
		vmid, task, err := template.Clone(t.Context(), &proxmox.VirtualMachineCloneOptions{Name: "worker", Full: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := task.Wait(t.Context(), 10*time.Millisecond, time.Minute); err != nil || !task.IsSuccessful {
			t.Fatalf("the clone has ended as %s, %v", task.ExitStatus, err)
		}
		return vmid
	}
}

// The provider deletes a machine's cloud-init image before the machine. If the machine never became ready,
// the image is still in its drive.
func TestClusterAPIDeletesMachineThatNeverBecameReady(t *testing.T) {
	t.Parallel()
	w := newToolWorld(t)
	w.AllowOwn(5, op.GuestDestroy)
	c, made := newCapmox(w)
	vmid := made()
	node, err := c.Node(t.Context(), "pve1")
	if err != nil {
		t.Fatal(err)
	}
	vm, err := node.VirtualMachine(t.Context(), vmid)
	if err != nil {
		t.Fatal(err)
	}
	if err := vm.CloudInit(t.Context(), "ide0", "#cloud-config", "instance-id: 1", "", ""); err != nil {
		t.Fatal(err)
	}
	image := fmt.Sprintf("local:iso/user-data-%d.iso", vmid)
	if drive := configValue(w, vmid, "ide0"); !strings.HasPrefix(drive, image) {
		t.Fatalf("the drive holds %q", drive)
	}
	there := func() bool {
		return slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == image })
	}
	w.Sim.EditGuest(911, map[string]string{"ide2": image + ",media=cdrom"})
	if _, err := capmoxRound(t.Context(), c, vmid); err == nil || !there() {
		t.Errorf("an image that another guest also uses: %v; it exists: %t", err, there())
	}
	w.Sim.EditGuest(911, map[string]string{"ide2": ""})
	if _, err := capmoxRound(t.Context(), c, vmid); err != nil {
		t.Fatal(err)
	}
	for done := false; !done; {
		if done, err = capmoxRound(t.Context(), c, vmid); err != nil {
			t.Logf("retried: %v", err)
		}
	}
	if len(w.Requests()) != 0 || countDestroyed(w) != 1 {
		t.Errorf("%d requests, %d guests destroyed", len(w.Requests()), countDestroyed(w))
	}
	if there() {
		t.Error("the image is still there")
	}
}

// The provider repeats its calls until the machine is gone. People approve one stop and one destroy, and the
// next machine gets another VMID. The host's warnings make no difference.
func TestClusterAPICreatesAndDeletesMachines(t *testing.T) {
	t.Parallel()
	w := newToolWorld(t)
	c, made := newCapmox(w)
	first := made()
	stickVolumes(w, fmt.Sprintf("*vm-%d-*", first))
	w.Sim.PowerGuest(first, true)
	var asked []string
	for round, done := 0, false; !done; round++ {
		if round == 200 {
			t.Fatalf("the machine is still there after %d rounds", round)
		}
		var err error
		if done, err = capmoxRound(t.Context(), c, first); err != nil {
			t.Logf("round %d: %v", round, err) // retried
		}
		for _, r := range w.Requests() {
			if !slices.Contains(asked, string(r.Nonce)) {
				asked = append(asked, string(r.Nonce))
			}
		}
		if round == 3 {
			if len(asked) != 2 || countDestroyed(w) != 0 {
				t.Fatalf("after %d rounds: %d requests, %d guests destroyed", round, len(asked), countDestroyed(w))
			}
			approveAll(w)
		}
		if err := (clock.System{}).Wait(t.Context(), 50*time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
	if len(asked) != 2 || countDestroyed(w) != 1 {
		t.Errorf("%d requests, and %d guests destroyed", len(asked), countDestroyed(w))
	}
	if list := string(w.Call(w.Host, "GET", "/cluster/tasks").Data); !strings.Contains(list, `"status":"WARNINGS: 1"`) {
		t.Errorf("no task has ended with warnings: %s", list)
	}
	if second := made(); second == first {
		t.Errorf("the next machine has the same VMID %d", second)
	}
	if _, err := capmoxRound(t.Context(), c, 911); err != nil {
		t.Fatal(err)
	}
	replace911(w, "911 a stranger's machine")
	if _, err := capmoxRound(t.Context(), c, 911); err == nil || !strings.Contains(err.Error(), "knows this number as target") ||
		errors.Is(err, proxmox.ErrNotFound) {
		t.Errorf("a late round with another guest at the VMID: %v", err)
	}
}
