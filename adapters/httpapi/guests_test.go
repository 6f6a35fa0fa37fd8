package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
)

func TestGuestsAreListed(t *testing.T) {
	s := newSite(t)
	ask := call{method: http.MethodGet, path: "/v1/guests"}
	if got := s.do(ask); got.Code != http.StatusOK ||
		!strings.Contains(got.Body.String(),
			`{"type":"qemu","vmid":105,"name":"web-3","node":"pve1","state":"running","uptime":60,"tags":["shop"]}`) {
		t.Errorf("got %d %s", got.Code, got.Body)
	}
	s.away = errors.New("no route to host")
	if got := s.do(ask); got.Code != http.StatusServiceUnavailable || !strings.Contains(got.Body.String(), "no route to host") {
		t.Errorf("without a host: got %d %s", got.Code, got.Body)
	}
}

func TestStoragesOfANodeAreListed(t *testing.T) {
	s := newSite(t)

	got := s.do(get("/v1/storages?node=pve1"))
	if want := `{"name":"on-pve1","content":["images"]}`; !strings.Contains(got.Body.String(), want) {
		t.Errorf("got %d %s, want %s", got.Code, got.Body, want)
	}
	wantStatus(t, s.do(get("/v1/storages")), 422)

	s.away = errors.New("no route to host")
	wantStatus(t, s.do(get("/v1/storages?node=pve1")), 503)
}

func TestPoolsAreListed(t *testing.T) {
	s := newSite(t)

	got := s.do(get("/v1/pools"))
	if want := `[{"name":"w27","guests":0},{"name":"w27/s01","guests":2}]`; !strings.Contains(got.Body.String(), want) {
		t.Errorf("got %d %s, want %s", got.Code, got.Body, want)
	}

	s.away = errors.New("no route to host")
	wantStatus(t, s.do(get("/v1/pools")), 503)
}

func TestGuestDetailsOmitUnknownMembers(t *testing.T) {
	var away error
	s := newSite(t, func(c *httpapi.Config) {
		c.Ops.DescribeGuest = func(_ context.Context, vmid int) (*ops.GuestDetail, error) {
			if vmid != 105 {
				return nil, nil
			}
			return &ops.GuestDetail{
				Guest: ops.Guest{Type: "lxc", VMID: vmid, State: "stopped", Tags: []string{}}, Disks: 1, Traffic: []ops.GuestTraffic{},
			}, away
		}
	})
	w := s.do(get("/v1/guests/105"))
	wantStatus(t, w, 200)
	body := w.Body.String()
	if !strings.Contains(body, `"traffic":[]`) || strings.Contains(body, "size") || strings.Contains(body, "identity") {
		t.Errorf("got %s, want no traffic, and neither size nor identity", body)
	}
	wantStatus(t, s.do(get("/v1/guests/106")), 404)
	wantStatus(t, s.do(get("/v1/guests/1")), 422)
	away = errors.New("no route to host")
	wantStatus(t, s.do(get("/v1/guests/105")), 503)
}
