package journal

import (
	"context"
	"sync"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Memo saves readers from folding the old part of a long stream again. The zero value is ready, and may be used concurrently.
//
// It can't make a reader miss an event. It only holds the state up to some event, and each read goes on from there in the ledger.
// The read first checks that the ledger still has that event, whose chain hash covers all earlier ones.
type Memo[S any] struct {
	mu      sync.Mutex
	streams map[memoKey]folded[S]
}

type memoKey struct {
	ledger eventstore.LedgerID
	stream string
}

const (
	// memoFrom is the length from which a stream is worth remembering.
	memoFrom = 32
	// maxMemos limits the memory. Forgotten streams are read again.
	maxMemos = 10_000
)

// recall returns the remembered part of a stream; false if there is none, or the ledger has other events by now.
func (m *Memo[S]) recall(ctx context.Context, from Ledger, stream string) (folded[S], bool) {
	m.mu.Lock()
	f, known := m.streams[memoKey{from.LedgerID(), stream}]
	m.mu.Unlock()
	if !known {
		return f, false
	}
	for rec, err := range Records(from.ReadStream(ctx, eventstore.StreamID(stream), eventstore.Revision(f.tail.Next-1))) {
		if err != nil {
			break // the read from the beginning reports it
		}
		tail, err := op.TailAfter(rec)
		return f, err == nil && tail == f.tail && rec.ID == op.EventID(stream, rec.Revision, rec.Type, rec.Data)
	}
	return f, false
}

func (m *Memo[S]) remember(from Ledger, stream string, f folded[S]) {
	if f.tail.Next < memoFrom {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.streams == nil || len(m.streams) >= maxMemos {
		m.streams = make(map[memoKey]folded[S])
	}
	m.streams[memoKey{from.LedgerID(), stream}] = f
}
