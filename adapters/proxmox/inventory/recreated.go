package inventory

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// ZFS, RBD and subvolumes on btrfs have no creation time. Nothing in their lists tells a volume from an earlier one with its name
// and size, so only its owner and the tasks can.

// Recreated returns why a volume without a creation time may have been created after since; empty if nothing suggests that. It doesn't
// see changes that leave no task, or the tasks of a node that is off.
func (cl *Cluster) Recreated(ctx context.Context, target op.Target, since time.Time) (string, error) {
	s := recreation{host: cl, volid: target.Volume, storage: target.Storage(), owner: target.Owner()}
	if s.owner == 0 {
		return "", nil
	}

	at, exists, err := cl.FindVMID(ctx, s.owner)
	if err != nil {
		return "", err
	}
	s.ownerExists = exists

	storages, err := ReadStorages(ctx, cl)
	if err != nil {
		return "", err
	}
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return "", err
	}
	s.shared = storages.Everywhere(s.storage)

	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		reachesVolume := s.shared || node == target.Node
		hasOwner := exists && node == at.Node
		if !state.Online[node] || (!reachesVolume && !hasOwner) {
			continue
		}

		from, err := cl.byClockOf(ctx, node, since)
		if err != nil {
			return "", err
		}
		if hasOwner {
			if why, err := s.newOwner(ctx, at, from); why.Exists() || err != nil {
				return why.String(), err
			}
		}
		if reachesVolume {
			if why, err := s.findTask(ctx, node, from); why.Exists() || err != nil {
				return why.String(), err
			}
		}
	}
	return "", nil
}

// byClockOf returns a time of this machine in UNIX seconds by a node's clock.
func (cl *Cluster) byClockOf(ctx context.Context, node string, t time.Time) (int64, error) {
	ahead, margin, err := cl.ClockAhead(ctx, node, time.Now)
	if ahead.Abs() <= margin {
		ahead = 0 // the error of measuring would make a task right before the order look later
	}
	return t.Add(ahead).Unix(), err
}

// A recreation is a search for signs that a volume was made again.
type recreation struct {
	host           *Cluster
	volid, storage string
	shared         bool
	owner          int
	ownerExists    bool
}

// newOwner returns a reason if the volume's owner was created after a time.
func (s recreation) newOwner(ctx context.Context, at Placement, from int64) (op.Obstacle, error) {
	config, err := s.host.readConfig(ctx, at.Node, at.Guest, "")
	if err != nil || config.Seen.CTime <= from {
		return op.Obstacle{}, err
	}
	made := time.Unix(config.Seen.CTime, 0).UTC().Format(time.RFC3339)
	return op.Becausef("its owner, %s %d, is a new guest from %s", at.Guest.Type, at.Guest.VMID, made), nil
}

// findTask names a task of a node that can have removed or made the volume after a time.
func (s recreation) findTask(ctx context.Context, node string, from int64) (op.Obstacle, error) {
	var tasks []api.UPID
	rows, bytes := 0, 0
	reaches, err := s.host.EachTask(ctx, node, from, func(row TaskRow, u api.UPID) {
		rows++
		bytes += len(row.UPID) + len(" 6B03E1E0 \n") + len(row.Status) // its line in the node's index
		if row.End == nil || int64(*row.End) > from {
			tasks = append(tasks, u)
		}
	})
	if err != nil {
		return op.Obstacle{}, err
	}

	for _, u := range tasks {
		did, err := s.effectOf(ctx, u)
		if err != nil {
			return op.Obstacle{}, err
		}
		if did != "" {
			return op.Becausef("a task has %s since (%s)", did, api.Clip(u.String())), nil
		}
	}

	wasCutOff := rows >= rowsKept || bytes >= bytesKept
	if !reaches && wasCutOff {
		return op.Becausef("the tasks of node %s don't reach back far enough to rule that out", node), nil
	}
	return op.Obstacle{}, nil
}

// effectOf returns what a task has done that can have replaced the volume; empty if it can't have.
func (s recreation) effectOf(ctx context.Context, u api.UPID) (string, error) {
	owner := api.FormatVMID(s.owner)
	ofOwner := u.ID == owner
	switch u.Type {
	case "qmcreate", "qmrestore", "qmtunnel", "vzcreate", "vzrestore", "vzmtunnel":
		return textIf(ofOwner, "created or restored its owner"), nil
	case "qmdestroy", "vzdestroy":
		// The task of a clone only names its source. A destroy alone leaves a volume that the guest doesn't use.
		return textIf(ofOwner && s.ownerExists, "destroyed an earlier guest with its owner's number"), nil
	case "qmigrate", "vzmigrate":
		return textIf(ofOwner && !s.shared, "migrated its owner"), nil
	case "qmmove", "move_volume":
		reassigns := strings.HasPrefix(u.ID, owner+"-") || strings.Contains(u.ID, ">"+owner+"-")
		return textIf(ofOwner || reassigns, "moved a disk of its owner"), nil
	case "imgdel":
		if u.ID == owner+"@"+s.storage {
			logged, err := s.isLogged(ctx, u, "Removed volume '"+s.volid+"'")
			return textIf(logged, "deleted it"), err
		}
	case "qmconfig":
		if ofOwner {
			logged, err := s.isLogged(ctx, u, "successfully created disk '"+s.volid+",")
			return textIf(logged, "created it"), err
		}
	}
	return "", nil
}

func (s recreation) isLogged(ctx context.Context, u api.UPID, text string) (bool, error) {
	lines, err := s.host.TaskLog(ctx, u.String())
	return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) }), err
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
