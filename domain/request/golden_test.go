package request_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/internal/golden"
)

// The golden files are events as stored, which must stay readable.
func TestEventsAsStored(t *testing.T) {
	s := requesttest.NewStory(t, storetest.NewMemory(ledgerID), nonce)
	s.Made("bot", "alice")
	s.Approved("bob", signer("bob"))
	h := s.Header()
	late := h
	late.At = s.History.Order.ExpiresAt.Add(time.Second)
	made := *s.History.Made
	made.ByAgent, made.Call = true, op.DigestOf([]byte("the call"))
	made.Origin = request.Origin{Kind: request.FromClick, Person: "alice", Button: "Remove"}
	size := int64(1 << 30)
	made.Plan = op.Plan{
		Class: made.Plan.Class, Target: made.Plan.Target,
		TakesAway: []op.PlanItem{
			{Kind: op.PlanSnapshot, Name: "before", Size: &size, Time: 1795426571, Note: "with memory", Users: []string{"qemu/106"}},
		},
		Stops: []op.PlanItem{{Kind: op.PlanGuest, Name: "web-3"}}, Remains: []op.PlanItem{{Kind: op.PlanBackup, Name: "b"}},
		Obstacles: op.Obstacles{{Text: "it runs"}}, Unknown: []op.PlanGap{{
			Kind: op.GapOffline, What: "w", Why: "y", TakenAway: true,
			Unread: &op.UnreadList{{Node: "pve2", Guests: []string{"qemu/106"}, More: 3}},
		}},
	}
	together := *s.History.Approvals[0]
	together.Batch = []byte(`{"documents":["9ef7c023369d07aec7aacf00e8c87947d55f0fde40210d8d52bc0e9135f87da5"],"version":1}`)
	for _, e := range []request.Event{
		&made, s.History.Approvals[0], &together, &request.Submitted{Header: h, OpID: "9c0b5840f14f27942a9b"},
		&request.Withdrawn{Header: h, By: "bot", Reason: "changed my mind"}, &request.Expired{Header: late},
	} {
		data, err := op.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		name := e.Type()
		if e == request.Event(&together) {
			name += ".together"
		}
		golden.Compare(t, filepath.Join("testdata", "events", name+".json"), data)
		again, err := request.Decode(e.Type(), data)
		if err != nil {
			t.Fatalf("%s can't be read: %v", e.Type(), err)
		}
		if back, err := op.Marshal(again); err != nil || string(back) != string(data) {
			t.Errorf("%s: read and written again it is %s, %v", e.Type(), back, err)
		}
	}
}
