package service

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newReplicas returns the configurations of two instances that share a ledger.
func newReplicas(t *testing.T) (w *gatewayWorld, first, second config.Config) {
	t.Helper()
	w, first, second, _ = newReplicasWithOutage(t)
	return w, first, second
}

// newReplicasWithOutage also returns a function that stops the database.
func newReplicasWithOutage(t *testing.T) (w *gatewayWorld, first, second config.Config, outage func()) {
	t.Helper()
	behind := storetest.NewMemory("0000000000000000").Served()
	server, err := eventserver.Start("127.0.0.1:0", esdbservertest.Strict(behind, esdbservertest.Options{}), config.EventAccess{})
	if err != nil {
		t.Fatal(err)
	}
	outage = sync.OnceFunc(func() { _ = server.Stop(canceledContext()) })
	t.Cleanup(outage)
	w = newGatewaySite(t)
	w.conf.Store.Embedded.Path, w.conf.Store.EventStoreDB.Connection = "", "esdb://"+server.Addr+"?tls=false"
	if err := ledger.Create(t.Context(), filepath.Join(t.TempDir(), "x"), "3f9c2ab41d6e4a70", w.conf.Store.EventStoreDB); err != nil {
		t.Fatal(err)
	}
	instance := func(name string) config.Config {
		c, own := *w.conf, t.TempDir()
		c.Instance, c.Store.Views, c.Store.HighWater = name, filepath.Join(own, "views"), filepath.Join(own, "high-water")
		c.Serve.ProxmoxChanges = filepath.Join(own, "changes")
		return c
	}
	return w, instance("first"), instance("second"), outage
}

// A tool reaches the standby. Its error must not look like a success to tools. The standby also shows the leader's tasks.
func TestStandbyGatewayRejectsOrders(t *testing.T) {
	t.Parallel()
	w, first, second := newReplicas(t)
	w.conf = &first
	w.start()
	upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()
	if !strings.HasPrefix(upid, "UPID:") {
		t.Fatalf("the leader returned %q, want a task", upid)
	}

	follower, err := startTest(t, &second)
	if err != nil {
		t.Fatal(err)
	}
	defer stopTest(t, follower)
	w.gateway = follower.GatewayURL
	for _, path := range []string{"/nodes/pve1/qemu/105", "/nodes/pve1/qemu/911/?purge=1"} {
		a := w.call(w.gateway, "DELETE", path)
		if !strings.HasPrefix(a.Status, "500 this instance of writ is not the leader") || string(a.Data) != "null" {
			t.Errorf("DELETE %s: got %+v", path, a)
		}
	}
	if got := w.task(upid); got != "running" {
		t.Errorf("the leader's task is %q", got)
	}
	if len(w.requests()) != 1 || w.destroyed() != 0 {
		t.Errorf("%d requests, and %d guests destroyed", len(w.requests()), w.destroyed())
	}
	w.approveAll()
	if got := w.task(upid); got != "OK" || w.destroyed() != 1 {
		t.Errorf("approved, the task has ended as %q, with %d guests destroyed", got, w.destroyed())
	}
}

// The standby's changes wait for a while, because it may be about to lead.
func TestNextLeaderSendsCollectorsWhatIsMissing(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	w, first, second := newReplicas(t)
	upTo := w.collect()
	first.Notify, second.Notify = w.conf.Notify, w.conf.Notify
	second.Store.EventStoreDB.Lease = config.Duration(20 * time.Second) // the shortest
	w.conf = &first
	w.start()
	leader := w.service
	journal.Alarm(leader.opts.Log, "from the first leader")
	upTo(notice.TypeAlarm)

	follower, err := startTest(t, &second)
	if err != nil {
		t.Fatal(err)
	}
	defer stopTest(t, follower)
	w.away.Store(true)
	journal.Alarm(leader.opts.Log, "from the first leader, unsent")
	w.call(follower.GatewayURL, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048")
	for err == nil { // until both alarms are on record
		if head, _ := follower.Store.Head(t.Context(), notice.AlarmStream); head.Revision == 1 {
			break
		}
		err = clock.System{}.Wait(t.Context(), 5*time.Millisecond)
	}
	stopTest(t, leader)
	w.away.Store(false)
	var got []string
	for _, e := range upTo("ChangeAnswered") {
		got = append(got, e.Type+" "+e.Instance)
	}
	want := []string{"AlarmRaised first", "ChangeCalled second", "ChangeAnswered second"}
	if !slices.Equal(slices.Compact(got), want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
