package httpapi_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestTaskLogReadsRecordedTask(t *testing.T) {
	const upid = "UPID:pve1:00000001:00000002:00000003:qmdestroy:105:writ@pve:"
	var away error
	s := newSite(t, func(c *httpapi.Config) {
		c.Ops.ReadTaskLog = func(_ context.Context, of string) ([]string, error) {
			if of != upid {
				t.Errorf("asked for %s, want %s", of, upid)
			}
			return []string{"removing disk", "TASK OK"}, away
		}
	})
	path := "/v1/ops/" + string(nonce) + "/log"
	wantStatus(t, s.do(get(path)), 404)
	story := viewtest.NewStory(t, s.store, nonce)
	story.Started()
	story.Launching()
	wantStatus(t, s.do(get(path)), 404)
	story.Running(upid)
	w := s.do(get(path))
	wantStatus(t, w, 200)
	if got := decode[ops.TaskLog](t, w); got.UPID != upid || !slices.Equal(got.Lines, []string{"removing disk", "TASK OK"}) {
		t.Errorf("got %+v", got)
	}
	away = errors.New("no route to host")
	wantStatus(t, s.do(get(path)), 503)
}
