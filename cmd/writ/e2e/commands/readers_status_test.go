//go:build slow || long

package commands_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	opscli "github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// The files readers_*_test.go check that the HTTP API, the terminal and webhooks report the same status for an order, and that
// --as-of later repeats what they said.

func run(w *servicetest.World, line string, code int, want string) {
	w.T.Helper()
	commands := func(c *console.Console) []*cobra.Command {
		return append(opscli.Commands(c), approvals.Commands(c)...)
	}
	got, said := writtest.Run(w.T, commands, append(writtest.Words(line), "--url", w.Service.URL)...)
	if got != code || !strings.Contains(said, want) {
		w.T.Errorf("writ %s: got exit code %d and\n%s\nwant %d and %q", line, got, said, code, want)
	}
}

func get[T any](w *servicetest.World, path string) (body T) {
	w.T.Helper()
	resp, err := http.Get(w.Service.URL + path)
	sitetest.NoError(w.T, err)
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil || resp.StatusCode != http.StatusOK {
		w.T.Fatalf("GET %s: %s, %v", path, resp.Status, err)
	}
	return body
}

func TestReadersAgreeOnAKeptGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		sitetest.Stop(t, w.Service)
		await := w.Hook(config.Notify{Name: "hook"})
		w.Start()
		w.Remove(105)
		r := w.Requests()[0]
		id, name := string(r.Nonce[:8]), strings.ToUpper(r.Status.Name)
		run(w, "status "+id, console.ExitInFlight, "waiting for approval")
		for query, want := range map[string]int{
			"guest=%20105":  1,
			"guest=" + name: 1, "guest=106": 0, "state=waiting": 1, "state=due": 0, "state=open": 1, "state=failed": 0, "id=00000000": 0,
		} {
			if got := get[requests.RecycledList](w, "/v1/bin?"+query).Guests; len(got) != want {
				t.Errorf("%s: got %d guests, want %d", query, len(got), want)
			}
		}

		run(w, "bin --state due", console.ExitOK, "No matching guest.")
		run(w, "bin --guest 105", console.ExitOK, "if approved")

		var waiting sync.WaitGroup
		waiting.Go(func() { run(w, "status --wait end "+id, console.ExitRefused, "kept by bob: production") })
		w.Sign(r)
		w.Keep(105)
		waiting.Wait()

		await(`"type":"guest.recycled"`) // although no read of the recycle bin has seen the guest
		var hook notice.Webhook
		sitetest.NoError(t, json.Unmarshal([]byte(await(`"type":"guest.kept"`)), &hook))
		for reader, s := range map[string]*request.Status{
			"webhook": hook.Data.Status,
			"order":   new(get[requests.Order](w, "/v1/orders/"+id).Status),
			"request": get[requests.OpRequest](w, "/v1/requests/"+string(r.Nonce)).Status,
			"op":      get[ops.Op](w, "/v1/ops/"+string(hook.Data.Nonce)).Status,
		} {
			if s == nil || s.Nonce != r.Nonce || s.Outcome != request.OutcomeKept || s.EndedBy != "bob" {
				t.Errorf("the %s has %+v", reader, s)
			}
		}

		w.Until("the list of ops", func() bool { return len(get[ops.OpList](w, "/v1/ops?state=voided").Ops) > 0 })
		w.Until("the applied keys", func() bool { return len(get[ops.AppliedList](w, "/v1/applied").Nonces) > 0 })
		for query, want := range map[string]int{
			"state=kept": 1, "state=declined": 0, "guest=105": 1, "guest=106": 0, "guest=" + name: 1, "guest=other": 0,
			"id=" + id: 1, "id=00000000": 0, "from=2020-01-01": 1, "until=7d": 0, "state=ended": 1, "state=failed": 0,
		} {
			if got := get[ops.AppliedList](w, "/v1/applied?"+query).Nonces; len(got) != want {
				t.Errorf("%s: got %d applied keys, want %d", query, len(got), want)
			}
			ofOps := get[ops.OpList](w, "/v1/ops?class=guest-destroy&"+query).Ops
			if got := get[requests.OpRequestList](w, "/v1/requests?"+query).Requests; len(got) != want || len(ofOps) != want {
				t.Errorf("%s: got %d requests and %d ops, want %d", query, len(got), len(ofOps), want)
			}
		}
		for _, line := range []string{
			"ops --state kept", "requests --state kept --guest 105", "changes --outcome kept", "ops show " + id, "applied --guest 105",
		} {
			run(w, line, console.ExitOK, " kept ")
		}
		marking := get[ops.OpList](w, "/v1/ops?class=guest-set-aside&state=ended").Ops[0] // which has no request
		if s := marking.Status; s == nil || s.Outcome != request.OutcomeSucceeded {
			t.Errorf("the list of ops has %+v", s)
		}
		run(w, "status "+marking.Nonce[:8], console.ExitOK, "succeeded")
	})
}

func TestWebhookNamesTheOrderOfADeclineAndOfASuccess(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		await := w.Hook(config.Notify{Name: "hook"})
		w.Start()
		for _, kind := range []notice.Kind{notice.RequestDeclined, notice.OpSucceeded} {
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105())
			sitetest.NoError(t, err)
			if kind == notice.OpSucceeded {
				w.Sign(r)
			} else {
				run(w, "decline 105", console.ExitOK, "")
			}
			if body := await(string(kind)); strings.Count(body, `"nonce":"`+string(r.Nonce)) != 2 {
				t.Errorf("got %s, want the nonce and the status", body)
			}
		}
		run(w, "requests --all", console.ExitOK, "succeeded")
	})
}

func TestWebhookAnnouncesARequestThatWasApprovedFirst(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		await := w.Hook(config.Notify{Name: "hook"})
		w.Start()
		ask := func() request.Request {
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105())
			sitetest.NoError(t, err)
			return r
		}
		restartWith := func(recipients []config.Notify) {
			sitetest.Stop(t, w.Service)
			w.Conf.Notify = recipients
			w.Start()
		}
		await(string(ask().Nonce)) // so the recipient's position is on record
		run(w, "decline 105", console.ExitOK, "")
		recipients := w.Conf.Notify
		restartWith(nil)
		r := ask()
		w.Sign(r)
		w.Service.Engine.Wait(t.Context(), r.Nonce)
		restartWith(recipients)
		var hook notice.Webhook
		sitetest.NoError(t, json.Unmarshal([]byte(await(string(r.Nonce))), &hook))
		if hook.Type != notice.RequestWaiting || hook.Data.Urgent || hook.Data.Status.Outcome != request.OutcomeSucceeded {
			t.Errorf("got %+v first, want the request with its present status", hook)
		}
	})
}

func TestStatusOfACallWithoutRequestOrOp(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		book := client.NewBook(journal.Identity{Instance: "other"}, w.Service.Store, clocktest.Clock{}, func() uint64 { return 1 })
		n, in := servicetest.NewNonce(), sitetest.Destroy105().Intent
		in.Target.Node = "pve1"
		record := func(e client.Event) {
			sitetest.NoError(t, book.Record(t.Context(), "tool", func(*client.History) (client.Event, error) { return e, nil }))
		}
		run(w, "status "+string(n), console.ExitFailed, "no such order")
		record(&client.Ordered{Nonce: n, UPID: "UPID:1", Intent: in, Guest: &client.Guest{Type: op.QEMU, VMID: 105}})
		run(w, "status "+string(n[:8]), console.ExitInFlight, "preparing")
		record(&client.Refused{Nonce: n, Intent: in, Why: "no role allows it"})
		run(w, "status "+string(n), console.ExitRefused, "refused: no role allows it")
	})
}
