//go:build slow || long

package service

import (
	"net/http"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestWebPageCanBeTurnedOff(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		if !c.Serve.Web {
			t.Fatal("the web page is off by default")
		}
		c.Serve.Web = false
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		for path, want := range map[string]int{"/": http.StatusNotFound, "/assets/app.js": http.StatusNotFound, "/healthz": http.StatusOK} {
			resp, err := http.Get(s.URL + path)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("GET %s: got %s, want %d", path, resp.Status, want)
			}
		}
	})
}
