package api_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/internal/rawhost"
	"github.com/writ-pve/writ/domain/op"
)

// client uses a server with scripted answers.
func client(t *testing.T, r *rawhost.Server) *api.Client {
	t.Helper()
	c, err := api.NewClient(api.Options{
		BaseURL: r.URL(), TokenID: "svc@pve!writ", Secret: "3b1f6c0a", TLS: new(tls.Config), PollTimeout: time.Minute,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestGuardLetsThroughOneAnnouncedRequest(t *testing.T) {
	announced := op.Request{Method: "DELETE", Path: "/nodes/pve1/qemu/105", Query: "purge=1"}
	const right = "/nodes/pve1/qemu/105?purge=1"
	elsewhere := rawhost.New(t) // answers nothing: a request that comes here fails the test
	cases := []struct {
		name string
		send func(h *api.Client) error
		want int // requests that reach the host
		sure bool
	}{
		{"another path", func(h *api.Client) error {
			return h.Smuggle(t.Context(), announced, "DELETE", "/nodes/pve1/qemu/106?purge=1")
		}, 0, true},
		{"another query", func(h *api.Client) error {
			return h.Smuggle(t.Context(), announced, "DELETE", "/nodes/pve1/qemu/105")
		}, 0, true},
		{"another method", func(h *api.Client) error { return h.Smuggle(t.Context(), announced, "POST", right) }, 0, true},
		{
			"a read on the side of a launch",
			func(h *api.Client) error { return h.Smuggle(t.Context(), announced, "GET", "/version") }, 0, true,
		},
		{"another host", func(h *api.Client) error {
			return h.Smuggle(t.Context(), announced, "DELETE", elsewhere.URL()+"/api2/json"+right)
		}, 0, true},
		{"a body", func(h *api.Client) error {
			return h.SmuggleBody(t.Context(), op.Request{Method: "DELETE", Path: announced.Path})
		}, 0, true},
		{"no call", func(h *api.Client) error { return h.SmuggleBare(t.Context(), "DELETE", right) }, 0, true},
		{"a mutation as a read", func(h *api.Client) error { return h.SmuggleRead(t.Context(), "DELETE", right) }, 0, true},
		{"the same twice", func(h *api.Client) error { return h.Smuggle(t.Context(), announced, "DELETE", right, right) }, 1, false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := rawhost.New(t).On("DELETE "+right,
				rawhost.Data(`"UPID:pve1:0002B2D6:0019B5E0:6A1C3F00:qmdestroy:105:svc@pve!writ:"`))
			err := c.send(client(t, r))
			re, ok := errors.AsType[*api.RequestError](err)
			if !ok || !strings.Contains(err.Error(), "refused") {
				t.Fatalf("got %v, want a refusal", err)
			}
			if re.Written == c.sure {
				t.Errorf("written: got %v, want %v", re.Written, !c.sure)
			}
			if got := r.Requests(); len(got) != c.want {
				t.Errorf("requests: got %q, want %d", got, c.want)
			}
		})
	}
}

// Only a ticket of root@pam can wipe a disk, and it can do nothing else, not even read.
func TestGuardKeepsRootsTicketForOneRequest(t *testing.T) {
	cases := map[string]struct {
		send func(h *api.Client) error
		let  bool
	}{
		"a wipe with it":                {func(h *api.Client) error { return h.SmuggleWith(t.Context(), "root@pam", true) }, true},
		"a destroy with it":             {func(h *api.Client) error { return h.SmuggleWith(t.Context(), "root@pam", false) }, false},
		"a read with it":                {func(h *api.Client) error { return h.ReadAsRoot(t.Context(), "/version") }, false},
		"a wipe with a token":           {func(h *api.Client) error { return h.SmuggleWith(t.Context(), "", true) }, false},
		"a wipe with another's ticket":  {func(h *api.Client) error { return h.SmuggleWith(t.Context(), "writ@pve", true) }, false},
		"a destroy with a user's token": {func(h *api.Client) error { return h.SmuggleWith(t.Context(), "", false) }, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := rawhost.New(t).On("PUT /nodes/pve1/disks/wipedisk?disk=%2Fdev%2Fsdb",
				rawhost.Data(`""`)).On("DELETE /nodes/pve1/qemu/105", rawhost.Data(`""`))
			err := c.send(client(t, r))
			switch {
			case c.let && (err != nil || len(r.Requests()) != 1):
				t.Errorf("got %v, requests %q, want it let through", err, r.Requests())
			case !c.let && (err == nil || !strings.Contains(err.Error(), "refused: a disk wipe needs a ticket of root@pam") ||
				len(r.Requests()) != 0):
				t.Errorf("got %v, requests %q, want a refusal", err, r.Requests())
			}
		})
	}
}

// The library can log in again after 401 and 403, retry, and fail over. net/http can follow redirects.
func TestMutationsAreSentOnceWhateverTheAnswer(t *testing.T) {
	const password = "correct-horse"
	elsewhere := rawhost.New(t) // answers nothing: a request that comes here fails the test
	answers := map[int]rawhost.Answer{0: hangUp}
	for _, status := range []int{301, 302, 303, 307, 308} {
		answers[status] = redirect(status, elsewhere.URL()+"/api2/json/access/ticket")
	}
	for _, status := range []int{204, 401, 403, 429, 500, 502, 503, 504, 595} {
		answers[status] = rawhost.Bare(status, "No")
	}
	destroy := op.Request{Method: "DELETE", Path: "/nodes/pve1/qemu/105"}
	for status, answer := range answers {
		r := rawhost.New(t).On("DELETE "+destroy.Path, answer).On("POST /access/ticket", answer)
		c := client(t, r)
		scope := api.Scope{Form: &api.Form{Method: destroy.Method, Path: destroy.Path}}
		_, sendErr := c.Send(t.Context(), c.Front,
			api.Mutation{Kind: api.ActOnTarget, Scope: scope, Request: destroy}, c.Token, time.Minute)
		_, loginErr := c.LogIn(t.Context(), c.Front, "writ@pve", password)
		for _, err := range []error{sendErr, loginErr} {
			lost, _ := errors.AsType[*api.RequestError](err)
			if e := api.AsStatus(err); (e == nil || e.Status != status) && (status != 0 || lost == nil || !lost.Written) {
				t.Errorf("status %d: got %v", status, err)
			}
			if text := fmt.Sprintf("%+v", err); strings.Contains(text, password) || strings.Contains(text, "3b1f6c0a") {
				t.Errorf("status %d: the error quotes a secret: %s", status, text)
			}
		}
		if got := r.Requests(); len(got) != 2 {
			t.Errorf("status %d: got the requests %q, want each once", status, got)
		}
	}
}
