package host

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/journal"
)

// MaxLookAge is how long after its start a look may be handed to another decision.
const MaxLookAge = 2 * time.Second

// A Look holds the host's answers for a decision, so that each question is asked once. The next decision about the same order may
// reuse those answers. An op's last look and its launch read the target again. The exceptions are the ops that mark a guest for
// the recycle bin, and pin its backups.
type Look struct {
	// Began is no later than any of its reads.
	Began time.Time
	// Answers belong to the host's adapter.
	Answers sync.Map
	// Lifetime is set if the look's caller may hang up. That frees no worker of the host. So a read that has begun then goes on until its
	// deadline, or until Lifetime ends.
	Lifetime context.Context //nolint:containedctx // it outlasts the call
}

// OrNew returns the look if it is recent enough to be continued, and otherwise a new one. The look may be nil.
func (l *Look) OrNew(now time.Time) *Look {
	if l != nil {
		if age := journal.Age(now, l.Began); age >= 0 && age <= MaxLookAge {
			return l
		}
	}
	return &Look{Began: now}
}

type (
	lookKey     struct{}
	handedOnKey struct{}
)

// WithLook returns a context whose reads belong to a look. With nil, every read goes to the host.
func WithLook(ctx context.Context, l *Look) context.Context {
	return context.WithValue(ctx, lookKey{}, l)
}

// LookOf returns the look that a context's reads belong to; nil if there is none.
func LookOf(ctx context.Context) *Look {
	l, _ := ctx.Value(lookKey{}).(*Look)
	return l
}

// HandOn offers a look to the next decision. It affects no read until that decision passes it to WithLook.
func HandOn(ctx context.Context, l *Look) context.Context {
	return context.WithValue(ctx, handedOnKey{}, l)
}

// HandedOn returns the look that the previous decision offers; nil if there is none.
func HandedOn(ctx context.Context) *Look {
	l, _ := ctx.Value(handedOnKey{}).(*Look)
	return l
}
