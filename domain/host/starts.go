package host

import (
	"errors"
	"time"
)

// ErrNodeOff means that a node which may have a task is off. It keeps its tasks, so the search can be repeated later.
var ErrNodeOff = errors.New("a node is off")

// Since is where a search for a guest's starts begins.
//
// The service's clock may have been set since At was read, or At may be from another instance. So the search also takes the tasks of
// the Skew before At, if their node's own clock dates them at OnNode or later. A start is only missed if both clocks were set.
type Since struct {
	At     time.Time
	Skew   time.Duration
	OnNode time.Time
}

// Includes reports whether a search covers a task. At is when it began by the service's clock, and onNode by its node's.
func (s Since) Includes(at, onNode time.Time) bool {
	if !at.Before(s.At) {
		return true
	}
	return !at.Before(s.At.Add(-s.Skew)) && onNode.Unix() >= s.OnNode.Unix()
}

// A ListedGuest is a guest as the cluster's list shows it.
type ListedGuest struct {
	Node    string
	Running bool
	Locked  bool
	Pool    string
	// Settings changes with the guest's name, memory, processors, disk size and tags. It is empty while the guest's status is unknown.
	Settings string
}
