package access_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
)

func TestTokenIsDueInTime(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		maxLifetime, left time.Duration
		due               bool
	}{
		{0, 15 * day, false},
		{0, 13 * day, true},
		{0, -day, true},
		{90 * day, 13 * day, true},
		{9 * day, 8 * day, false}, // a new token is never due
		{9 * day, 2 * day, true},
	} {
		term := access.TokenTerm{Expires: now.Add(c.left), Policy: access.TokenPolicy{MaxLifetime: api.Number(c.maxLifetime.Seconds())}}
		if got := term.Due(now); got != c.due {
			t.Errorf("with %s left of at most %s: got %t", c.left, c.maxLifetime, got)
		}
	}
	if (access.TokenTerm{}).Due(now) {
		t.Error("a token that never expires is due")
	}
}
