package gate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// scope is one compiled rule.
type scope struct {
	standing     bool          // it also grants ops under standing orders without undo
	standingUndo bool          // and under those with undo
	undo         time.Duration // how long a guest is in the recycle bin before it is destroyed; 0: not at all
	backup       BackupDemand  // without which it isn't destroyed then
	classes      []op.Class
	vmids        []vmidRange
	pools        []string
	stores       []string
	topics       []class.Topic
	names        []namePattern
	tags         []string
	nodes        []string
}

// AllStorages in a rule's storages stands for every storage, including those that are added later.
const AllStorages = "*"

// hasStorage reports whether the rule covers a storage.
func (s scope) hasStorage(name string) bool {
	return slices.Contains(s.stores, name) || slices.Contains(s.stores, AllStorages)
}

type vmidRange struct{ first, last int }

func (r vmidRange) contains(vmid int) bool { return r.first <= vmid && vmid <= r.last }

func (r vmidRange) String() string {
	if r.first == r.last {
		return fmt.Sprint(r.first)
	}
	return fmt.Sprintf("%d-%d", r.first, r.last)
}

// namePattern is a whole name or a prefix.
type namePattern struct {
	text   string
	prefix bool
}

func (n namePattern) matches(name string) bool {
	if n.prefix {
		return strings.HasPrefix(name, n.text)
	}
	return name == n.text
}

// allows reports whether a rule of the role names the class.
func (r *role) allows(c op.Class) bool {
	return slices.ContainsFunc(r.rules, func(s scope) bool { return slices.Contains(s.classes, c) })
}

// An orderedBy says who orders an op.
type orderedBy struct {
	standing bool          // a program, under a standing order
	undo     time.Duration // of that order
}

var signedByPeople = orderedBy{}

// admits reports whether the rule applies to ops that are ordered this way.
func (s scope) admits(by orderedBy) bool {
	switch {
	case !by.standing:
		return true
	case by.undo == 0:
		return s.standing
	}
	return s.standingUndo && by.undo >= s.undo
}

// allowsStanding reports whether a rule of the role allows such a standing order for the class.
func (r *role) allowsStanding(c op.Class, by orderedBy) bool {
	return slices.ContainsFunc(r.rules, func(s scope) bool { return s.admits(by) && slices.Contains(s.classes, c) })
}

// grants describes the rule that grants the target. If there is none, granted is empty,
// and why explains it.
func (r *role) grants(c op.Class, t op.Target, facts op.Facts, by orderedBy) (granted, why string) {
	var missed []string
	for i, s := range r.rules {
		if !s.admits(by) || !slices.Contains(s.classes, c) {
			continue
		}
		by, not := s.grants(c, t, facts)
		if by != "" {
			return fmt.Sprintf("allow[%d] grants it by %s", i, by), ""
		}
		missed = append(missed, fmt.Sprintf("allow[%d]: %s", i, not))
	}
	return "", fmt.Sprintf("target: %s is not in the scope of role %s for %s (sign in a role that grants it): %s",
		t, r.name, c, strings.Join(missed, "; "))
}

// grants returns by what the rule grants the target, or why it does not.
func (s scope) grants(c op.Class, t op.Target, facts op.Facts) (by string, not op.Obstacle) {
	if by, not = s.on(c, t, facts); by == "" {
		return "", not
	}
	if not = s.except(facts); not.Exists() {
		return "", not
	}
	return by, op.Obstacle{}
}

// on returns which item of the rule's On grants the target, or why none does. Missing
// and unknown facts grant nothing.
func (s scope) on(c op.Class, t op.Target, facts op.Facts) (by string, not op.Obstacle) {
	guest := t.Guest != nil && c.ActsOnGuest()
	if guest {
		for _, r := range s.vmids {
			if r.contains(t.Guest.VMID) {
				return "vmids " + r.String(), op.Obstacle{}
			}
		}
	}

	if !facts.Found {
		if len(s.vmids) > 0 && guest {
			return "", op.Becausef("vmid %d is not in %v, and the host has no such target, "+
				"so no pool or storage can grant it", t.Guest.VMID, s.vmids)
		}
		return "", op.Because("the host has no such target, so no pool or storage can grant it")
	}

	if guest && facts.Pool != "" && slices.Contains(s.pools, facts.Pool) {
		return "pool " + facts.Pool, op.Obstacle{}
	}
	other := slices.IndexFunc(facts.Storages, func(name string) bool { return !s.hasStorage(name) })
	if len(facts.Storages) > 0 && other < 0 && facts.StoragesUnclear == "" {
		return "storages " + strings.Join(facts.Storages, ", "), op.Obstacle{}
	}

	var misses []string
	if guest && len(s.vmids) > 0 {
		misses = append(misses, fmt.Sprintf("vmid %d is not in %v", t.Guest.VMID, s.vmids))
	}
	switch {
	case !guest || len(s.pools) == 0:
	case facts.Pool == "":
		misses = append(misses, "it is in no pool")
	default:
		misses = append(misses, fmt.Sprintf("pool %s is not in %s", quote(facts.Pool), quoteAll(s.pools)))
	}

	switch {
	case len(s.stores) == 0:
	case other < 0 && facts.StoragesUnclear != "":
		misses = append(misses, "not all of its storages are known: "+facts.StoragesUnclear)
	case other < 0:
		misses = append(misses, "it has no volume on any storage")
	default:
		miss := fmt.Sprintf("storage %s is not in %s", quote(facts.Storages[other]), quoteAll(s.stores))
		if slices.ContainsFunc(facts.Storages, s.hasStorage) {
			miss += " (the rule must name all storages that its volumes are on, and all names of each)"
		}
		misses = append(misses, miss)
	}
	return "", op.Because(strings.Join(misses, ", "))
}

// except returns which item of the rule's Only excludes the target; empty if none.
func (s scope) except(facts op.Facts) op.Obstacle {
	if len(s.names) == 0 && len(s.tags) == 0 && len(s.nodes) == 0 {
		return op.Obstacle{}
	}
	if !facts.Found {
		return op.Because("the host has no such target, so its name, tags and node can't match only")
	}
	if len(s.names) > 0 && !slices.ContainsFunc(s.names, func(n namePattern) bool { return n.matches(facts.Name) }) {
		return op.Becausef("only.names: its name %s matches none", quote(facts.Name))
	}
	for _, tag := range s.tags {
		if !slices.Contains(facts.Tags, tag) {
			return op.Becausef("only.tags: %s is missing, it has %s", quote(tag), quoteAll(facts.Tags))
		}
	}
	if len(s.nodes) > 0 && !slices.Contains(s.nodes, facts.Node) {
		return op.Becausef("only.nodes: it is on %s, not on %s", quote(facts.Node), quoteAll(s.nodes))
	}
	return op.Obstacle{}
}

// touchesSelf describes how an op would touch writ's own guest or storage; empty if it
// would not.
func (s Site) touchesSelf(c op.Class, t op.Target, facts op.Facts) op.Obstacle {
	if t.Guest != nil && slices.ContainsFunc(s.Self, func(g op.Guest) bool { return g.VMID == t.Guest.VMID }) {
		return op.Becausef("target.guest.vmid: %d is the guest that writ itself runs in: do it by hand, with writ stopped", t.Guest.VMID)
	}
	if c.ActsOnGuest() {
		return op.Obstacle{}
	}
	for _, name := range facts.Storages {
		if slices.Contains(s.SelfStorages, name) {
			return op.Becausef("target: storage %s holds writ's own ledger: do it by hand, with writ stopped", quote(name))
		}
	}
	return op.Obstacle{}
}
