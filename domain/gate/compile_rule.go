package gate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// rule checks one rule of a role.
func (c *compiler) rule(path string, said Rule) scope {
	s := c.scope(path, said, func(class op.Class) op.Obstacle {
		if class.Recycles() {
			return op.Because("needs no rule: it belongs to a rule with undo (" + class.OrderedBy() + ")")
		}
		if class.Benign() {
			return op.Because("is benign and needs no signed writ: allow it under benign")
		}
		return op.Obstacle{}
	})
	s.standing, s.standingUndo, s.backup = said.Standing, said.StandingUndo, c.backup(path, said)
	if said.StandingUndo && said.Undo == "" {
		c.problem(path+".standing_undo", "the rule has no recycle bin: add undo to it, such as undo: 14d")
	}
	if said.Undo != "" {
		s.undo = c.duration(path+".undo", said.Undo, time.Second, MaxUndo)
		if !slices.Contains(said.Classes, op.GuestDestroy) {
			c.problem(path+".undo", "only %s waits for it, and the rule doesn't allow that: leave it out", op.GuestDestroy)
		}
	}
	return s
}

// benignRule checks one rule of the section benign.
func (c *compiler) benignRule(path string, said BenignRule) benignRule {
	var r benignRule
	if len(said.Callers) == 0 {
		c.problem(path+".callers", "empty: name at least one API token")
	} else {
		r.callers = c.labels(path+".callers", said.Callers, checkCaller)
	}
	r.scope = c.scope(path, Rule{Classes: said.Classes, On: said.On, Only: said.Only}, func(class op.Class) op.Obstacle {
		if class.Recycles() {
			return op.Because("can't be submitted: use " + class.OrderedBy())
		}
		if !class.Benign() {
			return op.Because("needs a signed writ: allow it in a role")
		}
		return op.Obstacle{}
	})
	return r
}

// scope checks the classes and targets of a rule. Misplaced returns why a class is not
// allowed in it, or no obstacle. An empty list is an error even where the list is optional:
// readers could take "none" for "any".
func (c *compiler) scope(path string, said Rule, misplaced func(op.Class) op.Obstacle) scope {
	s := scope{classes: c.classes(path+".classes", said.Classes, misplaced)}
	if !said.On.listsTargets() && said.On.Topics == nil {
		c.problem(path+".on", "empty: grant targets by vmids, pools or storages")
	}
	s.topics = c.topics(path, said)
	s.vmids = c.vmids(path+".on.vmids", said.On.VMIDs)
	s.pools = c.labels(path+".on.pools", said.On.Pools, checkPool)
	s.stores = c.labels(path+".on.storages", said.On.Storages, checkStorage)
	for _, name := range c.labels(path+".only.names", said.Only.Names, checkPattern) {
		text, prefix := strings.CutSuffix(name, "*")
		s.names = append(s.names, namePattern{text: text, prefix: prefix})
	}
	s.tags = c.labels(path+".only.tags", said.Only.Tags, checkTag)
	s.nodes = c.labels(path+".only.nodes", said.Only.Nodes, op.CheckNodeName)
	if said.On.Storages == nil {
		c.needsStorages(path, s)
	}
	if warning := idleTargets(said.Classes, said.On); warning != "" {
		c.policy.warnings = append(c.policy.warnings, path+": "+warning)
	}
	return s
}

func (c *compiler) classes(path string, classes []op.Class, misplaced func(op.Class) op.Obstacle) []op.Class {
	if len(classes) == 0 {
		c.problem(path, "empty: name at least one class")
	}
	if !c.fits(path, len(classes)) {
		return nil
	}
	for i, class := range classes {
		at := fmt.Sprintf("%s[%d]", path, i)
		switch why := misplaced(class); {
		case !class.Known():
			c.problem(at, "%s is not one of %v", quote(string(class)), op.Orderable())
		case why.Exists():
			c.problem(at, "%s %s", class, why)
		case slices.Contains(classes[:i], class):
			c.problem(at, "%s is listed twice", class)
		}
	}
	return slices.Clone(classes)
}

// needsStorages rejects classes that only storages can grant, in a rule without
// storages.
func (c *compiler) needsStorages(path string, s scope) {
	for i, class := range s.classes {
		if class.Known() && !class.ActsOnGuest() && !class.About().GrantedByTopic {
			c.problem(fmt.Sprintf("%s.classes[%d]", path, i), "%s can only be granted by storages, and on has none", class)
		}
	}
}

// labels checks the items of a list.
func (c *compiler) labels(path string, items []string, check func(string) error) []string {
	if !c.notEmpty(path, items) {
		return nil
	}
	for i, item := range items {
		at := fmt.Sprintf("%s[%d]", path, i)
		if err := check(item); err != nil {
			c.problem(at, "%v", err)
		} else if slices.Contains(items[:i], item) {
			c.problem(at, "%s is listed twice", quote(item))
		}
	}
	return slices.Clone(items)
}

// notEmpty rejects a list that is empty but not nil, or too long.
func (c *compiler) notEmpty(path string, items []string) bool {
	if items != nil && len(items) == 0 {
		c.problem(path, "given but empty: list something, or leave it out")
	}
	return c.fits(path, len(items))
}

// fits rejects a list that is too long: the compiler compares all items with each other.
func (c *compiler) fits(path string, n int) bool {
	if n > MaxListItems {
		c.problem(path, "%d items, at most %d are allowed: split it", n, MaxListItems)
		return false
	}
	return true
}

// vmids checks VMIDs and ranges. They must not overlap, as an overlap is probably a
// mistake.
func (c *compiler) vmids(path string, items []string) []vmidRange {
	if !c.notEmpty(path, items) {
		return nil
	}
	var ranges []vmidRange
	for i, item := range items {
		at := fmt.Sprintf("%s[%d]", path, i)
		r, err := parseVMIDs(item)
		if err != nil {
			c.problem(at, "%v", err)
			continue
		}
		for _, o := range ranges {
			if r.first <= o.last && o.first <= r.last {
				c.problem(at, "%s overlaps %s in the same list: join them", r, o)
				break
			}
		}
		ranges = append(ranges, r)
	}
	return ranges
}

func parseVMIDs(s string) (vmidRange, error) {
	first, last, isRange := strings.Cut(s, "-")
	if !isRange {
		last = first
	}

	var r vmidRange
	for _, end := range []struct {
		text string
		to   *int
	}{{first, &r.first}, {last, &r.last}} {
		n, err := strconv.Atoi(end.text)
		// Formatting it again rejects signs and leading zeros.
		if err != nil || strconv.Itoa(n) != end.text {
			return vmidRange{}, fmt.Errorf(`%s is neither a VMID, such as "250", nor a range, such as "100-199"`, quote(s))
		}
		if n < op.MinVMID || n > op.MaxVMID {
			return vmidRange{}, fmt.Errorf("%s is not within %d to %d", quote(s), op.MinVMID, op.MaxVMID)
		}
		*end.to = n
	}

	if isRange && r.first >= r.last {
		return vmidRange{}, fmt.Errorf("the end of %s is not above its start", quote(s))
	}
	return r, nil
}

// The checks below accept all names that Proxmox VE allows (pve-common JSONSchema.pm,
// pve-access-control AccessControl.pm#verify_poolname), and catch mistakes such as two
// names in one string.

// checkCaller returns an error if s can't be the name of an API token.
func checkCaller(s string) error {
	if s == Tokenless {
		return fmt.Errorf("%s stands for callers without a token: name tokens", quote(s))
	}
	return signedop.CheckName(s)
}

func checkStorage(s string) error {
	if s == AllStorages {
		return nil
	}
	return checkChars(s, "")
}

func checkTag(s string) error { return checkChars(s, "+") }

func checkPool(s string) error {
	for part := range strings.SplitSeq(s, "/") {
		if part == "" {
			return fmt.Errorf("%s is not a pool: empty, or with an empty part", quote(s))
		}
	}
	return checkChars(s, "/")
}

func checkPattern(s string) error {
	text := strings.TrimSuffix(s, "*")
	if text == "" {
		return errors.New(`"" and "*" narrow nothing: write a name, or a prefix of one such as "web-*"`)
	}
	if strings.Contains(text, "*") {
		return fmt.Errorf("%s: an asterisk is allowed only once, at the end", quote(s))
	}
	return checkChars(text, "")
}

func checkChars(s, also string) error {
	const limit = 128
	if s == "" {
		return errors.New("empty: a name is required")
	}
	if len(s) > limit {
		return fmt.Errorf("%s is longer than %d bytes", quote(s), limit)
	}
	for i := range len(s) {
		c := s[i]
		letter := 'a' <= c && c <= 'z'
		capital := 'A' <= c && c <= 'Z'
		digit := '0' <= c && c <= '9'
		alphanumeric := letter || capital || digit
		if !alphanumeric && !strings.ContainsRune("._-"+also, rune(c)) {
			return fmt.Errorf("%s: %s is not allowed here", quote(s), quote(s[i:i+1]))
		}
	}
	return nil
}

// listsTargets reports whether vmids, pools or storages is present, even if empty.
func (on On) listsTargets() bool { return on.VMIDs != nil || on.Pools != nil || on.Storages != nil }
