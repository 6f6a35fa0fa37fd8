package retention

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

var keepOptions = [...]string{"keep-last", "keep-hourly", "keep-daily", "keep-weekly", "keep-monthly", "keep-yearly"}

// A Rule says how many backups of each kind the host keeps. The zero Rule keeps all.
type Rule struct {
	keep [len(keepOptions)]int
	// unknown says where a rule is that can't be read. Such a rule may prune anything, and only equals itself.
	unknown string
}

// parseRule parses a value of prune-backups. The host keeps all backups unless a number is positive.
func parseRule(text string) (Rule, error) {
	var r Rule
	for option := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(option, "=")
		if option == "" || name == "keep-all" { // the host refuses keep-all=1 beside a number
			continue
		}
		i := slices.Index(keepOptions[:], name)
		n, err := strconv.ParseUint(value, 10, 31)
		if err != nil || i < 0 || r.keep[i] > 0 {
			return Rule{unknown: text}, fmt.Errorf("prune-backups: %.64q can't be read: write it like keep-last=3,keep-daily=7", option)
		}
		r.keep[i] = int(n)
	}
	return r, nil
}

// Prunes reports whether the rule may delete backups.
func (r Rule) Prunes() bool { return r != Rule{} }

// tighter reports whether r keeps fewer backups of some kind than old. For the other way to lose one, see movesWeeks.
func (r Rule) tighter(old Rule) bool {
	if !r.Prunes() || r == old {
		return false
	}
	if !old.Prunes() || r.unknown != "" || old.unknown != "" {
		return true
	}
	for i, n := range r.keep {
		if n < old.keep[i] {
			return true
		}
	}
	return false
}

func (r Rule) String() string {
	if r.unknown != "" {
		return r.unknown
	}
	var options []string
	for i, n := range r.keep {
		if n > 0 {
			options = append(options, keepOptions[i]+"="+strconv.Itoa(n))
		}
	}
	if len(options) == 0 {
		return "keep-all=1"
	}
	return strings.Join(options, ",")
}
