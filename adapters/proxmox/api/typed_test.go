package api_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	pve "github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/internal/rawhost"
)

// A typedCall is a typed read with the host's answer, and the fields that writ uses, as text.
type typedCall struct {
	request string
	answer  rawhost.Answer
	read    func(context.Context, api.Typed) (string, error)
	want    string
}

func typedCalls(t *testing.T) []typedCall {
	t.Helper()
	recorded := func(name string) rawhost.Answer { return recordedAnswer(t, name) }
	groups := func(ctx context.Context, h api.Typed) (string, error) {
		rows, err := h.Groups(ctx)
		return show(rows, func(g *pve.Group) []any { return []any{g.GroupID, g.Users, g.Comment} }), err
	}
	nextID := func(ctx context.Context, h api.Typed) (string, error) {
		vmid, err := h.NextID(ctx)
		return fmt.Sprint(vmid), err
	}
	// The scripted answers have no recording. They follow the host's source.
	rights := rawhost.Data(`{"/vms":{"VM.Audit":1,"VM.Backup":0}}`)
	return []typedCall{
		{"GET /version", recorded("version"), func(ctx context.Context, h api.Typed) (string, error) {
			v, err := h.Version(ctx)
			return fmt.Sprint(v), err
		}, "&{9.2 14a22df35955d97d 9.2.11}"},
		{"GET /nodes", recorded("nodes"), func(ctx context.Context, h api.Typed) (string, error) {
			rows, err := h.Nodes(ctx)
			return show(rows, func(n *api.NodeStatus) []any { return []any{n.Node, fmt.Sprintf("%.8s", n.SSLFingerprint)} }), err
		}, "[pve1 45:E6:D2][pve2 6C:63:51]"},
		{"GET /cluster/status", recorded("cluster-status"), func(ctx context.Context, h api.Typed) (string, error) {
			rows, err := h.Members(ctx)
			return show(rows, func(n *api.NodeStatus) []any { return []any{n.Name, n.IP, n.Local} }), err
		}, "[pve2 10.99.0.2 0][pve1 10.99.0.1 1]"},
		{"GET /cluster/nextid", recorded("nextid"), nextID, "101"},
		{"GET /cluster/nextid", rawhost.Data(`101`), nextID, "101"}, // as the API's schema describes it
		{"GET /pools", recorded("pools"), func(ctx context.Context, h api.Typed) (string, error) {
			rows, err := h.Pools(ctx)
			return show(rows, func(p *pve.Pool) []any { return []any{p.PoolID} }), err
		}, "[p1]"},
		{"GET /access/roles", recorded("roles"), func(ctx context.Context, h api.Typed) (string, error) {
			rows, err := h.Roles(ctx)
			rows = slices.DeleteFunc(rows, func(r *pve.Role) bool { return !strings.HasPrefix(r.Privs, "VM.Audit") })
			return show(rows, func(r *pve.Role) []any { return []any{r.RoleID, r.Privs, r.Special} }), err
		}, "[PVETemplateUser VM.Audit,VM.Clone true][Writ-2e1bd0e1-LookGuests VM.Audit,VM.Config.Disk false]"},
		{"GET /access/groups", recorded("groups"), groups, ""},
		{"GET /access/groups", rawhost.Data(`[{"groupid":"ops","users":"a@pve,b@pve","comment":"c"}]`), groups, "[ops a@pve,b@pve c]"},
		{
			"GET /nodes/a%2Fb/time", rawhost.Data(`{"time":1798278000,"localtime":1798281600,"timezone":"Europe/Vienna"}`),
			func(ctx context.Context, h api.Typed) (string, error) {
				now, err := h.Time(ctx, "a/b")
				return fmt.Sprint(now), err
			}, "&{1798278000 1798281600 Europe/Vienna}",
		},
		{"GET /access/permissions", rights, permissions(api.Typed.Permissions, ""), shownRights},
		{"GET /access/permissions?path=%2Fvms", rights, permissions(api.Typed.Permissions, "/vms"), shownRights},
		{"GET /access/permissions?userid=a%40pve%21t", rights, permissions(api.Typed.PermissionsOf, "a@pve!t"), shownRights},
	}
}

const shownRights = "map[/vms:map[VM.Audit:true VM.Backup:false]]"

func permissions(
	read func(api.Typed, context.Context, string) (api.Permissions, error), arg string,
) func(context.Context, api.Typed) (string, error) {
	return func(ctx context.Context, h api.Typed) (string, error) {
		byPath, err := read(h, ctx, arg)
		return fmt.Sprint(byPath), err
	}
}

func show[Row any](rows []Row, fields func(Row) []any) string {
	var b strings.Builder
	for _, row := range rows {
		fmt.Fprint(&b, fields(row))
	}
	return b.String()
}

func TestTypedCallsDecodeAnswersWithOneRequest(t *testing.T) {
	for _, c := range typedCalls(t) {
		t.Run(c.request, func(t *testing.T) {
			r := rawhost.New(t).On(c.request, c.answer)
			var headers []http.Header
			r.RecordHeaders(&headers)
			h := client(t, r)
			ctx := h.ReadOnce(t.Context())
			for range 2 {
				if got, err := c.read(ctx, h.Typed()); err != nil || got != c.want {
					t.Errorf("got %s, %v, want %s", got, err, c.want)
				}
			}
			if got := r.Requests(); len(got) != 1 {
				t.Fatalf("got the requests %q, want one", got)
			}
			if got := headers[0].Get("Authorization"); got != "PVEAPIToken=svc@pve!writ=3b1f6c0a" {
				t.Errorf("got the credential %q", got)
			}
		})
	}
}

// Left alone, the library takes some of these answers for empty lists, and panics on others.
func TestTypedCallsKeepErrors(t *testing.T) {
	answers := map[string]struct {
		answer     rawhost.Answer
		status     int
		unanswered bool
	}{
		"403":        {rawhost.Refusal(403, "Permission check failed (/, Sys.Audit)"), 403, false},
		"401":        {rawhost.Bare(401, "Authentication failed!"), 401, true},
		"595":        {rawhost.Bare(595, "No route to host"), 595, true},
		"redirect":   {redirect(307, "/api2/json/elsewhere"), 307, true},
		"lost reply": {hangUp, 0, true},
		"page":       {rawhost.Body(200, "OK", "text/html", "<html></html>"), 0, false},
		"no data":    {rawhost.Body(200, "OK", "application/json", "{}"), 0, false},
		"null":       {rawhost.Data("null"), 0, false},
		"null row":   {rawhost.Data("[null]"), 0, false},
		"wrong type": {rawhost.Data(`[{"type":1,"roleid":1,"groupid":1,"poolid":1}]`), 0, false},
	}
	for name, a := range answers {
		t.Run(name, func(t *testing.T) {
			for _, c := range typedCalls(t) {
				r := rawhost.New(t).On(c.request, a.answer)
				_, err := c.read(t.Context(), client(t, r).Typed())
				status := 0
				if e := api.AsStatus(err); e != nil {
					status = e.Status
				}
				path, _, _ := strings.Cut(c.request, "?")
				if err == nil || !strings.HasPrefix(err.Error(), path) || status != a.status || api.Unanswered(err) != a.unanswered {
					t.Errorf("%s: got %v, want an error with status %d, unanswered %v", c.request, err, a.status, a.unanswered)
				}
				if got := r.Requests(); len(got) != 1 {
					t.Errorf("%s: got the requests %q, want one", c.request, got)
				}
			}
		})
	}
}

// A new version of the library might add a request to a call.
func TestTypedCallSendsOnlyOneGET(t *testing.T) {
	for want, call := range []func(*pve.Client) error{
		func(c *pve.Client) error { return c.NewPool(t.Context(), "p1", "") },
		func(c *pve.Client) error {
			_, _ = c.Pools(t.Context())
			_, _ = c.Pools(t.Context())
			return nil
		},
	} {
		r := rawhost.New(t).On("GET /pools", recordedAnswer(t, "pools"))
		err := client(t, r).SmuggleTyped(call)
		if _, refused := errors.AsType[*api.RequestError](err); !refused || len(r.Requests()) != want {
			t.Errorf("got %v and the requests %q, want a refusal after %d", err, r.Requests(), want)
		}
	}
}

func hangUp(net.Conn, *http.Request) bool { return false }

func redirect(status int, to string) rawhost.Answer {
	return rawhost.Raw(fmt.Sprintf("HTTP/1.1 %d Moved\r\nLocation: %s\r\nContent-Length: 0\r\n\r\n", status, to))
}

func recordedAnswer(t *testing.T, name string) rawhost.Answer {
	t.Helper()
	answer, err := os.ReadFile("../proxmoxtest/testdata/recorded/" + name + ".http")
	if err != nil {
		t.Fatal(err)
	}
	return rawhost.Raw(string(answer))
}
