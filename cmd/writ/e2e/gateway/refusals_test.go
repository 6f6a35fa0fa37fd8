//go:build slow || long

package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

func TestRefusedAttemptsAreOnRecord(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		w.Sim.AddUser("ben@pve", "correct horse")
		w.Sim.Grant("/", "ben@pve", "PVEAuditor", true)
		if _, err := w.Sim.AddToken("ben@pve!ci", pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		w.Start()
		const guest = "/nodes/pve1/qemu/911"
		for _, c := range []struct{ token, method, path, form string }{
			{"ben@pve!ci=secret", "DELETE", "json" + guest, ""},
			{"terraform@pve!tf=secret", "POST", "extjs/cluster/unheard-of", "password=hunter2"},
			{"terraform@pve!tf=secret", "PUT", "json" + guest + "/config", "hunter2"},
			{"terraform@pve!tf=hunter2", "DELETE", "json" + guest, ""},
			{"", "POST", "json/access/ticket", "username=ben@pve&password=hunter2"},
			{"", "POST", "extjs/access/ticket", "username=ben&realm=pve&password=hunter2"},
			{"", "POST", "extjs/access/ticket", "username=hunter2&realm=pve&password=ben"},
			{"", "POST", "json/access/ticket", "username=ben@pve&password=correct+horse"},
			{"terraform@pve!tf=secret", "PUT", "json" + guest + "/config", "cores=2"},
		} {
			r, err := http.NewRequestWithContext(t.Context(), c.method, w.Gateway+"/api2/"+c.path, strings.NewReader(c.form))
			if err != nil {
				t.Fatal(err)
			}
			r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "X-Forwarded-For": {"192.0.2.7"}}
			if c.token != "" {
				r.Header.Set("Authorization", "PVEAPIToken="+c.token)
			}
			resp, err := writtest.Client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
		want := []string{
			"ChangeRefused ben@pve!ci DELETE " + guest + ": Permission check failed",
			"ChangeRefused terraform@pve!tf POST /cluster/unheard-of password: ",
			"ChangeRefused terraform@pve!tf PUT " + guest + "/config: writ can't parse the request",
			"SignInFailed terraform@pve DELETE " + guest + ": sign-in failed",
			"SignInFailed ben@pve POST /access/ticket: sign-in failed",
			"SignInFailed ben@pve POST /access/ticket: sign-in failed",
			"SignInFailed  POST /access/ticket: sign-in failed",
			"ChangeCalled terraform@pve!tf PUT " + guest + "/config cores=2",
		}
		var got []string
		for _, e := range upTo("ChangeCalled") {
			if e.Kind != "change" {
				continue
			}
			got = append(got, fmt.Sprint(e.Type, " ", e.User, " ", e.Message))
			if e.Address != "127.0.0.1" || e.ForwardedFor != "192.0.2.7" || (e.Refusal == "") != (e.Type == "ChangeCalled") {
				t.Errorf("an address or the reason is wrong: %+v", e)
			}
		}
		if !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("the collector got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		page, err := w.Service.Changes.List(t.Context(),
			change.Query{Outcomes: []change.Outcome{change.Refused}, Search: "192.0.2.7", Limit: 100})
		if err != nil || len(page.Changes) != len(want)-1 {
			t.Errorf("the list has %+v, %v", page.Changes, err)
		}
		var text strings.Builder
		if err := w.Service.Changes.Copy(t.Context(), &text); err != nil || strings.Contains(text.String(), "hunter2") {
			t.Errorf("the record holds a secret, or can't be read: %v\n%s", err, &text)
		}
	})
}

// wantRefusal waits until a user's refusal is on record with its address, and fails the test if it is there twice.
func wantRefusal(w *servicetest.World, user, reason string) {
	w.T.Helper()
	var found []change.Change
	w.Until("the record of the refusal "+reason, func() bool {
		page, err := w.Service.Changes.List(w.T.Context(),
			change.Query{Outcomes: []change.Outcome{change.Refused}, Search: reason, Limit: 100})
		if err != nil {
			w.T.Fatal(err)
		}
		found = slices.DeleteFunc(page.Changes, func(c change.Change) bool { return c.User != user })
		return len(found) > 0
	})
	if len(found) != 1 || found[0].Address != "127.0.0.1" {
		w.T.Errorf("%s: got %+v, want one refusal with an address", user, found)
	}
}

// The page gets its task before the policy is checked.
func TestUnknownNodeIsNotBlamedOnPolicy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		a := w.Call(w.Gateway, "DELETE", "/nodes/PVE1/storage/local-lvm/content/local-lvm:vm-9999-pvc-a")
		if !strings.Contains(a.Status, `the cluster has no node "PVE1"`) || strings.Contains(a.Status, "policy") {
			t.Errorf("got %+v", a)
		}
	})
}

func TestRefusalThatEndsATaskIsOnRecord(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 105}}
		w.Start()
		const guest, why = "/nodes/pve1/qemu/105", "writ itself runs in"
		w.Call(w.Gateway, "DELETE", guest)
		if got := w.Ended(pageOf(w, "ui-alice").call("DELETE", guest, "").Text()); !strings.Contains(got, why) {
			t.Fatalf("the task ended with %q", got)
		}
		wantRefusal(w, "ui-alice@pve", why)
		wantRefusal(w, "terraform@pve", why)
	})
}
