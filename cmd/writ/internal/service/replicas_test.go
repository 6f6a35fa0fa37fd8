//go:build slow || long

package service_test

import (
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
)

// The standby's changes wait for a while, because it may be about to lead.
func TestNextLeaderSendsCollectorsWhatIsMissing(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		upTo := w.Collect()
		first.Notify, second.Notify = w.Conf.Notify, w.Conf.Notify
		second.Store.EventStoreDB.Lease = config.Duration(20 * time.Second) // the shortest
		w.Conf = &first
		w.Start()
		leader := w.Service
		journal.Alarm(leader.Log(), "from the first leader")
		upTo(notice.TypeAlarm)

		follower, err := servicetest.Start(t, &second)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, follower)
		w.Away.Store(true)
		journal.Alarm(leader.Log(), "from the first leader, unsent")
		w.Call(follower.GatewayURL, "PUT", "/nodes/pve1/qemu/911/config", "memory=2048")
		for err == nil { // until both alarms are on record
			if head, _ := follower.Store.Head(t.Context(), notice.AlarmStream); head.Revision == 1 {
				break
			}
			err = clock.System{}.Wait(t.Context(), 5*time.Millisecond)
		}
		sitetest.Stop(t, leader)
		w.Away.Store(false)
		var got []string
		for _, e := range upTo("ChangeAnswered") {
			got = append(got, e.Type+" "+e.Instance)
		}
		want := []string{"AlarmRaised first", "ChangeCalled second", "ChangeAnswered second"}
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
