package executor_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func reset(conn net.Conn, _ *http.Request) bool {
	_ = conn.(*net.TCPConn).SetLinger(0)
	return false
}

// What each kind of answer to a launch proves. No case may send the request twice.
func TestLaunchVerdict(t *testing.T) {
	const definite, ambiguous = true, false
	cases := []struct {
		name   string
		guest  op.Observed
		answer proxmoxtest.Answer
		want   bool
		text   string // part of the error
	}{
		// Status codes.
		{
			"400 with the errors of parameters", proxmoxtest.VM105,
			proxmoxtest.Recorded(t, "destroy-unknown-param"), definite, "force: property is not defined",
		},
		{"400 without JSON", proxmoxtest.VM105, proxmoxtest.Bare(400, "Bad Request"), ambiguous, "400 Bad Request"},
		{"400 with JSON but no errors", proxmoxtest.VM105, proxmoxtest.Refusal(400, "Parameter verification failed."), ambiguous, "400"},
		{
			"400 with empty errors", proxmoxtest.VM105,
			proxmoxtest.Body(400, "x", "application/json", `{"data":null,"errors":{}}`), ambiguous, "400",
		},
		{
			"400 with errors but no data", proxmoxtest.VM105,
			proxmoxtest.Body(400, "x", "application/json", `{"errors":{"a":"b"}}`), ambiguous, "400",
		},
		{"401", proxmoxtest.VM105, proxmoxtest.Bare(401, "Authentication failed!"), definite, "401 Authentication failed!"},
		{"401 page of a proxy", proxmoxtest.VM105, proxmoxtest.Body(401, "Unauthorized", "text/html", proxmoxtest.Page), ambiguous, "401"},
		{"403", proxmoxtest.VM105, proxmoxtest.Refusal(403, "Permission check failed (/vms/105, VM.Allocate)"), definite, "VM.Allocate"},
		{
			"403 of an older server", proxmoxtest.VM105,
			proxmoxtest.Body(403, "Permission check failed (/vms/105, VM.Allocate)", "application/json", `{"data":null}`),
			definite, "VM.Allocate",
		},
		{
			"403 page of a firewall", proxmoxtest.VM105,
			proxmoxtest.Body(403, "Forbidden", "text/html; charset=utf-8", proxmoxtest.Page), ambiguous, "403",
		},
		{"404", proxmoxtest.VM105, proxmoxtest.Body(404, "Not Found", "application/json", `{"data":null}`), ambiguous, "404"},
		{"429", proxmoxtest.VM105, proxmoxtest.Bare(429, "Too Many Requests"), ambiguous, "429"},
		{
			"501 no such method on the path", proxmoxtest.VM105,
			proxmoxtest.Body(501, "Method 'DELETE /nodes/pve1/qemu/105' not implemented", "application/json",
				`{"data":null,"message":"Method 'DELETE /nodes/pve1/qemu/105' not implemented"}`), definite, "not implemented",
		},
		{
			"501 about another path", proxmoxtest.VM105,
			proxmoxtest.Bare(501, "Method 'DELETE /nodes/pve1/qemu/106' not implemented"), ambiguous, "501",
		},
		{"501 no such uri", proxmoxtest.VM105, proxmoxtest.Bare(501, "no such uri"), definite, "no such uri"},
		{
			"501 internal error of an older server", proxmoxtest.VM105,
			proxmoxtest.Bare(501, "can't lock file '/var/log/pve/tasks/.active.lock' - got timeout"), ambiguous, "501",
		},
		{"502 page", proxmoxtest.VM105, proxmoxtest.Body(502, "Bad Gateway", "text/html", proxmoxtest.Page), ambiguous, "502 Bad Gateway"},
		{
			"503 with data null", proxmoxtest.VM105,
			proxmoxtest.Body(503, "Service Unavailable", "application/json", `{"data":null}`), ambiguous, "503",
		},
		{"504", proxmoxtest.VM105, proxmoxtest.Body(504, "Gateway Time-out", "text/html", proxmoxtest.Page), ambiguous, "504"},
		{"506", proxmoxtest.VM105, proxmoxtest.Bare(506, "x"), ambiguous, "506"},
		{"595", proxmoxtest.VM105, proxmoxtest.Recorded(t, "delete-595"), definite, "595 Connection refused"},
		{"595 page", proxmoxtest.VM105, proxmoxtest.Body(595, "x", "text/html", proxmoxtest.Page), ambiguous, "595"},
		{"596", proxmoxtest.VM105, proxmoxtest.Recorded(t, "delete-596"), ambiguous, "596 Connection timed out"},
		{"597", proxmoxtest.VM105, proxmoxtest.Bare(597, "Broken pipe"), ambiguous, "597"},
		{"599", proxmoxtest.VM105, proxmoxtest.Bare(599, "Too many redirections"), ambiguous, "599 Too many redirections"},
		{"204", proxmoxtest.VM105, proxmoxtest.Raw("HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n"), ambiguous, "204"},
		{
			"301", proxmoxtest.VM105,
			proxmoxtest.Raw("HTTP/1.1 301 Moved\r\nLocation: /api2/json/elsewhere\r\nContent-Length: 0\r\n\r\n"), ambiguous, "301",
		},
		{
			"308", proxmoxtest.VM105,
			proxmoxtest.Raw("HTTP/1.1 308 Permanent Redirect\r\nLocation: /api2/json/nodes/pve1/qemu/105\r\nContent-Length: 0\r\n\r\n"),
			ambiguous, "308",
		},

		// Texts of status 500 that come before the fork.
		{"running", proxmoxtest.VM105, proxmoxtest.Refusal(500, "VM 105 is running - destroy failed"), definite, "running"},
		{
			"running, older server", proxmoxtest.VM105,
			proxmoxtest.Body(500, "VM 105 is running - destroy failed", "application/json", `{"data":null}`), definite, "running",
		},
		{"another machine is running", proxmoxtest.VM105, proxmoxtest.Refusal(500, "VM 106 is running - destroy failed"), ambiguous, "106"},
		{
			"not on this node", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist"), definite, "does not exist",
		},
		{
			"not on another node", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "Configuration file 'nodes/pve2/qemu-server/105.conf' does not exist"), ambiguous, "pve2",
		},
		{"protected", proxmoxtest.VM105, proxmoxtest.Refusal(500, "can't remove VM 105 - protection mode enabled"), definite, "protection"},
		{
			"in HA", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "unable to remove VM 105 - used in HA resources and purge parameter not set."), definite, "HA",
		},
		{
			"replicated", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "There is a replication job '105-0' for guest '105' - Please remove that first."),
			definite, "replication",
		},
		{
			"container not on this node", proxmoxtest.CT201,
			proxmoxtest.Refusal(500, "Configuration file 'nodes/pve1/lxc/201.conf' does not exist"), definite, "does not exist",
		},
		{
			"container running", proxmoxtest.CT201,
			proxmoxtest.Refusal(500, "unable to destroy CT 201 - container is running"), definite, "running",
		},
		{
			"container protected", proxmoxtest.CT201,
			proxmoxtest.Refusal(500, "can't remove CT 201 - protection mode enabled"), definite, "protection",
		},
		{
			"container in HA", proxmoxtest.CT201,
			proxmoxtest.Refusal(500, "unable to remove CT 201 - used in HA resources and purge parameter not set."), definite, "HA",
		},
		{
			"container replicated", proxmoxtest.CT201,
			proxmoxtest.Refusal(500, "There is a replication job '201-1' for guest '201' - Please remove that first."),
			definite, "replication",
		},
		{"container locked", proxmoxtest.CT201, proxmoxtest.Refusal(500, "CT is locked (snapshot-delete)"), definite, "locked"},
		{
			"machine locked, an error of the task only", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "VM is locked (backup)"), ambiguous, "locked",
		},
		{
			"unknown node", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "hostname lookup 'pve1' failed - failed to get address info for: pve1: Name or service not known"),
			definite, "hostname lookup",
		},
		{"proxy loop", proxmoxtest.VM105, proxmoxtest.Refusal(500, "proxy loop detected"), definite, "loop"},
		{"no fork", proxmoxtest.VM105, proxmoxtest.Refusal(500, "unable to fork worker - Cannot allocate memory"), definite, "fork"},
		{"worker did not start", proxmoxtest.VM105, proxmoxtest.Refusal(500, "got no worker upid - start worker failed"), definite, "upid"},
		{
			"worker could not make its log", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "starting worker failed: unable to create file '/var/log/pve/tasks/1/x' - No space left on device"),
			definite, "No space",
		},
		{
			"no access list", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "Unable to load access control list: Connection refused"), definite, "access control",
		},
		{
			"a text of the list with more before it", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "oops: VM 105 is running - destroy failed"), ambiguous, "oops",
		},
		{
			"a text of the list with more after it", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "VM 105 is running - destroy failed, and more"), ambiguous, "more",
		},
		{
			"a text of the list as the first line of several", proxmoxtest.VM105,
			proxmoxtest.Body(500, "proxy loop detected", "application/json",
				`{"data":null,"message":"proxy loop detected\nand more\n"}`), ambiguous, "loop",
		},
		{
			"a text of the list on a page", proxmoxtest.VM105,
			proxmoxtest.Body(500, "proxy loop detected", "text/html", proxmoxtest.Page), ambiguous, "loop",
		},
		{
			"the task runs but can't be listed", proxmoxtest.VM105,
			proxmoxtest.Refusal(500, "can't lock file '/var/log/pve/tasks/.active.lock' - got timeout"), ambiguous, ".active.lock",
		},
		{"500 of anything else", proxmoxtest.VM105, proxmoxtest.Refusal(500, "Internal Server Error"), ambiguous, "500"},
		{"500 without a reason", proxmoxtest.VM105, proxmoxtest.Raw("HTTP/1.1 500\r\nConnection: close\r\n\r\n"), ambiguous, "500"},

		// Invalid or incomplete HTTP.
		{"end of file before the header", proxmoxtest.VM105, proxmoxtest.HangUp, ambiguous, "no usable answer"},
		{
			"end of file within the header", proxmoxtest.VM105,
			proxmoxtest.Raw("HTTP/1.1 200 OK\r\nContent-Ty"), ambiguous, "no usable answer",
		},
		{
			"end of file within the body", proxmoxtest.VM105,
			proxmoxtest.Raw("HTTP/1.1 200 OK\r\nContent-Length: 90\r\nConnection: close\r\n\r\n{\"data\":\"UPID"), ambiguous, "broke off",
		},
		{"connection reset", proxmoxtest.VM105, reset, ambiguous, "no usable answer"},
		{"not HTTP", proxmoxtest.VM105, proxmoxtest.Raw("SSH-2.0-OpenSSH_9.2\r\n"), ambiguous, "no usable answer"},
		{
			"header without end", proxmoxtest.VM105,
			proxmoxtest.Raw("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 128<<10)), ambiguous, "no usable answer",
		},
		{
			"body without end", proxmoxtest.VM105,
			proxmoxtest.Body(200, "OK", "application/json", strings.Repeat(" ", 2<<20)), ambiguous, "longer than",
		},

		// Status 200 without a task of this launch.
		{"empty body", proxmoxtest.VM105, proxmoxtest.Body(200, "OK", "application/json", ""), ambiguous, "empty"},
		{"a page", proxmoxtest.VM105, proxmoxtest.Body(200, "OK", "text/html", proxmoxtest.Page), ambiguous, "not JSON of Proxmox VE"},
		{"data null", proxmoxtest.VM105, proxmoxtest.Data("null"), ambiguous, "null"},
		{"no data", proxmoxtest.VM105, proxmoxtest.Body(200, "OK", "application/json", "{}"), ambiguous, "no data"},
		{
			"data twice", proxmoxtest.VM105,
			proxmoxtest.Body(200, "OK", "application/json", `{"data":"`+proxmoxtest.UPID105+`","data":"`+proxmoxtest.UPID105+`"}`),
			ambiguous, "duplicate",
		},
		{"data of another type", proxmoxtest.VM105, proxmoxtest.Data("1"), ambiguous, "can't be read"},
		{"no UPID", proxmoxtest.VM105, proxmoxtest.Data(`"hello"`), ambiguous, "not a UPID"},
		{
			"UPID of seven fields", proxmoxtest.VM105,
			proxmoxtest.Data(`"UPID:pve1:0000ABCD:00ABCDEF:68A60E01:qmdestroy:105"`), ambiguous, "not a UPID",
		},
		{
			"task of another node", proxmoxtest.VM105,
			proxmoxtest.Data(`"` + strings.Replace(proxmoxtest.UPID105, "pve1", "pve2", 1) + `"`), ambiguous, "is not qmdestroy 105",
		},
		{
			"task of another guest", proxmoxtest.VM105,
			proxmoxtest.Data(`"` + strings.Replace(proxmoxtest.UPID105, ":105:", ":106:", 1) + `"`), ambiguous, "is not qmdestroy 105",
		},
		{
			"task of another type", proxmoxtest.VM105,
			proxmoxtest.Data(`"` + strings.Replace(proxmoxtest.UPID105, "qmdestroy", "qmstop", 1) + `"`), ambiguous, "is not qmdestroy 105",
		},
		{
			"task of another token", proxmoxtest.VM105,
			proxmoxtest.Data(`"` + strings.Replace(proxmoxtest.UPID105, "!writ", "!other", 1) + `"`), ambiguous, "is not qmdestroy 105",
		},
		{
			"task of a machine for a container", proxmoxtest.CT201,
			proxmoxtest.Data(`"` + strings.Replace(proxmoxtest.UPID201, "vzdestroy", "qmdestroy", 1) + `"`),
			ambiguous, "is not vzdestroy 201",
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			l := proxmoxtest.Launching(c.guest, "")
			r := proxmoxtest.NewRawHost(t).On("DELETE "+l.Request.Path, c.answer)
			upid, err := proxmoxtest.Launch(t.Context(), r.Host().Executors()[op.GuestDestroy], l)
			if err == nil {
				t.Fatalf("launch gave %q and no error", upid)
			}
			if got := host.IsDefinite(err); got != c.want {
				t.Errorf("definite: got %v, want %v, for: %v", got, c.want, err)
			}
			if got, want := host.IsUnreached(err), c.name == "595"; got != want {
				t.Errorf("host not reached: got %v, want %v, for: %v", got, want, err)
			}
			if !strings.Contains(err.Error(), c.text) {
				t.Errorf("error: got %q, want it to hold %q", err, c.text)
			}
			if strings.Contains(err.Error(), proxmoxtest.Secret) {
				t.Errorf("the error shows the secret: %v", err)
			}
			if got, want := r.Requests(), []string{"DELETE " + l.Request.Path}; fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("requests: got %q, want %q", got, want)
			}
		})
	}
}

// Recorded refusals with their requests.
func TestRecordedRefusalsAreDefinite(t *testing.T) {
	for name, g := range map[string]op.Guest{
		"destroy-running":       {Type: op.QEMU, VMID: 111},
		"destroy-protected":     {Type: op.QEMU, VMID: 112},
		"destroy-ha":            {Type: op.QEMU, VMID: 117},
		"lxc-destroy-running":   {Type: op.LXC, VMID: 200},
		"lxc-destroy-protected": {Type: op.LXC, VMID: 200},
		"lxc-destroy-locked":    {Type: op.LXC, VMID: 200},
	} {
		l := proxmoxtest.Launching(op.Observed{Found: true, Node: "pve1", Type: g.Type, VMID: g.VMID}, "")
		r := proxmoxtest.NewRawHost(t).On("DELETE "+l.Request.Path, proxmoxtest.Recorded(t, name))
		if _, err := proxmoxtest.Launch(t.Context(), r.Host().Executors()[op.GuestDestroy], l); !host.IsDefinite(err) {
			t.Errorf("%s: got %v, want a definite error", name, err)
		}
	}
}

func TestStatusErrorKeepsTheAnswer(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On("GET /version", proxmoxtest.Recorded(t, "destroy-unknown-param"))
	_, err := r.Host().Version(t.Context())
	got, ok := errors.AsType[*api.StatusError](err)
	if !ok {
		t.Fatalf("got %v, want a *StatusError", err)
	}
	const unknown = "property is not defined in schema and the schema does not allow additional properties"
	if got.Method != "GET" || got.Path != "/version" || got.Status != 400 || got.Reason != "Parameter verification failed." ||
		got.Message != "Parameter verification failed.\n" || got.Text() != "Parameter verification failed." ||
		len(got.Errors) != 1 || got.Errors["force"] != unknown || !strings.HasPrefix(got.Body, `{"data":null`) {
		t.Errorf("got %+v", got)
	}
	if want := "GET /version: 400 Parameter verification failed.; force: " + unknown; got.Error() != want {
		t.Errorf("got %q, want %q", got.Error(), want)
	}
}

// The host's text goes into logs and the record, without invalid UTF-8 and control characters.
func TestForeignTextIsCleaned(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On("GET /version",
		proxmoxtest.Body(500, "a\xffb\tc"+strings.Repeat("d", 5000), "text/plain", "\x1b[31m\xff"))
	_, err := r.Host().Version(t.Context())
	got, ok := errors.AsType[*api.StatusError](err)
	if !ok || !strings.HasPrefix(got.Reason, "a\uFFFDb cd") || len(got.Reason) > 1100 || got.Body != " [31m\uFFFD" ||
		len(got.Error()) > 700 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestLaunchGivesTheUPID(t *testing.T) {
	for _, c := range []struct {
		seen  op.Observed
		query string
		upid  string
	}{
		{proxmoxtest.VM105, "", proxmoxtest.UPID105},
		{proxmoxtest.VM105, "purge=1", proxmoxtest.UPID105},
		{proxmoxtest.CT201, "force=1&purge=0", proxmoxtest.UPID201},
	} {
		l := proxmoxtest.Launching(c.seen, c.query)
		request := "DELETE " + l.Request.Path
		if c.query != "" {
			request += "?" + c.query
		}
		r := proxmoxtest.NewRawHost(t).On(request, proxmoxtest.Data(`"`+c.upid+`"`))
		got, err := proxmoxtest.Launch(t.Context(), r.Host().Executors()[op.GuestDestroy], l)
		if err != nil || got != c.upid {
			t.Errorf("launch %s: got %q, %v, want %q", request, got, err, c.upid)
		}
		if auth := r.Headers[0].Get("Authorization"); auth != "PVEAPIToken="+proxmoxtest.Token+"="+proxmoxtest.Secret {
			t.Errorf("authorization: got %q", auth)
		}
		if conn := r.Headers[0].Get("Connection"); conn != "close" {
			t.Errorf("connection: got %q, want close: a launch has a connection of its own", conn)
		}
	}
}

func TestLaunchNotWrittenIsDefinite(t *testing.T) {
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := "http://" + ln.Addr().String()
	_ = ln.Close()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	// A server without TLS.
	plain := proxmoxtest.NewRawHost(t)
	noTLS := strings.Replace(plain.URL(), "http:", "https:", 1)

	for _, c := range []struct {
		name string
		ctx  context.Context
		url  string
		text string
	}{
		{"connection refused", t.Context(), closed, "refused"},
		{"cancelled before the dial", cancelled, closed, "canceled"},
		{"no TLS", t.Context(), noTLS, "not sent"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := proxmoxtest.NewHost(t, proxmox.Config{BaseURL: c.url})
			_, err := proxmoxtest.Launch(c.ctx, h.Executors()[op.GuestDestroy], proxmoxtest.Launching(proxmoxtest.VM105, ""))
			if !host.IsDefinite(err) || !host.IsUnreached(err) || !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got definite %v, not reached %v, %v, want both and %q", host.IsDefinite(err), host.IsUnreached(err), err, c.text)
			}
		})
	}
	if got := plain.Requests(); len(got) != 0 {
		t.Errorf("requests in clear text: %q", got)
	}
}

// The client gives up while the host has the request.
func TestLaunchGivenUpIsAmbiguous(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r := proxmoxtest.NewRawHost(t)
	l := proxmoxtest.Launching(proxmoxtest.VM105, "")
	r.On("DELETE "+l.Request.Path, func(conn net.Conn, _ *http.Request) bool {
		cancel()
		_, _ = io.Copy(io.Discard, conn) // until the client hangs up
		return false
	})
	_, err := proxmoxtest.Launch(ctx, r.Host().Executors()[op.GuestDestroy], l)
	if err == nil || host.IsDefinite(err) {
		t.Errorf("got definite %v, %v, want an ambiguous error", host.IsDefinite(err), err)
	}
	if got := r.Requests(); len(got) != 1 {
		t.Errorf("requests: got %q, want one", got)
	}
}
