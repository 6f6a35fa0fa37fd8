package durable

import "sync/atomic"

// A Step is one change of a disk.
type Step struct {
	Action Action
	Path   string // of a rename, the new one
}

// An Action is what a step does.
type Action string

// The actions.
const (
	Creating    Action = "create"
	Syncing     Action = "sync"
	Renaming    Action = "rename"
	RenamingNew Action = "rename without replacing"
	Removing    Action = "remove"
)

// Intercept runs each step if it is set. Only package durabletest sets it.
var Intercept atomic.Pointer[func(s Step, do func() error) error]

func run(s Step, do func() error) error {
	if intercept := Intercept.Load(); intercept != nil {
		return (*intercept)(s, do)
	}
	return do()
}
