package gateway

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestSPICEViewerIsSentToNode(t *testing.T) {
	t.Parallel()
	const vm, writ, node = "/qemu/100/spiceproxy", "proxy=writ.example.org", "proxy=192.0.2.1"
	for name, c := range map[string]struct {
		path, form, host, ownNode string
		fallback                  string
		page                      bool
		want                      string
	}{
		"a machine":                 {path: vm, form: writ, host: "192.0.2.1", want: node},
		"a fallback node":           {path: vm, form: writ, host: "192.0.2.9", fallback: "192.0.2.1", want: node},
		"a container":               {path: "/lxc/100/spiceproxy", form: writ, host: "192.0.2.1", want: node},
		"a shell":                   {path: "/spiceshell", form: "cmd=login&" + writ, host: "192.0.2.1", want: "cmd=login&" + node},
		"IPv6":                      {path: vm, form: writ, host: "[2001:db8::1]", want: "proxy=2001%3Adb8%3A%3A1"},
		"behind a reverse proxy":    {path: vm, form: "proxy=front.example.org", host: "192.0.2.1", page: true, want: node},
		"a tunnel to the host":      {path: vm, form: writ, host: "127.0.0.1", want: ""},
		"writ runs on a node":       {path: vm, form: writ, host: "127.0.0.1", ownNode: "pve1", page: true, want: writ},
		"a tool chooses the proxy":  {path: vm, form: "proxy=pve2", host: "192.0.2.1", want: "proxy=pve2"},
		"a tool leaves it to nodes": {path: vm, host: "192.0.2.1", want: ""},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api2/json/nodes/pve1"+c.path, strings.NewReader(c.form))
		if r.Host = "writ.example.org:8006"; c.page {
			r.Header.Set("X-Requested-With", "XMLHttpRequest")
		}
		read, err := call.Read(r, []byte(c.form))
		if err != nil {
			t.Fatal(err)
		}
		front := func(context.Context) *url.URL { return &url.URL{Host: cmp.Or(c.fallback, c.host) + ":8006"} }
		g := New(Config{
			Relay:    &Relay{conf: RelayConfig{Host: &url.URL{Host: c.host + ":8006"}, Front: front}},
			OwnPorts: func() (string, []int) { return c.ownNode, nil },
		})
		g.sendViewerToNode(r, read)
		if got, _ := io.ReadAll(r.Body); string(got) != c.want {
			t.Errorf("%s: the host gets %q, want %q", name, got, c.want)
		}
	}
}
