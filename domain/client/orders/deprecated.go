package orders

import (
	"context"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// Judge is like FindObstacle, but returns the obstacle's text.
//
// Deprecated: Use [ConditionChecker.FindObstacle].
func (j *ConditionChecker) Judge(ctx context.Context, name string, conditions []Condition) (l Evidence, why string, err error) {
	l, obstacle, err := j.FindObstacle(ctx, name, conditions)
	return l, obstacle.String(), err
}

// KeptOrHeld is like KeepOrHoldObstacle, but returns the obstacle's text.
//
// Deprecated: Use [Desk.KeepOrHoldObstacle].
func (d *Desk) KeptOrHeld(ctx context.Context, seen op.Observed) (string, error) {
	obstacle, err := d.KeepOrHoldObstacle(ctx, seen)
	return obstacle.String(), err
}

// Kept is like KeepObstacle, but returns the obstacle's text.
//
// Deprecated: Use [Desk.KeepObstacle].
func (d *Desk) Kept(ctx context.Context, seen op.Observed) (string, error) {
	obstacle, err := d.KeepObstacle(ctx, seen)
	return obstacle.String(), err
}

// FreeNumber is the earlier name of [Desk.CheckVMID].
//
// Deprecated: Use [Desk.CheckVMID].
func (d *Desk) FreeNumber(ctx context.Context, by Caller, vmid int) error {
	return d.CheckVMID(ctx, by, vmid)
}

// WhyVolumeUnclear is like VolumeObstacle, but returns the obstacle's text.
//
// Deprecated: Use [Desk.VolumeObstacle].
func (d *Desk) WhyVolumeUnclear(ctx context.Context, name string, in op.Intent) (string, error) {
	obstacle, err := d.VolumeObstacle(ctx, name, in)
	return obstacle.String(), err
}

// VolumePlaceholder stood for a disk's volume in Condition.Why.
//
// Deprecated: refusals no longer name the volume, and nothing replaces this text.
const VolumePlaceholder = "--volume ID"

// Tasks returns the orders of a client, the newest first, except those that came to nothing.
//
// Deprecated: Use [Desk.TasksMatching].
func (d *Desk) Tasks(ctx context.Context, clientName string, most int) ([]Task, error) {
	return d.TasksMatching(ctx, clientName, most, func(*client.Order) bool { return true })
}
