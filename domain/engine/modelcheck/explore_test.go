package modelcheck_test

import (
	"fmt"
	"slices"
	"strings"
)

// A result is what exploring a world has shown.
type result struct {
	states  int
	ends    map[string]bool // how the op can end
	wrong   string          // what the judge found
	history []move          // the shortest that leads there
}

// maxStates is how many states a world may have. More mean that a counter in a job's state grows for ever.
const maxStates = 10_000_000

// explore goes through every state, depth first.
func (w *world) explore() result {
	e := &explorer{world: w, seen: make(map[stateKey]bool), result: result{ends: make(map[string]bool)}}
	e.from(w.first())
	e.states = len(e.seen)
	if e.found {
		e.wrong, e.history = w.shortest()
	}
	return e.result
}

type explorer struct {
	*world
	result
	seen  map[stateKey]bool // true while its successors are explored
	found bool              // by the judge
}

func (e *explorer) from(s *state) {
	if s.wrong != "" {
		// Checked before seen: the step that led here may be wrong, and not the state.
		e.found, e.wrong = true, s.wrong
		return
	}
	key := s.key()
	if open, ok := e.seen[key]; ok {
		if open {
			e.wrong = "a history goes in a circle"
		}
		return
	}
	if e.seen[key] = true; len(e.seen) > maxStates {
		e.wrong = fmt.Sprintf("more than %d states", maxStates)
	}
	branches, underWay := e.branches(s)
	if !underWay {
		end, wrong := e.judgeEnd(s)
		e.ends[end] = true
		if wrong != "" {
			e.found, e.wrong = true, wrong
		}
	}
	for _, b := range branches {
		if e.wrong != "" {
			return
		}
		e.from(b.to)
	}
	e.seen[key] = false
}

// shortest returns a shortest history to something wrong.
func (w *world) shortest() (wrong string, history []move) {
	type visit struct {
		from int
		move move
		*state
	}
	all := []visit{{from: -1, state: w.first()}}
	seen := map[stateKey]bool{all[0].key(): true}
	for i := 0; i < len(all); i++ {
		s := all[i].state
		branches, underWay := w.branches(s)
		if !underWay && s.wrong == "" {
			_, s.wrong = w.judgeEnd(s)
		}
		if s.wrong != "" {
			for at := i; all[at].from >= 0; at = all[at].from {
				history = append(history, all[at].move)
			}
			slices.Reverse(history)
			return s.wrong, history
		}
		for _, b := range branches {
			if key := b.to.key(); !seen[key] || b.to.wrong != "" {
				seen[key] = true
				all = append(all, visit{i, b.move, b.to})
			}
		}
		all[i].state = nil
	}
	panic("modelcheck: what depth-first search found is not there")
}

// String shows the history.
func (r result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s. The shortest history:\n", r.wrong)
	for i, m := range r.history {
		fmt.Fprintf(&b, "%3d. %s\n", i+1, m)
	}
	return b.String()
}
