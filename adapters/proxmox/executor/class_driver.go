package executor

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A Driver carries out the ops of one class. Only Observe, Prepare, Complete, ExtraRights, Recheck and Probe do I/O.
type Driver struct {
	Class op.Class

	forDisk  *Driver // for targets that are whole disks; nil if the class has none
	forGroup *Driver // for targets that are volume groups; nil if the class has none
	ByRoot   bool    // only root@pam may send the request, with a ticket instead of an attempt's token

	// Observe surveys the target and everything else that the intent is about.
	Observe func(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error)

	// Compose returns the request. Node and ids are already checked, and the request is compared with requestForm before it
	// is sent.
	Compose func(in op.Intent, seen op.Observed) op.Request

	// Prepare makes a change that the host needs before the request, with the request's credential; nil if there is none. The
	// request isn't sent after an error.
	Prepare func(ctx context.Context, h *Launcher, t Attempt, as *api.Credential) error

	// Complete returns the request as it is sent, if the announced one lacks something that must not be on record. Nil: it is
	// sent as announced.
	Complete func(ctx context.Context, h *inventory.Cluster, t Attempt) (op.Request, error)

	// ExtraRights returns further rights that the token needs and that don't follow from the announcement; nil if there are
	// none.
	ExtraRights func(ctx context.Context, h *inventory.Cluster, t Attempt) ([]api.Right, error)

	// Refusals match the texts of status 500 with which the host refuses the
	// request before the fork of a task; nil if there are none but the common
	// ones.
	Refusals func(t Attempt) []api.Pattern

	// NothingToDo is the host's answer if there is nothing to do; empty if it always starts a task.
	NothingToDo string

	// NoEffect match the errors of tasks that failed before any change. A text that a later stage can raise too doesn't
	// belong here, however unlikely that is: Probe decides then.
	NoEffect []api.Pattern

	// SideEffects match the lines of a task's log that report a change which comes before the task's checks, and which
	// the target's state doesn't show.
	SideEffects []api.Pattern

	// Recheck reads the target itself once more, and returns an error if it has changed.
	Recheck func(ctx context.Context, h *inventory.Cluster, t Attempt) error

	// Probe finds out by the host's state what the attempt did, unless the end of its tasks already shows that.
	Probe func(ctx context.Context, p *Probe) (host.Finding, error)
}

// drivers returns the drivers of all classes. Callers must not change them.
var drivers = sync.OnceValue(func() []*Driver {
	return slices.Concat(
		[]*Driver{destroyDriver(), restoreDriver(), backupDriver(), offlineDriver(), protectDriver(), wipeDriver()},
		powerDrivers(),
		pauseDrivers(),
		binDrivers(),
		pinDrivers(),
		snapshotDrivers(),
		volumeDrivers(),
	)
})

// DriverOf returns the driver of a class; nil if there is none.
func DriverOf(class op.Class) *Driver {
	all := drivers()
	i := slices.IndexFunc(all, func(c *Driver) bool { return c.Class == class })
	if i < 0 {
		return nil
	}
	return all[i]
}

// Mutation returns the announced request.
func (c *Driver) Mutation(t Attempt) api.Mutation {
	f := requestForm(t)
	return api.Mutation{Kind: api.ActOnTarget, Scope: api.Scope{Form: &f, ByRoot: c.ByRoot}, Request: t.Request}
}

// lastLook reads the target itself again, after a survey that may have taken long. It takes as long as a few calls,
// because it lists the target's volumes meanwhile.
func (c *Driver) lastLook(ctx context.Context, h *inventory.Cluster, in op.Intent, survey op.Observed) (op.Observed, error) {
	var changed op.VolumeProblems
	var unread error
	var lists sync.WaitGroup
	if survey.Disks != nil {
		lists.Go(func() {
			changed, unread = inventory.ChangedVolumes(ctx, h, survey.Node, *in.Target.Guest, *survey.Disks)
		})
	}
	seen, err := c.lookAtTarget(ctx, h, in, survey)
	lists.Wait()
	if err == nil {
		err = unread
	}
	if err != nil {
		return op.Observed{}, err
	}
	if len(changed) > 0 {
		disks := *survey.Disks
		disks.Wrong = changed
		seen.Disks = &disks
	}
	return seen, nil
}

// lookAtTarget reads the target and the state of the cluster. The digest of a guest's configuration covers its disks,
// locks and snapshots. Its status is not in there.
func (c *Driver) lookAtTarget(ctx context.Context, h *inventory.Cluster, in op.Intent, survey op.Observed) (op.Observed, error) {
	t := in.Target
	state, err := h.StateBeforeLaunch(ctx, survey.Node) // first: the target comes last
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	survey.Quorate, survey.NodeOnline = state.Quorate, state.Online[survey.Node]
	before := Attempt{Target: t, Node: survey.Node, Seen: survey}
	if t.Guest != nil {
		before.Guest = *t.Guest
	}
	if err := c.Recheck(ctx, h, before); err != nil {
		return op.Observed{}, err
	}
	if t.Guest != nil {
		err = h.ReadStatus(ctx, *t.Guest, &survey, in.About().Requires(class.Asleep))
	}
	return survey, err
}

// On returns the driver for a target.
func (c *Driver) On(t op.Target) *Driver {
	if t.Disk != "" && c.forDisk != nil {
		return c.forDisk
	}
	if t.Pool != nil && t.Pool.Kind == op.LVM && c.forGroup != nil {
		return c.forGroup
	}
	return c
}

// formatBool formats a query parameter. The host only accepts 1 and 0.
func formatBool(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// setBool sets a parameter unless it is nil.
func setBool(q url.Values, name string, value *bool) {
	if value != nil {
		q.Set(name, formatBool(*value))
	}
}

// observeGuest observes the target of a class that only concerns the guest itself.
func observeGuest(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	return h.ReadGuest(ctx, a.Intent.Target)
}
