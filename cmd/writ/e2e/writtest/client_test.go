//go:build slow || long

package writtest_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// The server closes each connection at the worst moment, which is when its second request arrives.
func TestClientLosesNoRequestToClosedConnection(t *testing.T) {
	type used struct{}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Context().Value(used{}).(*atomic.Bool).Swap(true) {
			panic(http.ErrAbortHandler)
		}
	}))
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, used{}, new(atomic.Bool))
	}
	s.Start()
	defer s.Close()
	for _, method := range []string{"GET", "GET", "DELETE", "POST", "PUT"} {
		r, err := http.NewRequestWithContext(t.Context(), method, s.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := writtest.Client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
}
