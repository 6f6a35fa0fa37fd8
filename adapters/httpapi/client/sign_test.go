//go:build slow || long

package client_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/domain/op"
)

func newService(t *testing.T) (*inprocesstest.Site, *client.Client) {
	t.Parallel()
	site := inprocesstest.New(t)
	return site, site.Open(inprocess.Options{}).Client(inprocesstest.Person)
}

type doer func(*http.Request) (*http.Response, error)

func (d doer) Do(req *http.Request) (*http.Response, error) { return d(req) }

func TestSignChecksAndApprovesShutdown(t *testing.T) {
	site, c := newService(t)
	site.Sim.PowerGuest(100, true)
	removal := client.Removal("qemu", 100, "web-1", "retired")
	removal.ShutDown, removal.Intent.Params = true, op.Params{ForceStop: new(false), Timeout: new(60)}
	made := must(c.Request(t.Context(), removal))

	for genuine, forged := range map[string]string{
		`"force_stop":false`: `"force_stop":true`, `"timeout":60`: `"timeout":1`, `"vmid":100`: `"vmid":101`,
		`"name":"web-1"`: `"name":"db-1"`, made.After: made.Nonce,
	} {
		deceived := client.Client{URL: c.URL, HTTP: doer(func(req *http.Request) (*http.Response, error) {
			if req.Method != http.MethodGet {
				t.Fatalf("with %s, the client sent a signature", forged)
			}
			resp, shutdown := must(c.HTTP.Do(req)), new(requests.OpRequest)
			err := json.NewDecoder(resp.Body).Decode(shutdown)
			shutdown.Document = bytes.Replace(shutdown.Document, []byte(genuine), []byte(forged), 1)
			resp.Body = io.NopCloser(bytes.NewReader(must(json.Marshal(shutdown))))
			return resp, err
		})}
		if _, err := deceived.Sign(t.Context(), made, removal, site.Key); err == nil || !strings.Contains(err.Error(), "differs") {
			t.Errorf("with %s: got %v, want the difference", forged, err)
		}
	}
	for range 2 {
		must(c.Sign(t.Context(), made, removal, site.Key))
		if must(c.Order(t.Context(), made.Nonce, "")).LacksApprovals() || must(c.Order(t.Context(), made.After, "")).LacksApprovals() {
			t.Fatal("a signature is missing")
		}
		must(c.Wait(t.Context(), made.After, nil))
	}
}

func TestSignRejectsShorterWait(t *testing.T) {
	site, c := newService(t)
	removal := client.Removal("qemu", 100, "web-1", "retired")
	removal.In = "1h"
	made := must(c.Request(t.Context(), removal))
	made.MadeAt = made.NotBefore.Add(-2 * time.Hour) // the wait counts from the request, not from the signature
	made.NotBefore = made.NotBefore.AddDate(1, 0, 0) // only the document counts
	for in, signs := range map[string]bool{"14d": false, "122m": false, "soon": false, "121m": true, "1h": true, "": true} {
		removal.In = in
		if _, err := c.Sign(t.Context(), made, removal, site.Key); (err == nil) != signs || (!signs && !strings.HasPrefix(err.Error(), "in: ")) {
			t.Errorf("in %q: got %v, want a signature: %v", in, err, signs)
		}
	}
}

func TestSignWritOnlySignsForNamedGuest(t *testing.T) {
	site, c := newService(t)
	for want, change := range map[string]func(*client.Request){
		`"db-1"`:    func(r *client.Request) { r.Intent.Target.Guest.VMID = 101 },
		"qemu 102":  func(r *client.Request) { r.Intent.Target.Guest.VMID = 102 },
		"lxc 100":   func(r *client.Request) { r.Intent.Target.Guest.Type = op.LXC },
		"Expect":    func(r *client.Request) { r.Expect = nil },
		"MAC":       func(r *client.Request) { r.Expect.MAC = "BC:24:11:00:00:99" },
		"requests":  func(r *client.Request) { r.In = "14d" },
		"valid_for": func(r *client.Request) { r.ValidFor = "soon" },
	} {
		r := client.Removal("qemu", 100, "web-1", "retired")
		change(&r)
		if writ, err := c.SignWrit(t.Context(), r, site.Key); writ != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
	site.Sim.AddSnapshot(100, "before", "")
	for _, in := range []op.Intent{
		{Class: op.SnapshotDelete, Params: op.Params{Snapshot: "before"}}, {Class: op.GuestDestroy, Params: op.Params{Purge: new(true)}},
	} {
		r := client.Removal("qemu", 100, "web-1", "retired")
		r.Intent.Class, r.Intent.Params = in.Class, in.Params
		if got := must(c.Submit(t.Context(), must(c.SignWrit(t.Context(), r, site.Key)), time.Minute)); got.Outcome != "succeeded" {
			t.Errorf("%s: got %+v", in.Class, got)
		}
	}
}

func TestClientReadsFilesAsPeopleSaveThem(t *testing.T) {
	site, c := newService(t)
	forms := func(text string) map[string]string {
		all := writtest.SavedAs(text)
		all["quoted in a mail"] = "Here it is:\n>   " + strings.ReplaceAll(text, "\n", "\n>   ")
		return all
	}
	for how, saved := range forms(string(must(os.ReadFile(filepath.Join(filepath.Dir(site.Config), "robot.pem"))))) {
		if key, err := client.ReadKey(writtest.File(t, "key", saved)); err != nil || key.Key().Material() != site.Key.Key().Material() {
			t.Errorf("a key %s: %v", how, err)
		}
	}
	for how, saved := range forms(string(site.Sign(destroyWeb1)) + "\n") {
		_, err := c.Submit(t.Context(), []byte(saved), time.Minute)
		if _, again := c.SubmitIntent(t.Context(), destroyWeb1, []byte(saved), 0); err != nil || again != nil {
			t.Errorf("a writ %s: %v, and with its intent: %v", how, err, again)
		}
	}
	for how, saved := range writtest.SavedAs("token\n") {
		c, s := scripted(reply{200, "application/json", "{}"})
		c.Token = saved
		if _, err := c.Status(t.Context()); err != nil || s.calls[0].Header.Get("Authorization") != "Bearer token" {
			t.Errorf("a token %s: %v", how, err)
		}
	}
}
