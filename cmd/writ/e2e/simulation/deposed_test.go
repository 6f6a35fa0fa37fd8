//go:build slow || long

package simulation_test

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
)

// A deposedNode is the database's former leader, which has hung together with a process. It goes on answering that process for a moment.
type deposedNode struct {
	storetest.Deposed

	records int // that it has
	until   time.Time
}

// deposeNodeOf lets the database's leader hang for as long as a process stands still. Only played histories have that.
func (s *sim) deposeNodeOf(p *process) {
	if s.alone || s.world != nil {
		return
	}

	dice := diceFor(s.seed, "deposed", uint64(s.step))
	s.figures.Events["nodes of the database deposed"]++
	s.tell(p.name, "will wake with a deposed node of the database")
	p.deposed = deposedNode{
		Deposed: storetest.Deposed{Store: p.copy.memory, End: must(p.copy.memory.Newest(context.Background()))},
		records: p.copy.records, until: p.pausedUntil.Add(dice.within(4 * time.Second)),
	}
}

func (p *process) hasDeposedNode() bool { return p.sim.now().Before(p.deposed.until) }

// node returns the ledger as the process's node of the database has it.
func (s store) node() eventstore.Store {
	if s.by.hasDeposedNode() {
		return s.by.deposed.Deposed
	}
	return s.memory
}

// checkNoFalseAlarm checks that no instance has halted for a copy of the ledger, unless there is one.
func (s *sim) checkNoFalseAlarm() {
	for _, why := range s.halted() {
		if len(s.copies) == 1 && host.IsOtherCopy(why) {
			s.wrong("an instance has halted, although the ledger has no copy: %v", why)
		}
	}
}
