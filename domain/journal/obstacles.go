package journal

import (
	"context"
	"fmt"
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

// How an op in flight ends, if that takes people.
const (
	EndsAfterRepair = "after-repair"
	EndsByPeople    = "people"
)

// ObstacleFound says why the leader couldn't move a request on, or what it has found out about an op in flight. It informs standbys,
// subscribers and auditors. Nothing runs or waits because of it, and the order's other streams show when the obstacle is gone.
type ObstacleFound struct {
	Nonce op.Nonce `json:"nonce"`
	Why   string   `json:"why"`
	// NeedsBackup means that the guest lacks a backup that the policy demands.
	NeedsBackup bool `json:"needs_backup,omitzero"`

	// These are only set for an op in flight, and repeat the leader's advice.
	Attempt int    `json:"attempt,omitzero"`
	Cause   string `json:"cause,omitempty"`
	Ends    string `json:"ends,omitempty"`
	Outlook string `json:"outlook,omitempty"`
	Next    string `json:"next,omitempty"`

	At time.Time `json:"at"`
}

// Type implements Event.
func (ObstacleFound) Type() string { return TypeObstacleFound }

// IsAboutOp reports whether the event is about an op in flight, and not about a request.
func (e ObstacleFound) IsAboutOp() bool { return e.Ends != "" }

// NeedsPeople reports whether the op stays in flight until people repair something, or settle it.
func (e ObstacleFound) NeedsPeople() bool { return e.Ends == EndsAfterRepair || e.Ends == EndsByPeople }

// Summary describes an op's obstacle for people.
func (e ObstacleFound) Summary() string {
	needs := "no longer needs people"
	switch e.Ends {
	case EndsByPeople:
		needs = "needs people to settle it"
	case EndsAfterRepair:
		needs = "needs a repair"
	}
	return fmt.Sprintf("attempt %d %s: %s", e.Attempt, needs, e.Why)
}

// obstacles keeps the two kinds apart, so that neither hides the other or uses up its limit.
type obstacles struct{ ofRequest, ofOp obstaclesOfKind }

type obstaclesOfKind struct {
	newest ObstacleFound
	count  int // among the events that were read
}

func (all obstaclesOfKind) isTooSoon(now time.Time) bool {
	return all.count >= promptObstacles && now.Sub(all.newest.At).Abs() < obstaclePause
}

func obstacleStream(n op.Nonce) Stream[obstacles] {
	return Stream[obstacles]{
		Name: ObstaclePrefix + string(n), Nonce: n, Correlation: string(n), Newest: 4 * promptObstacles,
		Fold: func(all obstacles, rec op.Record) (obstacles, error) {
			e, err := op.DecodeAs(rec.Type, rec.Data, new(ObstacleFound))
			switch {
			case err != nil:
			case e.IsAboutOp():
				all.ofOp = obstaclesOfKind{*e, all.ofOp.count + 1}
			default:
				all.ofRequest = obstaclesOfKind{*e, all.ofRequest.count + 1}
			}
			return all, err
		},
	}
}

// LoadObstacle returns a request's newest obstacle. It is zero if none was recorded since the order's last step.
func LoadObstacle(ctx context.Context, from Ledger, n op.Nonce, lastStep time.Time) (ObstacleFound, error) {
	all, err := obstacleStream(n).Load(ctx, from)
	if err != nil || all.ofRequest.newest.At.Before(lastStep) {
		return ObstacleFound{}, err
	}
	return all.ofRequest.newest, nil
}

// RecordObstacle records a request's obstacle, unless [LoadObstacle] already returns it.
func RecordObstacle(ctx context.Context, store eventstore.Store, clock Clock, e ObstacleFound, lastStep time.Time) error {
	return recordObstacleIf(ctx, store, clock, e, func(all obstacles, e ObstacleFound) bool {
		newest := all.ofRequest.newest
		known := newest.Why == e.Why && !newest.At.Before(lastStep)
		return !known && !all.ofRequest.isTooSoon(e.At)
	})
}

// RecordOpObstacle records the advice about an op in flight, if its cause or ending is new. It records nothing before the attempt first
// needs people.
func RecordOpObstacle(ctx context.Context, store eventstore.Store, clock Clock, e ObstacleFound) error {
	return recordObstacleIf(ctx, store, clock, e, func(all obstacles, e ObstacleFound) bool {
		newest := all.ofOp.newest
		if newest.Attempt != e.Attempt {
			newest = ObstacleFound{}
		}

		switch {
		case e.Ends == EndsByPeople && newest.Ends != EndsByPeople:
			return true // the way back is limited, so an op that flaps still records only two events in an hour
		case !newest.IsAboutOp() && !e.NeedsPeople():
			return false
		}
		changed := newest.Cause != e.Cause || newest.Ends != e.Ends
		return changed && !all.ofOp.isTooSoon(e.At)
	})
}

func recordObstacleIf(
	ctx context.Context, store eventstore.Store, clock Clock, e ObstacleFound, isDue func(obstacles, ObstacleFound) bool,
) error {
	ctx, cancel := context.WithTimeout(ctx, obstacleTimeout)
	defer cancel()

	e.Why = FitText(e.Why)
	e.Next = FitText(e.Next)
	e.At = clock.Now().UTC()

	_, err := New(store, clock, obstacleStream(e.Nonce)).Update(ctx, func(all obstacles) (Event, error) {
		if !isDue(all, e) {
			return nil, nil
		}
		return e, nil
	})
	return err
}
