package op

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/looplab/fsm"
)

// State is the state of an operation.
type State uint8

// The states. After a failure, the effect decides: StateFailedClean (effect none) allows another attempt, and
// StateFailed (any other effect) is final.
const (
	Absent State = iota + 1
	StateStarted
	StateLaunching
	StateTaskRunning
	StateSucceeded
	StateFailedClean
	StateFailed
	StateVoided
)

// States returns all states.
func States() []State {
	return []State{
		Absent, StateStarted, StateLaunching, StateTaskRunning, StateSucceeded, StateFailedClean, StateFailed, StateVoided,
	}
}

// String returns the state's name.
func (s State) String() string {
	switch s {
	case Absent:
		return "absent"
	case StateStarted:
		return "started"
	case StateLaunching:
		return "launching"
	case StateTaskRunning:
		return "task-running"
	case StateSucceeded:
		return "succeeded"
	case StateFailedClean:
		return "failed, effect none"
	case StateFailed:
		return "failed"
	case StateVoided:
		return "voided"
	}
	return "invalid state"
}

// MarshalText implements encoding.TextMarshaler.
func (s State) MarshalText() ([]byte, error) {
	if _, err := parseState(s.String()); err != nil {
		return nil, err
	}
	return []byte(s.String()), nil
}

// UnmarshalText accepts the name of a state.
func (s *State) UnmarshalText(text []byte) error {
	var err error
	*s, err = parseState(string(text))
	return err
}

func parseState(name string) (State, error) {
	for _, s := range States() {
		if s.String() == name {
			return s, nil
		}
	}
	return 0, fmt.Errorf("%q is not the name of a state", clip(name))
}

// InFlight reports whether an attempt is running.
func (s State) InFlight() bool {
	return s == StateStarted || s == StateLaunching || s == StateTaskRunning
}

// IsAnnounced reports whether an attempt's call may be on its way, or at work. A no is then recorded as a [LateNo].
func (s State) IsAnnounced() bool { return s == StateLaunching || s == StateTaskRunning }

// CanBeStopped reports whether a no works at once: until the op is announced, and again after it has failed without effect.
func (s State) CanBeStopped() bool {
	return s == Absent || s == StateStarted || s == StateFailedClean
}

// Final reports whether no event can follow.
func (s State) Final() bool {
	return s == StateSucceeded || s == StateFailed || s == StateVoided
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

// transitions defines which events may follow which, for the whole program.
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
