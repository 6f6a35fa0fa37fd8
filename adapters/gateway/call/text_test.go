package call_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestOnlyFreeTextMayHoldAnyCharacter(t *testing.T) {
	const vm = "/nodes/pve1/qemu/100"
	for _, c := range []struct {
		path, name string
		free       bool
	}{
		{"/nodes/pve1/lxc", "env", true},
		{vm + "/config", "description", true},
		{"/nodes/pve1/storage/local/content/backup", "notes", true},
		{"/nodes/pve1/termproxy", "cmd-opts", true},
		{vm + "/agent/exec", "command", true},
		{vm + "/agent/exec", "input-data", true},
		{vm + "/agent/file-write", "content", true},
		{vm + "/agent/file-write", "file", false},
		{vm + "/agent", "command", false},
		{vm + "/monitor", "command", false},
		{vm + "/config", "delete", false},
		{"/storage/local", "content", false},
		{"/nodes/pve1/storage/local/content/agent/exec", "content", false},
	} {
		for _, sent := range []struct{ query, kind, body string }{
			{query: c.name + "=a%00b"},
			{body: c.name + "=%1B"},
			{body: c.name + "=gr%FCn"},
			{kind: "application/json", body: fmt.Sprintf(`{%q:["a","\u0000"]}`, c.name)},
		} {
			body := []byte(sent.body)
			got, err := call.Read(request("POST", "/api2/json"+c.path+"?"+sent.query, sent.kind, body), body)
			if (err == nil) != c.free || got.Params.Has(c.name) != c.free {
				t.Errorf("%s %+v: got %q and %v, want it accepted: %t", c.path, sent, got.Params, err, c.free)
			}

			for _, p := range got.Recorded(map[string]string{c.name: "old"}) {
				if p.Value != nil || p.Old != nil {
					t.Errorf("%s: the value of %s is recorded", c.path, p.Name)
				}
			}
		}
	}
}

func TestUnknownContentTypeNeedsEmptyBody(t *testing.T) {
	const unknown = "application/octet-stream"
	for _, c := range []struct {
		kind, body        string
		chunked, accepted bool
	}{
		{kind: unknown, accepted: true},
		{kind: unknown, body: "force=0"},
		{kind: unknown, chunked: true},
		{kind: "application/json"},
	} {
		r := request("POST", "/api2/json/nodes/pve1/qemu/100/config?delete=scsi0&force=1", c.kind, []byte(c.body))
		if c.chunked {
			r.TransferEncoding = []string{"chunked"}
		}

		got, err := call.Read(r, []byte(c.body))
		if (err == nil) != c.accepted {
			t.Errorf("%+v: got %v", c, err)
		}
		if err == nil && !strings.HasPrefix(told(call.Judge(got)), "refused: force") {
			t.Errorf("%+v: the query isn't judged", c)
		}
	}
}

func TestRefusalsAdviseWhatWorks(t *testing.T) {
	restore := "vmid=100&restore=1&force=1&storage=local&ostemplate=" + url.QueryEscape("local:backup/vzdump-lxc-100-2026_01_02-03_04_05.tar")
	for _, c := range []struct{ method, path, kind, body, advice string }{
		{"PUT", "/nodes/pve1/qemu/100/unlink", "", "idlist=ide2&force=1", "state: detached"},
		{"POST", "/nodes/pve1/termproxy", "", "cmd=ceph_install&cmd-opts=--version%00squid", "pveceph install"},
		{"POST", "/nodes/localhost/qemu/100/status/shutdown", "", "", "the node's name"},
		{"POST", "/nodes/localhost/termproxy", "", "", "the node's name"},
		{"PUT", "/nodes/pve1/qemu/100/config", "application/json", `{"name":null}`, "leave the parameter out"},
		{"POST", "/nodes/pve1/lxc", "", restore + "&ignore-unpack-errors=1", ": restore to a free VMID, without force"},
		{"PUT", "/nodes/pve1/storage/local/content/backup/a.tar", "", "protected=0&notes=%1B", "a call of its own"},
	} {
		read, err := call.Read(request(c.method, "/api2/json"+c.path, c.kind, []byte(c.body)), []byte(c.body))
		got := fmt.Sprint(err)
		if err == nil {
			got = told(call.Judge(read))
		}

		if !strings.Contains(got, c.advice) {
			t.Errorf("%s %s: got %q, want %q in it", c.path, c.body, got, c.advice)
		}
	}
}
