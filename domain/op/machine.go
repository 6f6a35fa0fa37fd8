package op

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/looplab/fsm"
)

// transitions defines which events may follow which, for the whole program. The states are in state.go.
//
// An attempt that has only started has sent nothing, so it can only fail with effect none. OpSucceeded requires
// task-running: a request that the host was not seen to accept must not count as done.
func transitions() fsm.Events {
	src := func(states ...State) []string {
		names := make([]string, len(states))
		for i, s := range states {
			names[i] = s.String()
		}
		return names
	}

	return fsm.Events{
		{Name: string(OnStarted), Src: src(Absent, StateFailedClean), Dst: StateStarted.String()},
		{Name: string(OnLaunching), Src: src(StateStarted), Dst: StateLaunching.String()},
		{Name: string(OnTaskRunning), Src: src(StateLaunching), Dst: StateTaskRunning.String()},
		{Name: string(OnSucceeded), Src: src(StateTaskRunning), Dst: StateSucceeded.String()},
		{Name: string(OnFailedClean), Src: src(StateStarted, StateLaunching, StateTaskRunning), Dst: StateFailedClean.String()},
		{Name: string(OnFailed), Src: src(StateLaunching, StateTaskRunning), Dst: StateFailed.String()},
		{Name: string(OnVoided), Src: src(Absent, StateFailedClean), Dst: StateVoided.String()},
		{Name: string(OnFenced), Src: src(StateLaunching), Dst: StateLaunching.String()},
		{Name: string(OnReleased), Src: src(StateFailedClean), Dst: StateFailedClean.String()},
	}
}

// A Trigger is the type of an event and, for OpFailed, whether the effect is none.
type Trigger string

// The triggers.
const (
	OnStarted     Trigger = TypeStarted
	OnLaunching   Trigger = TypeLaunching
	OnTaskRunning Trigger = TypeTaskRunning
	OnSucceeded   Trigger = TypeSucceeded
	OnFailedClean Trigger = TypeFailed + ", effect none"
	OnFailed      Trigger = TypeFailed
	OnVoided      Trigger = TypeVoided
	OnFenced      Trigger = TypeFenced
	OnReleased    Trigger = TypeFenceReleased
)

// Triggers returns all triggers.
func Triggers() []Trigger {
	return []Trigger{OnStarted, OnLaunching, OnTaskRunning, OnSucceeded, OnFailedClean, OnFailed, OnVoided, OnFenced, OnReleased}
}

// TriggerOf returns the trigger of an event.
func TriggerOf(e Event) Trigger {
	if f, ok := e.(*Failed); ok && f.Effect == EffectNone {
		return OnFailedClean
	}
	return Trigger(e.Type())
}

// table caches all transitions, because a fold of millions of events is too slow with the state machine itself.
var table = sync.OnceValue(askMachine)

type question struct {
	from State
	on   Trigger
}

func askMachine() map[question]State {
	byName := make(map[string]State)
	for _, s := range States() {
		byName[s.String()] = s
	}

	answers := make(map[question]State)
	for _, s := range States() {
		for _, on := range Triggers() {
			m := fsm.NewFSM(s.String(), transitions(), nil)
			// Use a context that is never cancelled: this library gets stuck after a cancelled transition.
			err := m.Event(context.Background(), string(on)) //nolint:forbidigo // see above
			var stays fsm.NoTransitionError
			if err == nil || errors.As(err, &stays) { // the state stays the same
				answers[question{s, on}] = byName[m.Current()]
			}
		}
	}
	return answers
}

// Transition returns the state after an event, or an *IllegalTransitionError.
func Transition(from State, on Trigger) (State, error) {
	to, ok := table()[question{from, on}]
	if !ok {
		return 0, &IllegalTransitionError{From: from, On: on}
	}
	return to, nil
}

// An IllegalTransitionError means that an event is not allowed in a state.
type IllegalTransitionError struct {
	From State
	On   Trigger
}

func (e *IllegalTransitionError) Error() string {
	return fmt.Sprintf("%s is not allowed when the operation is %s", e.On, e.From)
}
