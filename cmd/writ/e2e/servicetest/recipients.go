package servicetest

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/notice"
)

// Hook adds a recipient, and returns a function that waits for a notice with a text and returns all of it.
func (w *World) Hook(n config.Notify) (await func(text string) string) {
	got := make(chan string, 100)
	server := bubbletest.Serve(w.T, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- string(body)
	}))
	n.Type, n.URLFile, n.SecretFile = "webhook", writtest.File(w.T, "hook",
		server.URL), writtest.File(w.T, "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	w.Conf.Notify = append(w.Conf.Notify, n)
	return func(text string) string {
		w.T.Helper()
		for {
			select {
			case body := <-got:
				if strings.Contains(body, text) {
					return body
				}
			case <-time.After(time.Minute):
				w.T.Fatalf("%s got no notice with %q", n.Name, text)
			}
		}
	}
}

// Collect adds an http-json collector to the configuration, and returns a function that waits for
// an event of the given type and returns all events up to that one.
func (w *World) Collect() (upTo func(typ string) []notice.Event) {
	w.T.Helper()
	got := make(chan notice.Event, 1000)
	server := bubbletest.Serve(w.T, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		var events []notice.Event
		if w.Away.Load() {
			rw.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = json.Unmarshal(body, &events)
		}
		if err != nil {
			w.T.Errorf("%s: %v", body, err)
		}

		for _, e := range events {
			got <- e
		}
	}))

	w.Conf.Notify = append(w.Conf.Notify, config.Notify{Name: "lake", Type: "http-json", URLFile: writtest.File(w.T, "lake", server.URL)})

	return func(typ string) (all []notice.Event) {
		w.T.Helper()
		timeout := time.After(time.Minute)
		for {
			select {
			case e := <-got:
				all = append(all, e)
				if e.Type == typ {
					return all
				}
			case <-timeout:
				w.T.Fatalf("the collector got no %s within a minute, only %+v", typ, all)
			}
		}
	}
}

// Destroy has a guest destroyed, with bob's approval.
func (w *World) Destroy(vmid string) {
	w.T.Helper()
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/"+vmid+"/config")
	upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/"+vmid+"/?destroy-unreferenced-disks=1&purge=1").Text()
	for _, r := range w.Requests() {
		if got := w.Approved(r, upid); got != "OK" {
			w.T.Errorf("the task has ended as %s", got)
		}
	}
}
