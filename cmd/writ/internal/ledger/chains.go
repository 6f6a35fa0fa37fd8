package ledger

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
)

// Chains is the result of CheckChains.
type Chains struct {
	Events, Streams uint64
	Broken          []string // the first problems
}

const maxBroken = 100 // problems that are listed

// CheckChains checks the hash chain of each stream, when its first event is read.
func CheckChains(ctx context.Context, l *Ledger) (Chains, error) {
	var c Chains
	for first, err := range l.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			return c, err
		}
		c.Events++
		if first.Revision > 0 {
			continue
		}

		c.Streams++
		check := CheckChain(l.LedgerID(), first.Stream)
		for e, err := range l.ReadStream(ctx, first.Stream, 0) {
			if err == nil {
				err = check(e)
			}
			if err == nil {
				continue
			}

			if ctx.Err() != nil {
				return c, ctx.Err()
			}
			if len(c.Broken) < maxBroken {
				c.Broken = append(c.Broken, fmt.Sprintf("%.16s…: %v", first.Stream, err))
			}
			break
		}
	}
	return c, nil
}
