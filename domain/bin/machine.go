package bin

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/looplab/fsm"
)

// A State is the state of a guest.
type State string

// The states.
const (
	StateNone       State = "none"       // it has never waited
	StateEntering   State = "entering"   // it has an order, but its days haven't begun
	StateWaiting    State = "waiting"    // for its day, or for approvals
	StateDue        State = "due"        // it is approved, and its day has come
	StateDestroying State = "destroying" // its op was released
	StateStranded   State = "stranded"   // its request can't run, so it stays until people decide
	StateLeaving    State = "leaving"    // it is kept, but may still have the marks of the recycle bin
	StateKept       State = "kept"
	StateGone       State = "gone"
)

// States returns all states.
func States() []State {
	return []State{StateNone, StateEntering, StateWaiting, StateDue, StateDestroying, StateStranded, StateLeaving, StateKept, StateGone}
}

// Active reports whether the guest's wait has begun and not ended.
func (s State) Active() bool { return s != StateNone && s != StateKept && s != StateGone }

// transitions defines which events may follow which, for the whole program.
//
// Released and GuestKept compete for one revision, so exactly one of them wins. A guest can only be kept while it is being
// destroyed once its op can't run any more, which the stream doesn't show: see keeper.Keeper.Keep.
func transitions() fsm.Events {
	on := func(typ string, to State, from ...State) fsm.EventDesc {
		e := fsm.EventDesc{Name: typ, Dst: string(to)}
		for _, s := range from {
			e.Src = append(e.Src, string(s))
		}
		return e
	}

	all := fsm.Events{
		on(TypeOrdered, StateEntering, StateNone, StateKept, StateGone),
		on(TypeReplaced, StateEntering, StateEntering, StateWaiting, StateDue, StateStranded),
		on(TypeBegan, StateWaiting, StateEntering),
		on(TypeUnchanged, StateWaiting, StateWaiting),
		on(TypeUnchanged, StateDue, StateDue),
		on(TypeDetachBegan, StateWaiting, StateWaiting),
		on(TypeDetachBegan, StateDue, StateDue),
		on(TypeDetachBegan, StateStranded, StateStranded),
		on(TypeDetachEnded, StateEntering, StateEntering),
		on(TypeDetachEnded, StateWaiting, StateWaiting),
		on(TypeDetachEnded, StateDue, StateDue),
		on(TypeDetachEnded, StateStranded, StateStranded),
		on(TypeDayCame, StateDue, StateWaiting),
		on(TypeDayMoved, StateWaiting, StateWaiting, StateDue),
		on(TypeStranded, StateStranded, StateEntering, StateWaiting, StateDue),
		on(TypeReleased, StateDestroying, StateDue),
		on(TypeInterrupted, StateDue, StateDestroying),
		on(TypeFailed, StateStranded, StateDestroying),
		on(TypeDestroyed, StateGone, StateDestroying),
		on(TypeKept, StateLeaving, StateEntering, StateWaiting, StateDue, StateStranded, StateDestroying),
		on(TypeKept, StateLeaving, StateLeaving),
		on(TypeKept, StateKept, StateKept),
		on(TypeMarksRemoved, StateKept, StateLeaving),
		on(TypeVanished, StateGone, StateEntering, StateWaiting, StateDue, StateStranded, StateLeaving, StateKept),
	}

	for _, s := range States() {
		all = append(all, on(TypeKeepCarried, s, s))
	}
	return all
}

type edge struct {
	from State
	typ  string
}

// table caches all transitions, as in package op.
var table = sync.OnceValue(func() map[edge]State {
	all := make(map[edge]State)
	for _, s := range States() {
		for _, typ := range WaitEventTypes() {
			m := fsm.NewFSM(string(s), transitions(), nil)
			err := m.Event(context.Background(), typ) //nolint:forbidigo // this library gets stuck after a canceled transition
			if _, stays := errors.AsType[fsm.NoTransitionError](err); err == nil || stays {
				all[edge{s, typ}] = State(m.Current())
			}
		}
	}
	return all
})

// Transition returns the state after an event of a type, or an error if it can't follow.
func Transition(from State, typ string) (State, error) {
	to, ok := table()[edge{from, typ}]
	if !ok {
		return from, fmt.Errorf("%s is not allowed when the guest's state is %s", typ, from)
	}
	return to, nil
}
