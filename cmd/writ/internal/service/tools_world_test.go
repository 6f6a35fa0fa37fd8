//go:build slow || long

package service_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func editPolicy(w *servicetest.World, from, to string) {
	text, err := os.ReadFile(w.Conf.Policy.Path)
	sitetest.NoError(w.T, err)
	sitetest.NoError(w.T, os.WriteFile(w.Conf.Policy.Path, []byte(strings.Replace(string(text), from, to, 1)), 0o600))
}

func wantListed(w *servicetest.World, kind attention.Kind, text string) {
	w.T.Helper()
	got := service.EntriesOf(w.T, w.Service, kind)
	if slices.ContainsFunc(got, func(e attention.Entry) bool { return strings.Contains(e.Text, text) }) != (text != "") {
		w.T.Errorf("got %+v, want %q", got, text)
	}
}

func TestStatusListsToolsThatCannotRemoveGuests(t *testing.T) {
	hide := func(token, secret string) func(*servicetest.World) {
		return func(w *servicetest.World) {
			sitetest.NoError(w.T, w.Conf.ChangeGatewayClients(func(f *config.GatewayClients) error {
				f.Clients[0], _ = config.NewGatewayToken("terraform", token, secret, time.Unix(0, 0))
				return nil
			}))
		}
	}
	for want, spoil := range map[string]func(*servicetest.World){
		"":                             hide("terraform@pve!tf", "secret"),
		"rejects the secret":           hide("terraform@pve!tf", "an-old-secret"),
		"its token is gone":            hide("terraform@pve!gone", ""),
		"its user doesn't exist":       hide("gone@pve!tf", ""),
		"its user is disabled":         func(w *servicetest.World) { w.Sim.DisableUser("terraform@pve", true) },
		"the gateway is off":           func(w *servicetest.World) { w.Conf.Serve.ProxmoxListen = "" },
		"no role allows guest-destroy": func(w *servicetest.World) { editPolicy(w, "guest-destroy, ", "") },
		"open_requests_per_caller":     func(w *servicetest.World) { w.Conf.Limits.OpenRequestsPerCaller = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewSite(t)
				w.NameClient("terraform")
				spoil(w)
				if w.Start(); w.Conf.Limits.OpenRequestsPerCaller == 1 {
					w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911")
				}
				wantListed(w, attention.Tool, want)
			})
		})
	}
}

func TestStatusChecksToolsWithStandingOrders(t *testing.T) {
	demote := func(w *servicetest.World) { w.Sim.Grant("/", "terraform@pve", "NoAccess", true) }
	allow := func(w *servicetest.World) {
		w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 1, op.GuestDestroy)
	}
	useUp := func(w *servicetest.World) { w.Remove(911) }
	disable := func(w *servicetest.World) { w.Sim.DisableUser("terraform@pve", true) }
	name := func(w *servicetest.World) { w.NameClient("backups") }
	grantOne := func(w *servicetest.World) { w.Sim.Grant("/vms/911", "terraform@pve", "Administrator", false) }
	hideUsers := func(w *servicetest.World) { w.Sim.Grant("/access", "writ@pve", "NoAccess", true) }
	type steps []func(*servicetest.World)
	for title, c := range map[string]struct {
		steps steps
		want  string
	}{
		"disabled":                 {steps{allow, disable}, "its user is disabled"},
		"no privilege":             {steps{allow, demote}, "VM.Allocate"},
		"privilege on one guest":   {steps{allow, demote, grantOne}, ""},
		"another job":              {steps{name, demote}, ""},
		"hidden from writ":         {steps{allow, demote, hideUsers}, ""},
		"limit reached":            {steps{allow, useUp}, "limit of 1 per hour"},
		"another order takes over": {steps{allow, useUp, allow}, ""},
	} {
		t.Run(title, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewSite(t)
				w.Start()
				for _, step := range c.steps {
					step(w)
				}
				wantListed(w, attention.Tool, c.want)
			})
		})
	}
}

func TestEndAndRevivalOfStandingOrderAreAnnounced(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		await := w.Hook(config.Notify{Name: "team"})
		w.Start()
		w.AllowOwn(5, op.GuestDestroy)
		w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911")
		await("request.waiting")
		change := func(from, to string) {
			sitetest.Stop(t, w.Service)
			editPolicy(w, from, to)
			w.Start()
		}
		change("standing: true", "standing: false")
		await("of terraform@pve!tf has ended")
		wantListed(w, attention.Tool, "the policy rejects it")
		change("standing: false", "standing: true")
		wantListed(w, attention.Policy, "is a version that was replaced") // so only a reload puts it in force
		_, err := w.Service.ReloadPolicy(t.Context())
		sitetest.NoError(t, err)
		await("of terraform@pve!tf allows more")
		wantListed(w, attention.Tool, "")
		w.NameClient("terraform")
		wantListed(w, attention.OrderEnds, "is now called terraform")
	})
}

func TestGuestThatAStartHasKeptIsAnnounced(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		sitetest.Stop(t, w.Service)
		await := w.Hook(config.Notify{Name: "team"})
		awaitInBin := w.Hook(config.Notify{Name: "bin", Of: []notice.Kind{notice.GuestRecycled}})
		w.Start()
		w.Remove(911)
		w.Call(w.Host, "POST", "/nodes/pve1/qemu/911/status/start")
		sitetest.NoError(t, w.Service.Desk.Refresh(t.Context(), 911))
		await(`"type":"guest.kept"`)
		awaitInBin("was kept, and won")
	})
}
