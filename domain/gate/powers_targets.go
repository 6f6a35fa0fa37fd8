package gate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/internal/region"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// targets are what one rule or standing order names.
type targets struct {
	scope

	order *RecordedOrder // nil for a rule
	when  region.Set     // conditions beyond the target, such as the time
	from  time.Time      // when an order begins to overrule others; zero if it has begun
}

var allGuests = vmidRange{op.MinVMID, op.MaxVMID}

func (r vmidRange) region() region.Set {
	return region.Between("vmid", int64(r.first), int64(r.last)+1)
}

// region returns the ops that a power covers.
func (p power) region() region.Set {
	of := func(t targets) region.Set { return t.region(p.class) }
	guests := allGuests
	if p.guest != 0 {
		guests = vmidRange{p.guest, p.guest}
	}
	return region.And(region.Each(p.on, of), region.Not(region.Any(p.except, of)), guests.region())
}

// region follows scope.grants and notOwn.
func (t targets) region(c op.Class) region.Set {
	oneOf := func(dimension string, values []string) region.Set {
		return region.Any(values, func(v string) region.Set { return region.Is(dimension, v) })
	}

	on := region.Flag("its storages are known")
	if !slices.Contains(t.stores, AllStorages) {
		on = region.And(on, region.Within("storages", t.stores))
	}
	if isGrantedByTopic(c) {
		on = region.Any(t.topics, func(topic class.Topic) region.Set { return region.Is("topic", string(topic)) })
	} else if c.ActsOnGuest() {
		on = region.Or(region.Any(t.vmids, vmidRange.region), oneOf("pool", t.pools), on)
	}

	all := []region.Set{t.when, on, region.Each(t.tags, func(tag string) region.Set { return region.Flag("tag " + tag) })}
	if len(t.names) > 0 {
		all = append(all, region.Any(t.names, namePattern.region))
	}
	if len(t.nodes) > 0 {
		all = append(all, oneOf("node", t.nodes))
	}

	if t.isOwn() {
		all = append(all, region.Or(region.Flag("own guest"), region.Any(t.order.Terms.Guests, regionOfGuest)))
	}
	if t.order != nil && t.order.Terms.Only.OwnSnapshots {
		all = append(all, region.Flag("own snapshot"))
	}
	if t.order != nil && len(t.order.Terms.Only.Snapshots) > 0 {
		all = append(all, region.Any(t.order.Terms.Only.Snapshots, regionOfSnapshots))
	}
	return region.And(all...)
}

func regionOfSnapshots(pattern string) region.Set {
	if prefix, open := strings.CutSuffix(pattern, "*"); open {
		return region.HasPrefix("snapshot", prefix)
	}
	return region.Is("snapshot", pattern)
}

// equal reports whether two rules name their targets in the same way. It is false for different orders.
func (t targets) equal(o targets) bool {
	on := slices.Equal(t.vmids, o.vmids) && slices.Equal(t.pools, o.pools) && slices.Equal(t.stores, o.stores) && slices.Equal(t.topics, o.topics)
	only := slices.Equal(t.names, o.names) && slices.Equal(t.tags, o.tags) && slices.Equal(t.nodes, o.nodes)
	sameOrder := t.order == o.order || (t.order != nil && o.order != nil && t.order.Terms.Nonce == o.order.Terms.Nonce)
	return on && only && sameOrder && reflect.DeepEqual(t.when, o.when)
}

func (t targets) isOwn() bool { return t.order != nil && t.order.Terms.Only.Own }

func (n namePattern) region() region.Set {
	if n.prefix {
		return region.HasPrefix("name", n.text)
	}
	return region.Is("name", n.text)
}

func regionOfGuest(g signedop.GuestIdentity) region.Set {
	return region.And(vmidRange{g.VMID, g.VMID}.region(), region.Flag(fmt.Sprintf("%#v", g)))
}

// OnGuest returns the powers that can affect a guest. Conditions that the facts decide are dropped. If the facts aren't Found, only
// the VMID is known.
func (all Powers) OnGuest(site Site, vmid int, facts op.Facts) (some Powers) {
	isSelf := slices.ContainsFunc(site.Self, func(g op.Guest) bool { return g.VMID == vmid })
	narrow := func(list []targets) (narrowed []targets) {
		for _, t := range list {
			narrowed = append(narrowed, t.onGuest(vmid, facts))
		}
		return narrowed
	}
	hasItsDisks := func(t targets) bool {
		return !facts.Found || facts.StoragesUnclear != "" || slices.ContainsFunc(facts.Storages, t.hasStorage)
	}

	for _, p := range all {
		switch {
		case p.class == "":
		case isGrantedByTopic(p.class):
			some = append(some, p)
		case !p.class.ActsOnGuest():
			if p.class == op.BackupDelete || every(p.on, hasItsDisks) { // its backups can be on any storage
				some = append(some, p)
			}
		case !isSelf, p.order != nil && p.order.IsRotation():
			p.guest, p.on, p.except = vmid, narrow(p.on), narrow(p.except)
			some = append(some, p)
		}
	}
	return some.usable()
}

// onGuest returns the conditions that remain open for a guest.
func (t targets) onGuest(vmid int, facts op.Facts) targets {
	by, _ := t.on(op.GuestDestroy, op.Target{Guest: &op.Guest{VMID: vmid}}, facts)
	t.vmids = nil
	if by != "" {
		t.vmids = []vmidRange{allGuests}
	}
	if !facts.Found {
		return t
	}
	if t.except(facts).Exists() {
		return targets{}
	}
	t.pools, t.names, t.tags, t.nodes = nil, nil, nil, nil
	if facts.StoragesUnclear == "" {
		t.stores = nil
	}
	return t
}
