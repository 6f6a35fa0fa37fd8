//go:build slow || long

package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func TestCopyRefusesWhileInstanceSendsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t, targetKind{})
		m.from.Store.EventStoreDB = config.EventStoreDB{Connection: "esdb://source:2113", Lease: config.Duration(30 * time.Second)}
		lead, err := leader.TakeOver(t.Context(), m.source, journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: "a"}, clock.System{})
		must(t, err)

		time.AfterFunc(20*time.Second, func() {
			_, _ = journal.NewAppender(m.source, op.AliveStream("lab")).Append(t.Context(), "lab", op.TypeAlive, func(uint64) ([]byte, error) {
				return op.Marshal(op.Alive{Agent: "lab", Instance: "a", Epoch: lead.Epoch(), At: time.Now().UTC()})
			})
		})

		wantError(t, m.run(), `instance "a" is running`)
		must(t, lead.Holds(t.Context()))
		if !files.Missing(m.to.Store.Embedded.Path) {
			t.Error("the target was created")
		}
	})
}
