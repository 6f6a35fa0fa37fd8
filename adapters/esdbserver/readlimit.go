package esdbserver

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/internal/slots"
)

// A readLimit bounds the open subscriptions and reads. Each holds buffers for as long as its client doesn't read.
// Some libraries leak reads, so there is a reserve for the connections that hold few.
type readLimit struct {
	size    int // 0: no limit
	pool    *slots.Pool
	setting string
	log     *slog.Logger
	now     func() time.Time

	mu       sync.Mutex // guards warnedAt
	warnedAt time.Time
}

func newReadLimit(cfg Config) *readLimit {
	return &readLimit{
		size: max(0, cfg.MaxReads), pool: slots.NewPool(cfg.MaxReads), setting: cmp.Or(cfg.MaxReadsSetting, "MaxReads"),
		log: cfg.Log, now: cfg.Clock,
	}
}

func (l *readLimit) acquire(ctx context.Context) (release func(), err error) {
	if l.size == 0 {
		return func() {}, nil
	}

	var connection slots.Holder
	if client, ok := peer.FromContext(ctx); ok {
		connection.Caller = client.Addr.String() // with the port, because a proxy's clients share its address
	}

	release, ok := l.pool.Take(connection)
	if !ok {
		l.warn(ctx)
		return nil, status.Errorf(codes.ResourceExhausted,
			"%d subscriptions and reads are open: close those that you don't need, or set %s to more than %[1]d", l.size, l.setting)
	}
	return release, nil
}

// warn logs the connection that holds the most, at most once a minute.
func (l *readLimit) warn(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := l.now()
	if now.Sub(l.warnedAt) < time.Minute {
		return
	}
	l.warnedAt = now

	connection, held := l.pool.Largest()
	l.log.WarnContext(ctx, "too many subscriptions and reads are open; check the client that holds the most",
		"address", connection.Caller, "holds", held, "limit", l.size, "setting", l.setting)
}
