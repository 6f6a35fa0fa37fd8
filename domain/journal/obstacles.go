package journal

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// ObstaclePrefix and an order's nonce make the name of the stream of its obstacles.
	ObstaclePrefix = "obstacles-"
	// TypeObstacleFound is the type of ObstacleFound.
	TypeObstacleFound = "ObstacleFound"

	// Some errors differ with each try, because they name a port or a time. After the first few, an order records one in an hour.
	promptObstacles = 8
	obstaclePause   = time.Hour
	// obstacleTimeout keeps a slow ledger from delaying the other orders.
	obstacleTimeout = 2 * time.Second
)

// ObstacleFound says why the leader couldn't move a request on. It informs standbys, subscribers and auditors. Nothing runs or
// waits because of it, and the order's other streams show when the obstacle is gone.
type ObstacleFound struct {
	Nonce op.Nonce `json:"nonce"`
	Why   string   `json:"why"`
	// NeedsBackup means that the guest lacks a backup that the policy demands.
	NeedsBackup bool      `json:"needs_backup,omitzero"`
	At          time.Time `json:"at"`
}

// Type implements Event.
func (ObstacleFound) Type() string { return TypeObstacleFound }

type obstacles struct {
	newest ObstacleFound
	count  uint64
}

func obstacleStream(n op.Nonce) Stream[obstacles] {
	return Stream[obstacles]{
		Name: ObstaclePrefix + string(n), Nonce: n, Correlation: string(n), Newest: 1,
		Fold: func(all obstacles, rec op.Record) (obstacles, error) {
			e, err := op.DecodeAs(rec.Type, rec.Data, new(ObstacleFound))
			if err != nil {
				return all, err
			}
			return obstacles{*e, rec.Revision + 1}, nil
		},
	}
}

// LoadObstacle returns an order's newest obstacle. It is zero if none was recorded since the order's last step.
func LoadObstacle(ctx context.Context, from Ledger, n op.Nonce, lastStep time.Time) (ObstacleFound, error) {
	all, err := obstacleStream(n).Load(ctx, from)
	if err != nil || all.newest.At.Before(lastStep) {
		return ObstacleFound{}, err
	}
	return all.newest, nil
}

// RecordObstacle records an obstacle, unless [LoadObstacle] already returns it.
func RecordObstacle(ctx context.Context, store eventstore.Store, clock Clock, e ObstacleFound, lastStep time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, obstacleTimeout)
	defer cancel()
	e.Why, e.At = FitText(e.Why), clock.Now().UTC()
	_, err := New(store, clock, obstacleStream(e.Nonce)).Update(ctx, func(all obstacles) (Event, error) {
		known := all.newest.Why == e.Why && !all.newest.At.Before(lastStep)
		tooSoon := all.count >= promptObstacles && e.At.Sub(all.newest.At).Abs() < obstaclePause
		if known || tooSoon {
			return nil, nil
		}
		return e, nil
	})
	return err
}
