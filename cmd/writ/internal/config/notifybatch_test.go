//go:build slow || long

package config

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/notice"
)

func TestOnlyWebhooksGetEachNoticeOfABatch(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	c := Config{Notify: []Notify{
		{Name: "phone", Type: "ntfy", URLFile: file("https://ntfy.example.org/topic")},
		{
			Name: "cmdb", Type: "webhook", URLFile: file("https://cmdb.example.org/"),
			SecretFile: file("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="),
		},
	}}
	if to, err := c.Recipients(time.Now); err != nil || to[0].Program || !to[1].Program {
		t.Errorf("got %+v, %v", to, err)
	}
}

func TestNoticesSayThatTheHostIsSimulated(t *testing.T) {
	sent := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sent <- r.Header.Get("Title") + string(body)
	}))
	defer server.Close()
	path := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(path, []byte(server.URL+"/topic"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, simulated := range []bool{false, true} {
		c := Config{Host: Host{Simulated: simulated}, Notify: []Notify{{Name: "phone", Type: "ntfy", URLFile: path}}}
		to, err := c.Recipients(time.Now)
		if err == nil {
			err = to[0].Send(t.Context(), notice.Notice{Title: "web-1 was destroyed"}, "")
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := <-sent; strings.Contains(got, "Simulated: web-1") != simulated {
			t.Errorf("simulated: %t, but the notice is %s", simulated, got)
		}
	}
}
