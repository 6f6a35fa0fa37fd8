package standing

import (
	"context"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A readerConfig holds the arguments of NewReader.
type readerConfig struct {
	Identity    journal.Identity
	Store       eventstore.Store
	Clock       journal.Clock
	Policies    engine.Policies
	Book        *Book // also used by the engine
	Unreachable func(client string) op.Obstacle
}

// A Reader shows standing orders. It needs neither an engine nor a host. Its methods may be called concurrently.
type Reader struct{ cfg readerConfig }

// NewReader returns a reader. For unreachable, see [Service].
func NewReader(
	who journal.Identity, store eventstore.Store, clock journal.Clock, policies engine.Policies, book *Book,
	unreachable func(client string) op.Obstacle,
) *Reader {
	return &Reader{readerConfig{who, store, clock, policies, book, unreachable}}
}

func (rd *Reader) policy(ctx context.Context) (*gate.Policy, error) {
	p, err := rd.cfg.Policies.Current(ctx)
	if err != nil {
		return nil, unavailable("the policy can't be read: %v; nothing was done", err)
	}
	return p, nil
}
