package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A Snapshot is a snapshot as the host lists it.
type Snapshot struct {
	Name   string      `json:"name"`
	Time   *api.Number `json:"snaptime"`
	Parent string      `json:"parent"`
	State  string      `json:"snapstate"`
	Memory api.Flag    `json:"vmstate"`
	Digest string      `json:"digest"` // only in the pseudo entry
}

// currentEntry is the pseudo entry that stands for the guest as it is.
const currentEntry = "current"

// Snapshots lists a guest's snapshots, and returns the parent of its present state.
func (cl *Cluster) Snapshots(ctx context.Context, node string, g op.Guest) (rows []Snapshot, parent string, err error) {
	path := api.GuestPath(node, g) + "/snapshot"
	var all []Snapshot
	if err := cl.ReadNode(ctx, node, path, &all); err != nil {
		return nil, "", err
	}
	var current bool
	for _, row := range all {
		switch {
		case row.Name == currentEntry:
			current, parent = true, row.Parent
		case row.Name == "":
			return nil, "", fmt.Errorf("GET %s: a row names no snapshot", path)
		default:
			rows = append(rows, row)
		}
	}
	if !current {
		return nil, "", fmt.Errorf("GET %s: the answer lacks the guest's current state, so it may be incomplete", path)
	}
	return rows, parent, nil
}

// ReadSnapshot finds a snapshot by its name; nil if there is none.
func (cl *Cluster) ReadSnapshot(ctx context.Context, node string, g op.Guest, name string) (*op.SnapshotSeen, error) {
	rows, parent, err := cl.Snapshots(ctx, node, g)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.Name != name {
			continue
		}
		s := &op.SnapshotSeen{Name: name, State: row.State, Current: parent == name, Memory: bool(row.Memory)}
		if row.Time != nil {
			s.Time = int64(*row.Time)
		}
		return s, nil
	}
	return nil, nil //nolint:nilnil // no such snapshot is an answer
}

// CheckNotRemade implements client.SnapshotHost. Tasks name their guest, but not their snapshot. So the check fails if, in that
// time, one task made another snapshot of the guest, and a second task may have deleted the original.
func (cl *Cluster) CheckNotRemade(ctx context.Context, upid string, second int64) error {
	own, err := api.ParseUPID(upid)
	if err == nil {
		err = cl.SeesAllTasks(ctx)
	}
	if err != nil {
		return err
	}

	var listed, freed, remade bool
	_, err = cl.EachTask(ctx, own.Node, int64(own.Start), func(row TaskRow, u api.UPID) {
		overlaps := int64(u.Start) <= second && (row.End == nil || int64(*row.End) >= int64(own.Start))
		switch {
		case u == own:
			listed = true
		case u.ID != own.ID || !overlaps:
		case u.Type != own.Type:
			freed = true
		case u.User != own.User || u.Start >= own.Start: // the client's previous snapshot may end in the same second
			remade = true
		}
	})
	switch {
	case err != nil:
		return err
	case !listed:
		return fmt.Errorf("node %s no longer lists its task", own.Node)
	case freed && remade:
		return fmt.Errorf("other tasks on guest %s may have deleted it and made it again", own.ID)
	}
	return nil
}
