// Package region describes sets of points by conditions on named dimensions, and finds out whether such a set is empty.
package region

import (
	"fmt"
	"slices"
)

// A Set is a condition on points. The zero value holds all points. Sets never change.
type Set struct {
	negated bool
	test    *test
	parts   []Set // without a test, all of them must hold
}

// A test asks one question about one dimension: whether its value is below a bound, or whether all its values are in a list.
type test struct {
	dimension string
	bound     string
	list      []string
}

// Flag holds the points that have a property.
func Flag(name string) Set { return below(name, "") }

func below(dimension, bound string) Set { return Set{test: &test{dimension: dimension, bound: bound}} }

// Is holds the points with a value.
func Is(dimension, value string) Set {
	return And(Not(below(dimension, value)), below(dimension, value+"\x00"))
}

// HasPrefix holds the points whose value begins with a text.
func HasPrefix(dimension, prefix string) Set {
	return And(Not(below(dimension, prefix)), below(dimension, prefix+"\xff"))
}

// AtLeast holds the points whose value is n or more. Values are never negative.
func AtLeast(dimension string, n int64) Set {
	if n <= 0 {
		return Set{}
	}
	return Not(below(dimension, fmt.Sprintf("%020d", n)))
}

// Between holds the points whose value is at least from, and less than until.
func Between(dimension string, from, until int64) Set {
	return And(AtLeast(dimension, from), Not(AtLeast(dimension, until)))
}

// Within holds the points that have at least one value in a dimension, and only values from a list.
func Within(dimension string, list []string) Set {
	if len(list) == 0 {
		return Or()
	}
	return Set{test: &test{dimension: dimension, list: list}}
}

// Not returns the complement.
func Not(s Set) Set {
	s.negated = !s.negated
	return s
}

// And returns the intersection.
func And(sets ...Set) Set { return Each(sets, func(s Set) Set { return s }) }

// Or returns the union. Without arguments, it is empty.
func Or(sets ...Set) Set { return Not(Each(sets, Not)) }

// Any returns the union of the items' sets.
func Any[T any](items []T, setOf func(T) Set) Set {
	return Not(Each(items, func(item T) Set { return Not(setOf(item)) }))
}

// Each returns the intersection of the items' sets.
func Each[T any](items []T, setOf func(T) Set) Set {
	var parts []Set
	for _, item := range items {
		switch s := setOf(item); {
		case !s.isConstant():
			parts = append(parts, s)
		case s.negated:
			return s
		}
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return Set{parts: parts}
}

func (s Set) isConstant() bool { return s.test == nil && len(s.parts) == 0 }

// maxSteps bounds the search for a point, which can take exponential time.
const maxSteps = 5_000_000

// IsEmpty reports whether the set provably has no point. It returns false if the proof takes too long.
func (s Set) IsEmpty() bool {
	steps := 0
	return s.isEmpty(&steps)
}

// Contains reports whether the set provably has all points of another one.
func (s Set) Contains(o Set) bool { return And(o, Not(s)).IsEmpty() }

// isEmpty tries both answers to the first test.
func (s Set) isEmpty(steps *int) bool {
	if s.isConstant() {
		return s.negated
	}
	first := s
	for first.test == nil {
		first = first.parts[0]
	}
	return *steps < maxSteps && s.given(first.test, true, steps).isEmpty(steps) && s.given(first.test, false, steps).isEmpty(steps)
}

// given returns what remains of the condition once the answer to a test is known.
func (s Set) given(known *test, holds bool, steps *int) Set {
	*steps++
	var rest Set
	switch t := s.test; {
	case t == nil:
		rest = Each(s.parts, func(part Set) Set { return part.given(known, holds, steps) })
	case t.dimension != known.dimension:
		return s
	case holds && known.implies(t):
	case !holds && t.implies(known):
		rest = Or()
	case holds && t.list != nil:
		rest = Within(t.dimension, slices.DeleteFunc(slices.Clone(t.list), known.lacks))
	default:
		return s
	}
	rest.negated = rest.negated != s.negated
	return rest
}

func (t *test) implies(o *test) bool {
	return t.bound <= o.bound && !slices.ContainsFunc(t.list, o.lacks)
}

func (t *test) lacks(value string) bool { return !slices.Contains(t.list, value) }
