//go:build slow || long

package browser

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/webpage"
)

// startFiles serves only the page's files, without a service, and returns their address. Tests of
// single scripts run there on an empty page, under the page's own security policy.
func startFiles(t *testing.T) string {
	t.Helper()
	chromium(t)
	files, err := webpage.Files()
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	for path, file := range files {
		if path != "/" {
			mux.Handle(path, file)
		}
	}
	mux.HandleFunc("/favicon.ico", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		page := httptest.NewRecorder()
		files["/"].ServeHTTP(page, r)
		w.Header().Set("Content-Security-Policy", page.Header().Get("Content-Security-Policy"))
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte("<!doctype html><title>empty</title>"))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
}
