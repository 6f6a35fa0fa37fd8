//go:build slow || long

package pvehost_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

func TestRemedy(t *testing.T) {
	t.Parallel()
	unsent := func(err error) error { return &api.RequestError{Method: "GET", Path: "/version", Err: err} }
	for says, err := range map[string]error{
		"pveum user token list": &api.StatusError{Status: 401},
		"journalctl":            &api.StatusError{Status: 500},
		"systemctl status":      unsent(&net.OpError{Op: "dial", Err: errors.New("connection refused")}),
		"host.proxmox.url;":     unsent(context.DeadlineExceeded),
		"pvenode cert info":     unsent(errors.New("the certificate has the fingerprint AA")),
		"pve-root-ca.pem":       &api.ConnectError{Host: "pve1", Err: errors.New("unknown authority")},
		"a newer writ":          fmt.Errorf("GET /access/acl: %w", errors.New("an entry at \"/\" has the unknown type \"robot\"")),
	} {
		if got := pvehost.Remedy(err); !strings.Contains(got, says) {
			t.Errorf("%v: got %q, want %q", err, got, says)
		}
	}
}
