//go:build slow || long

package service_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// The first run of the new recipients ends before their sender has started, as after a crash.
func TestNewRecipientsGetTheFirstOrderAndChange(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Destroy("911")
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/100/config", "memory=1024")
		sitetest.Stop(t, w.Service)

		upTo := w.Collect()
		carol := w.Hook(config.Notify{Name: "carol", Of: []notice.Kind{notice.OpSucceeded}})
		startWithoutNotices(w)
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/100/config", "memory=2048")
		w.Destroy("105")
		sitetest.Stop(t, w.Service)

		w.Start()
		all := upTo(op.TypeSucceeded)
		if first := all[0]; !strings.Contains(first.Message, "memory=2048") {
			t.Errorf("the collector first got %+v, want the first change after it was added", first)
		}
		if last := all[len(all)-1]; last.GuestName != "web-3" {
			t.Errorf("the collector got %+v, want the first destroy after it was added", last)
		}
		if got := carol("op.succeeded"); !strings.Contains(got, "web-3") {
			t.Errorf("carol got %s, want the first destroy after she was added", got)
		}
	})
}

// startWithoutNotices starts a service that accepts orders and changes, but sends nothing.
func startWithoutNotices(w *servicetest.World) {
	w.T.Helper()
	s, err := service.StartWithoutNotifier(w.T.Context(), service.Options{Config: w.Conf, Log: slog.New(slog.DiscardHandler)})
	sitetest.NoError(w.T, err)
	w.Service, w.Gateway = s, s.GatewayURL
	<-s.Ready()
}

// That happens if the collector's position can't be saved at the start.
func TestCollectorEnrolledLateGetsChangesSinceTheStart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048")
		source := w.Service.ChangesFor("late")
		after, err := source.Enroll(t.Context())
		sitetest.NoError(t, err)
		for h, err := range source.Follow(t.Context(), after) {
			if err != nil || h.CaughtUp {
				t.Fatalf("the change is missing; error: %v", err)
			}
			if h.Event != nil && h.Event.Type == "ChangeCalled" {
				break
			}
		}
	})
}

func TestDamagedProgressDoesNotPreventLeading(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: notice.TypeRead, Data: []byte(`{"after":"junk"}`)}
		_, err := w.Service.Store.Append(t.Context(), notice.StreamPrefix+"lake", eventstore.NoStream(), junk)
		sitetest.NoError(t, err)
		conf := *w.Conf
		conf.Notify = []config.Notify{{Name: "lake"}}
		sitetest.NoError(t, service.EnrollInLedger(t.Context(), &conf, w.Service.Store))
	})
}
