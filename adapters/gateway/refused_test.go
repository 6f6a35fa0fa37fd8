package gateway

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/change"
)

// lastRefusal is a Record that only keeps refusals.
type lastRefusal struct {
	Record

	got change.Refusal
}

func (l *lastRefusal) Refuse(no change.Refusal) { l.got = no }

// Proxmox VE 8 quotes the name of a token's user in its error.
func TestReasonOfFailedSignInNamesNoUnknownUser(t *testing.T) {
	record := new(lastRefusal)
	g := New(Config{Record: record, Now: time.Now, Users: func(context.Context) ([]string, error) { return []string{"ben@pve"}, nil }})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodDelete, "/api2/json/nodes/pve1/qemu/105", nil)
	for user, named := range map[string]bool{"ben@pve": true, "hunter2@pve": false} {
		g.recordSignIn(r, call.Call{}, user, "no such user ('"+user+"')")
		if strings.Contains(record.got.Reason, user) != named {
			t.Errorf("%s: the reason is %q", user, record.got.Reason)
		}
	}
}
