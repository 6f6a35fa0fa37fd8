package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestGuestsInAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		path, body string
		want       string
	}{
		"all resources": {
			"/cluster/resources", `{"data":[{"type":"node","node":"pve1"},{"vmid":100,"type":"qemu","name":"web-1","cpu":0.1},{"vmid":"101","type":"lxc","name":"ct"},{"vmid":102,"type":"qemu"}]}`,
			"web-1 100 qemu, ct 101 lxc",
		},
		"a clone in the list":      {"/cluster/resources", `{"data":[{"vmid":801,"type":"qemu","name":"VM 801","lock":"clone"}]}`, ""},
		"the state of a clone":     {"/nodes/pve1/lxc/801/status/current", `{"data":{"name":"CT801","lock":"create"}}`, ""},
		"a new container":          {"/nodes/pve1/lxc", `{"data":[{"vmid":801,"name":"CT801","lock":"create"}]}`, ""},
		"a machine without a name": {"/nodes/pve1/qemu", `{"data":[{"vmid":801,"name":"VM 801","lock":"backup"}]}`, "VM 801 801 qemu"},
		"machines of a node":       {"/nodes/pve1/qemu", `{"data":[{"vmid":100,"name":"web-1"}]}`, "web-1 100 qemu"},
		"containers of a node":     {"/nodes/pve1/lxc", `{"data":[{"vmid":"101","name":"ct","type":"lxc"}]}`, "ct 101 lxc"},
		"members of a pool": {
			"/pools/ci", `{"data":{"members":[{"vmid":100,"type":"qemu","name":"web-1"},{"type":"storage"}]}}`, "web-1 100 qemu",
		},
		"a pool among others": {
			"/pools", `{"data":[{"poolid":"ci","members":[{"vmid":100,"type":"qemu","name":"web-1"}]}]}`, "web-1 100 qemu",
		},
		"a configuration": {
			"/nodes/pve1/qemu/100/config", `{"data":{"name":"web-1","smbios1":"uuid=AAAAAAAA-7a3b-4d1c-9e2f-0a1b2c3d4e5f,serial=1"}}`,
			"web-1 (UUID aaaaaaaa-7a3b-4d1c-9e2f-0a1b2c3d4e5f) 100 qemu",
		},
		"that of a container": {
			"/nodes/pve1/lxc/101/config", `{"data":{"hostname":"ct","memory":512,"net0":"name=eth0,hwaddr=bc:24:11:5b:3c:d3,type=veth"}}`,
			"ct (MAC BC:24:11:5B:3C:D3) 101 lxc",
		},
		"a state":            {"/nodes/pve1/qemu/100/status/current", `{"data":{"name":"web-1","status":"running"}}`, "web-1 100 qemu"},
		"an error":           {"/nodes/pve1/qemu/100/config", `{"data":null,"message":"no"}`, ""},
		"something else":     {"/nodes/pve1/qemu/100/config", `<html>`, ""},
		"no guest in it":     {"/version", "", "not looked at"},
		"a guest's firewall": {"/nodes/pve1/qemu/100/firewall/rules", "", "not looked at"},
	} {
		read := guestParser(call.Call{Method: "GET", Path: tt.path})
		got := "not looked at"
		if read != nil {
			var all []string
			for _, g := range read([]byte(tt.body)) {
				all = append(all, fmt.Sprintf("%s %d %s", g, g.VMID, g.Type))
			}
			got = strings.Join(all, ", ")
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
