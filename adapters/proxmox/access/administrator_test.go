package access_test

import (
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
)

func TestAdministratorSendsEachRequestOnce(t *testing.T) {
	redirect := func(status string) proxmoxtest.Answer {
		return proxmoxtest.Raw("HTTP/1.1 " + status + " Moved\r\nLocation: /api2/json/elsewhere\r\nContent-Length: 0\r\n\r\n")
	}
	for name, answer := range map[string]proxmoxtest.Answer{
		"302": redirect("302"), "308": redirect("308"), "401": proxmoxtest.Bare(401, "No ticket"), "503": proxmoxtest.Bare(503, "Busy"),
		"lost reply": func(net.Conn, *http.Request) bool { return false },
	} {
		r := proxmoxtest.NewRawHost(t).On("POST /access/users", answer).On("DELETE /access/users/a@pve", answer)
		admin := access.AdministratorWithToken(r.URL(), nil, proxmoxtest.Token, proxmoxtest.Secret)
		for _, err := range []error{
			admin.Do(t.Context(), http.MethodPost, "/access/users", url.Values{"userid": {"a@pve"}, "password": {"correct-horse"}}, nil),
			admin.Do(t.Context(), http.MethodDelete, "/access/users/a@pve", nil, nil),
		} {
			if err == nil || strings.Contains(err.Error(), "correct-horse") || strings.Contains(err.Error(), proxmoxtest.Secret) {
				t.Errorf("%s: got %v, want an error without a secret", name, err)
			}
		}
		if got := r.Requests(); len(got) != 2 {
			t.Errorf("%s: got the requests %q, want each once", name, got)
		}
	}
}

func TestAdministratorReadsAsMuchAsTheService(t *testing.T) {
	const path = "/cluster/resources"
	read := func(size int) (text string, err error) {
		r := proxmoxtest.NewRawHost(t).On("GET "+path, proxmoxtest.Data(`"`+strings.Repeat("x", size)+`"`))
		admin := access.AdministratorWithToken(r.URL(), nil, proxmoxtest.Token, proxmoxtest.Secret)
		err = admin.Do(t.Context(), http.MethodGet, path, nil, &text)
		return text, err
	}

	if text, err := read(2 << 20); err != nil || len(text) != 2<<20 {
		t.Errorf("got %d bytes, %v; want all of 2 MiB", len(text), err)
	}
	if _, err := read(api.MaxReply); err == nil || !strings.Contains(err.Error(), "limit of 32 MiB") {
		t.Errorf("got %v, want the limit", err)
	}
}
