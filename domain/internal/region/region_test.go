package region

import (
	"fmt"
	"strings"
	"testing"
)

func TestContains(t *testing.T) {
	on := func(list string) Set { return Within("storages", strings.Fields(list)) }
	for name, c := range map[string]struct {
		wide, narrow Set
		want         bool
	}{
		"adjacent ranges":     {Or(Between("n", 1, 10), Between("n", 10, 100)), Between("n", 5, 50), true},
		"a gap":               {Or(Between("n", 1, 10), Between("n", 11, 100)), Between("n", 5, 50), false},
		"a longer prefix":     {HasPrefix("name", "web"), Or(HasPrefix("name", "web-"), Is("name", "web")), true},
		"a name, as a prefix": {Is("name", "web"), HasPrefix("name", "web"), false},
		"another dimension":   {Is("pool", "a"), Is("node", "a"), false},
		"two lists":           {Or(on("a"), on("b")), on("a b"), false},
		"the common part":     {on("b"), And(on("a b"), on("b c")), true},
	} {
		if got := c.wide.Contains(c.narrow); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestIsEmptyGivesUpOnLongProofs(t *testing.T) {
	var all []Set
	for i := range 60 {
		all = append(all, Or(Flag(fmt.Sprint("a", i)), Flag(fmt.Sprint("b", i))))
	}
	if And(append(all, Flag("c"), Not(Flag("c")))...).IsEmpty() {
		t.Error("the search has tried 2^60 points")
	}
}
