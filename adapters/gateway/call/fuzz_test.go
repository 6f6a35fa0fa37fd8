package call_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// tried are requests to begin with: every write with every one of its parameters, and what
// Proxmox VE's own code was tried with.
func tried(f *testing.F) {
	f.Helper()
	for _, w := range writes(f) {
		address := "/api2/json" + inPath.Replace(w.path)
		bare := ""
		for name, values := range needed[w.String()] {
			bare += "&" + name + "=" + values[0]
		}
		f.Add(w.method, address+"?"+strings.TrimPrefix(bare, "&"), "", []byte(nil))
		for _, param := range w.params {
			f.Add(w.method, address+"?"+param+"="+value(w.path, param)+bare, "", []byte(nil))
		}
	}
	for _, rec := range recorded[recordedParams](f, "parameters.jsonl") {
		f.Add(rec.Method, "/api2/json/nodes/pve1/qemu/911/config?"+rec.Query, rec.Type, rec.bytes())
	}
	for _, rec := range recorded[struct{ Address string }](f, "paths.jsonl") {
		f.Add("DELETE", rec.Address, "", []byte(nil))
	}
	for _, body := range []string{"vmid=911&force=1&archive=0", "vmid=911&force=1&archive=", "vmid=911;force=1;archive=x&archive"} {
		f.Add("POST", "/api2/json/nodes/pve1/qemu", "", []byte(body))
	}
	f.Add("POST", "/api2/json/nodes/pve1/lxc", "", []byte("vmid=915&ostemplate=local:vztmpl/x.tar.gz&rootfs=local-lvm:vm-914-disk-0"))
	f.Add("PUT", "/api2/json/nodes/pve1/qemu/911/config?delete=name;unused0", "application/json", []byte(`{"delete":["name","unused0"]}`))
	f.Add("POST", "/api2/json/nodes/pve1/qemu/913/move_disk", "", []byte("disk=scsi0&storage=local-lvm&delete=1"))
}

// The simulator reads requests by code of its own, which is held against the same recordings.
func FuzzReadsAsTheSimulatorDoes(f *testing.F) {
	tried(f)
	f.Fuzz(func(t *testing.T, method, address, contentType string, body []byte) {
		got, err := call.Read(request(method, address, contentType, body), body)
		if err != nil || got.Reads() {
			return
		}
		path, query := cluster.ReadAddress(address)
		_, rest, _ := cluster.SplitPath(path)
		params, refusal, refused := cluster.ReadParameters(cluster.Request{
			Method: method, Query: query, Header: http.Header{"Content-Type": {contentType}}, Body: body,
		})
		if refused {
			t.Fatalf("read as %+v, the simulator refuses it: %s", got, refusal.Reason)
		}
		if want := "/" + strings.Join(strings.FieldsFunc(rest, func(r rune) bool { return r == '/' }), "/"); got.Path != want {
			t.Errorf("path: got %q, the simulator has %q", got.Path, want)
		}
		want := call.Params{}
		for name, v := range params {
			want[name] = values(v)
		}
		if !reflect.DeepEqual(got.Params, want) {
			t.Errorf("parameters: got %q, the simulator has %q", got.Params, want)
		}
	})
}

func values(v cluster.Value) []string {
	switch v.Form {
	case "":
		return []string{v.Text}
	case "ARRAY":
		return append([]string{}, v.List...)
	}
	return []string{"a value of the form " + v.Form}
}

// Whatever passes is sent to a host, which then has lost nothing.
func FuzzWhatPassesTakesNothingAway(f *testing.F) {
	tried(f)
	const token = "root@pam!fuzz"
	f.Fuzz(func(t *testing.T, method, address, contentType string, body []byte) {
		c, err := call.Read(request(method, address, contentType, body), body)
		if err != nil || c.Reads() || call.Judge(c).Kind != call.Passes {
			return
		}
		sim := lab(t, token)
		path, query := cluster.ReadAddress(address)
		req := pvesim.Request{
			Method: method, Path: path, Query: query, Body: body,
			Header: http.Header{"Authorization": {"PVEAPIToken=" + token + "=" + secret}},
		}
		if contentType != "" {
			req.Header.Set("Content-Type", contentType)
		}
		// All tasks are over before the answer is there.
		sim.Serve(req, func(pvesim.Response) {})
		for _, e := range sim.Effects() {
			if !e.Kind.Harmless() {
				t.Errorf("%s %s %s passes, and the host did this: %s of %d %s", method, address, body, e.Kind, e.VMID, e.Volume)
			}
		}
	})
}

const secret = "8b2c1f0e-5d53-4c6b-9f38-2f8f2f1d7a11"

// lab is a host with something of everything.
func lab(t *testing.T, token string) *pvesim.Sim {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
	}
	sim, err := pvesim.New(pvesim.Options{Nodes: []string{"pve1", "pve2"}, AuthDelay: -1})
	must(err)
	t.Cleanup(sim.Close)
	_, err = sim.AddToken(token, pvesim.Token{Secret: secret})
	must(err)
	for _, g := range []pvesim.Guest{
		{VMID: 911, Disks: []string{"local-lvm:1", "local-lvm:1"}, Snapshots: []string{"before"}},
		{VMID: 913, Disks: []string{"local:1"}, Running: true},
		{VMID: 914, Kind: pvesim.LXC, Disks: []string{"local-lvm:1"}, Running: true},
	} {
		_, err = sim.AddGuest(g)
		must(err)
	}
	must(sim.AddVolume(pvesim.Volume{
		VolID: "local-lvm:vm-911-disk-5", Node: "pve1", VMID: 911, Size: 1 << 30, Content: "images", Format: "raw",
	}))
	sim.EditGuest(911, map[string]string{"unused0": "local-lvm:vm-911-disk-5"})
	return sim
}
