package enginetest

import (
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// A State is the state of an op's target: the guest, snapshot, volume or pool that the op is about.
type State uint8

// The states. How they look depends on the class.
const (
	Untouched State = iota + 1
	Half            // the op is half done
	Done            // the target is in the state that the op should produce
	Undone          // other people have undone that, or made another target of that name
)

// Exit statuses of tasks.
const (
	SaidOK     = "OK"
	SaidEarly  = "VM is locked (backup)" // before any effect
	SaidError  = "command failed: exit code 5"
	SaidKilled = "unexpected status" // the worker was killed
)

// A Class describes a class of op as the engine sees it.
type Class struct {
	op.Class

	// Guarded means that the guest's protection stops requests that the host has already accepted. Without that, no fence is ever
	// confirmed.
	Guarded bool

	// What proves success once the target is as ordered:
	ByState    bool // the state alone, even if another task caused it
	ByAnyTask  bool // the attempt had a task that didn't fail early
	ByOKStatus bool // the attempt's task said OK

	HalfWay State // the target after a task failed half-way

	status map[State]string   // the guest's, where the state shows in it
	marks  bool               // the state shows in what is read right before a launch
	reacts map[State]Reaction // if not as usual
	look   func(Look) Sight
}

// A Reaction is what a task does with a target that it finds in some state.
type Reaction uint8

// What tasks do.
const (
	Acts    Reaction = iota + 1
	Refuses          // it fails before any effect
	Idles            // it says OK and does nothing
)

// ReactsTo returns what a task does with a target in a state.
func (c Class) ReactsTo(s State) Reaction {
	if m, ok := c.reacts[s]; ok {
		return m
	}
	if s == Half {
		return Refuses // the target is locked
	}
	return Acts
}

// Shows reports whether the last look before a launch reveals that the target has changed. That look reads
// the guest's configuration, which says nothing about volumes that are gone, about running guests, or about
// backups.
func (c Class) Shows(s State) bool {
	if c.Class == op.GuestDestroy {
		return c.marks && s == Done
	}
	return c.marks && s != Untouched
}

// Synchronous reports whether the host carries out the request before it answers. If the class is guarded, the request names the
// guest's digest, so it fails once the configuration has changed.
func (c Class) Synchronous() bool {
	return c.On(op.Target{}).Synchronous(class.VM) || c.On(op.Target{}).Synchronous(class.Volume)
}

// Over reports whether no request can ever act on the target again.
func (c Class) Over(s State) bool { return c.Class == op.GuestDestroy && s == Done }

// Excuses reports whether an attempt that did nothing may be recorded as succeeded because others did its
// work, given the exit status of its task.
func (c Class) Excuses(said string) bool {
	byTask := c.ByAnyTask && said != ""
	byStatus := c.ByOKStatus && said == SaidOK
	return c.ByState || byTask || byStatus
}

// Of returns a class.
func Of(c op.Class) Class {
	all := Classes()
	return all[slices.IndexFunc(all, func(x Class) bool { return x.Class == c })]
}

// A Look is what a probe knows.
type Look struct {
	State   State
	Said    string // the task's exit status; empty if it isn't known
	Others  bool   // another task may have done it
	Changed bool   // others have changed the target's configuration
}

func (l Look) ok() bool     { return l.Said == SaidOK }
func (l Look) killed() bool { return l.Said == SaidKilled }
func (l Look) began() bool  { return l.Said != "" }

// A Sight is what a probe proves.
type Sight struct {
	Effect      op.Effect
	MayStillAct bool
}

// Look returns what a probe proves.
func (c Class) Look(l Look) Sight {
	if l.Said == SaidEarly {
		return Sight{Effect: op.EffectNone}
	}
	return c.look(l)
}

func is(e op.Effect) Sight { return Sight{Effect: e} }

// unclear proves nothing. A child of a killed worker may still be at work.
func (l Look) unclear() Sight { return Sight{op.EffectUnknown, l.killed()} }

// begun judges a target on which the op is half done. Only a task shows what caused that.
func (l Look) begun() Sight {
	if !l.began() {
		return l.unclear()
	}
	return Sight{op.EffectPartial, l.killed()}
}

// unchanged is for a target without a trace of the op.
func (l Look) unchanged() Sight {
	if l.killed() || l.Changed {
		return l.unclear()
	}
	return is(op.EffectNone)
}

// reached is for a target that is as ordered, though the task didn't say OK.
func (l Look) reached() Sight {
	if !l.began() || l.Others {
		return l.unclear()
	}
	return is(op.EffectDone)
}
