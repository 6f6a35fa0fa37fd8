package writtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// Answers starts a server that answers each path with fixed JSON, and returns its address.
func Answers(t testing.TB, byPath map[string]string) string {
	t.Helper()
	l, err := localenv.Listen(t.Context(), "tcp", "127.0.0.1:0") // in a bubble, this opens no socket
	if err != nil {
		t.Fatal(err)
	}
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, ok := byPath[r.URL.Path]; ok {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		} else {
			http.NotFound(w, r)
		}
	})
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: answer, ReadHeaderTimeout: time.Minute}}
	s.Start()
	t.Cleanup(s.Close)
	return s.URL
}
