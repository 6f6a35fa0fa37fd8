package op

import "fmt"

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
