package writtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Answers starts a server that answers each path with fixed JSON, and returns its address.
func Answers(t testing.TB, byPath map[string]string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, ok := byPath[r.URL.Path]; ok {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}
