package gateway

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

// Nothing is added to the host's own page.
func TestPageIsForwardedUnchanged(t *testing.T) {
	const page = "<!DOCTYPE html>\n<html><head><script src=\"/pve2/js/pvemanagerlib.js\"></script></head><body></body></html>\n"
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=UTF-8")
		_, _ = io.WriteString(w, page)
	}))
	defer host.Close()
	at, err := url.Parse(host.URL)
	if err != nil {
		t.Fatal(err)
	}
	transport := NewTransport(&tls.Config{}, nil)
	defer transport.Close()
	log := slog.New(slog.DiscardHandler)
	g := New(Config{Relay: NewRelay(RelayConfig{Host: at, Transport: transport, Log: log}), Log: log})
	for _, path := range []string{"/", "/pve2/js/pvemanagerlib.js"} {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if w.Code != http.StatusOK || w.Body.String() != page {
			t.Errorf("GET %s: got %d %q", path, w.Code, w.Body)
		}
	}
}
