package httpapi_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
)

func TestLeaderCheckOnlySucceedsAtRunningLeader(t *testing.T) {
	leads := false
	s := newSite(t, func(c *httpapi.Config) { c.Leads = func() bool { return leads } })
	wantStatus(t, s.do(get("/leaderz")), 503)
	wantStatus(t, s.do(get("/healthz")), 200)

	leads = true
	wantStatus(t, s.do(get("/leaderz")), 200)

	s.api.Drain()
	wantStatus(t, s.do(get("/leaderz")), 503)
}
