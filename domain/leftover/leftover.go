// Package leftover follows the disks that a destroy has left behind, until they are gone or people dismiss them.
package leftover

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// ClearedStream records which disks are no longer listed.
	ClearedStream = "leftovers"
	// TypeCleared is the type of Cleared.
	TypeCleared = "LeftoverCleared"
)

// A Disk is a volume that a destroy should have removed.
type Disk struct {
	OpID   string `json:"op_id"`
	Volume string `json:"volume"`
	Node   string `json:"node"`
	VMID   int    `json:"vmid"`
}

// Of returns the disks that an op on a node has left behind.
func Of(e *op.Succeeded, node string) (all []Disk) {
	if e.Class != op.GuestDestroy {
		return nil
	}
	for _, recorded := range e.Residue {
		volume, on, elsewhere := strings.Cut(recorded, " on node ") // part of the recorded format
		if !elsewhere {
			on = node
		}
		all = append(all, Disk{OpID: e.OpID, Volume: volume, Node: on, VMID: e.Target.Owner()})
	}
	return all
}

// Cleared takes a disk off the list. It is also recorded for a disk that is gone, because the VMID's next guest reuses the name.
type Cleared struct {
	Disk

	DismissedBy string    `json:"dismissed_by,omitempty"` // empty if the disk is gone, or a guest uses it
	At          time.Time `json:"at"`                     // UTC
}

// Type implements journal.Event.
func (*Cleared) Type() string { return TypeCleared }

// A Book keeps the list. No op depends on the list, and clearing a disk twice does no harm.
type Book struct {
	Store eventstore.Store
	Clock journal.Clock
	// List returns the disks that aren't cleared.
	List func(context.Context) ([]Disk, error)
}

// Dismiss clears a volume for a caller, on all nodes, and returns what it has cleared.
func (b Book) Dismiss(ctx context.Context, by, volume string) ([]Disk, error) {
	return b.clearIf(ctx, journal.FitName(by), func(d Disk) bool { return d.Volume == volume })
}

// Sweep clears the disks that are proven to be gone or in use.
func (b Book) Sweep(ctx context.Context, goneOrUsed func(ctx context.Context, node string, vmid int, volume string) bool) error {
	_, err := b.clearIf(ctx, "", func(d Disk) bool { return goneOrUsed(ctx, d.Node, d.VMID, d.Volume) })
	return err
}

func (b Book) clearIf(ctx context.Context, by string, matches func(Disk) bool) (cleared []Disk, _ error) {
	all, err := b.List(ctx)
	if err != nil {
		return nil, err
	}
	stream := journal.NewAppender(b.Store, ClearedStream)
	for _, d := range all {
		if !matches(d) {
			continue
		}
		e := &Cleared{Disk: d, DismissedBy: by, At: b.Clock.Now().UTC()}
		if _, err := stream.Append(ctx, ClearedStream, TypeCleared, func(uint64) ([]byte, error) { return op.Marshal(e) }); err != nil {
			return cleared, err
		}
		cleared = append(cleared, d)
	}
	return cleared, nil
}
