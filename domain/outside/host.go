package outside

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A Host shows what happened on a cluster.
type Host interface {
	// NodesOn returns the nodes of the cluster, and whether they are on. It fails if there is no quorum, or if the API
	// token may not see all tasks.
	NodesOn(ctx context.Context) (map[string]bool, error)
	// TasksAfter returns what has ended on a node after a mark. With nil it only returns the newest mark.
	TasksAfter(ctx context.Context, node string, after *Mark) (Tasks, error)
	// PresentGuests lists all guests that the API token may see.
	PresentGuests(ctx context.Context) ([]Guest, error)
	// IsVMIDTaken reports whether a guest has a VMID, even if the API token may not see it.
	IsVMIDTaken(ctx context.Context, vmid int) (bool, error)
}

// Tasks are ended tasks of a node.
type Tasks struct {
	List []Task // those that destroyed or moved something, oldest first
	Read int    // how many there were in all
	Last Mark   // the newest
	// Forgot means that the node has forgotten some tasks, and only lists those that ended after From. From is zero if it lists
	// none.
	Forgot bool
	From   time.Time

	// OfAttempts are the tasks of any type that ran under an attempt's token, unless their error proves that they changed nothing.
	// They have no target.
	OfAttempts []Task
}

// A Task destroyed something, or moved a guest.
type Task struct {
	UPID, User string
	Target     op.Target
	Began      time.Time // by the node's clock, as Ended
	Ended      time.Time
	Starts     bool   // a guest. Only set in Tasks.OfAttempts
	Restores   bool   // a backup, perhaps over a guest
	Moves      bool   // a guest, perhaps to another cluster
	Failed     string // how it ended unless it succeeded
}

// A Guest is a guest in the cluster's list.
type Guest struct {
	op.Guest

	Node, Name string
	Unfinished bool // it is being created, cloned or restored
}
