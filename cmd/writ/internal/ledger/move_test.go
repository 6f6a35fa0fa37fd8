//go:build slow || long

package ledger

import (
	"errors"
	"sync"
	"testing"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A copy can take longer than the lease, so a standby may take the source over meanwhile.
func TestMoveSupersedesInstanceThatTookOverDuringTheCopy(t *testing.T) {
	const id = "3f9c2ab41d6e4a70"
	source, target := storetest.NewMemory(id), storetest.NewFaulty(storetest.NewMemory(id))
	var standby *leader.Lead
	takeOver := sync.OnceFunc(func() {
		who := journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: "second"}
		var err error
		if standby, err = leader.TakeOver(t.Context(), source, who, clocktest.Clock{}); err != nil {
			t.Fatal(err)
		}
	})
	// The copy is complete when the source is closed, so this is the standby's last chance.
	closing := storetest.NewFaulty(source)
	closing.Before = func(call storetest.AppendCall) {
		if call.Events[0].Type == op.TypeStoreClosed {
			takeOver()
		}
	}
	target.Before = func(call storetest.AppendCall) {
		_, err := source.Head(t.Context(), op.StoreStream)
		if call.Stream == eventstore.StreamID(op.AliveStream("lab")) && err != nil {
			t.Errorf("the target learns that no instance leads, although the source is open: %v", err)
		}
	}
	if _, err := Move(t.Context(), "lab", &Ledger{Store: closing}, &Ledger{Store: target, StoreName: "new"}, nil); err != nil {
		t.Fatal(err)
	}
	if _, superseded := errors.AsType[*leader.SupersededError](standby.Holds(t.Context())); !superseded {
		t.Error("the instance over the source still leads")
	}
	var last op.Alive
	head, err := target.Head(t.Context(), eventstore.StreamID(op.AliveStream("lab")))
	if err == nil {
		err = op.Unmarshal(head.Data, &last)
	}
	if err != nil || !last.Leaving || last.Epoch != standby.Epoch()+1 {
		t.Errorf("the target's last heartbeat: got %+v, %v; want the resignation of the newest term", last, err)
	}
}
