package service

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// The first run of the new recipients ends before their sender has started, as after a crash.
func TestNewRecipientsGetTheFirstOrderAndChange(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.destroy("911")
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/100/config", "memory=1024")
	stopTest(t, w.service)

	upTo := w.collect()
	carol := w.hook(config.Notify{Name: "carol", Of: []notice.Kind{notice.OpSucceeded}})
	w.startWithoutNotices()
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/100/config", "memory=2048")
	w.destroy("105")
	stopTest(t, w.service)

	w.start()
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
}

// startWithoutNotices starts a service that accepts orders and changes, but sends nothing.
func (w *gatewayWorld) startWithoutNotices() {
	w.t.Helper()
	s := newService(Options{Config: w.conf, Log: slog.New(slog.DiscardHandler)})
	parts := slices.DeleteFunc(s.parts(), func(p part) bool { return p == &s.notifier })
	noError(w.t, s.started.start(w.t.Context(), parts...))
	w.service, w.gateway = s, s.GatewayURL
	<-s.Ready()
}

// That happens if the collector's position can't be saved at the start.
func TestCollectorEnrolledLateGetsChangesSinceTheStart(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048")
	source := collectors{w.service}.changesFor("late", time.Time{})
	after, err := source.Enroll(t.Context())
	noError(t, err)
	for h, err := range source.Follow(t.Context(), after) {
		if err != nil || h.CaughtUp {
			t.Fatalf("the change is missing; error: %v", err)
		}
		if h.Event != nil && h.Event.Type == "ChangeCalled" {
			break
		}
	}
}

func TestDamagedProgressDoesNotPreventLeading(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: notice.TypeRead, Data: []byte(`{"after":"junk"}`)}
	_, err := w.service.Store.Append(t.Context(), notice.StreamPrefix+"lake", eventstore.NoStream(), junk)
	noError(t, err)
	conf := *w.conf
	conf.Notify = []config.Notify{{Name: "lake"}}
	next := &Service{opts: Options{Config: &conf}, Store: w.service.Store}
	noError(t, collectors{next}.enrollInLedger(t.Context()))
}
