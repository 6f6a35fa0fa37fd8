package gate

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/internal/region"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Powers predict what the gate and the desks decide. No op is decided by them, and a property test in package standing holds them
// against those decisions.

// A Situation is everything that powers depend on.
type Situation struct {
	Policy *Policy
	Site   Site
	Orders []RecordedOrder // oldest first, including those that have ended
	Frozen bool
	Now    time.Time
}

// Powers say who can do what, from some time on.
type Powers []power

// A way is how a power is used.
type way string

const (
	byApproval   way = "approval"       // people sign a writ
	byDelegation way = "delegation"     // people sign a standing order
	byOrder      way = "standing-order" // a client uses a standing order
	byCaller     way = "benign"
	byGateway    way = "without-approval"
	bySettling   way = "settle"
	byUnfreezing way = "unfreeze"
	bySigningIn  way = "sign-in"

	// The gate accepts a writ under any one rule, but a request can get the terms of a stricter rule. So removing a rule can be a
	// gain. Without a named role, RoleFor's choice depends on the requester, so two ways give its bounds.
	byRequest       way = "request" // in a named role
	byLaxestRole    way = "laxest-role"
	byStrictestRole way = "strictest-role"
)

// A power is one way to order one class.
type power struct {
	way     way
	who     string // a caller, client or person
	role    string
	rule    int // index in the role's allow
	signers signers
	class   op.Class
	on      []targets // all of them must match
	except  []targets
	wait
	frozen bool // it can't be used before the freeze ends

	order       *signedop.StandingOrder
	from, until time.Time // of the order; from is zero if it has begun
	guest       int       // the VMID to which OnGuest has narrowed it
}

// A wait is what a guest gets in the recycle bin.
type wait struct {
	undo   time.Duration
	backup BackupDemand
}

func (w wait) atLeast(o wait) wait { return wait{max(w.undo, o.undo), w.backup.AtLeast(o.backup)} }

// signers are whose signatures a power needs.
type signers struct {
	Role

	keys           map[string]heldKey // those that haven't ended, by fingerprint
	lifetime, skew time.Duration
}

// A heldKey is a key of a person. Its NotBefore is empty if it has passed.
type heldKey struct {
	Key

	person string
}

// PowersOf returns who can do what in a situation. It is pure.
func PowersOf(s Situation) Powers {
	all := append(s.powersOfOrders().usable(), s.Policy.Document().powers(s.Now)...)
	for i := range all {
		p := &all[i]
		p.frozen = s.Frozen && (p.way == byOrder || p.way == byDelegation || p.undo > 0)
	}
	return all
}

// powers returns the powers of a policy alone. It skips what is invalid.
func (d PolicyDocument) powers(now time.Time) (all Powers) {
	rules := make(map[string][]scope)
	for name, role := range d.Roles {
		for _, rule := range role.Allow {
			rules[name] = append(rules[name], scopeOfRule(rule))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Roles)) {
		all = append(all, powersOfRole(name, d.signersOf(d.Roles[name], now), rules)...)
	}
	unsigned := func(by way, who string, rule Rule) {
		for _, c := range rule.Classes {
			all = append(all, power{way: by, who: who, class: c, on: []targets{{scope: scopeOfRule(rule)}}})
		}
	}
	for _, r := range d.WithoutApproval {
		unsigned(byGateway, "", Rule{Classes: r.Classes, On: r.On, Only: r.Only})
	}
	for _, r := range d.Benign {
		for _, caller := range r.Callers {
			unsigned(byCaller, caller, Rule{Classes: r.Classes, On: r.On, Only: r.Only})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.People)) {
		if !d.People[name].hasLeft(now) {
			all = append(all, power{way: bySigningIn, who: name, signers: d.signersOf(Role{Holders: []string{name}}, now)})
		}
	}
	return all
}

func (d PolicyDocument) signersOf(r Role, now time.Time) signers {
	s := signers{Role: r, keys: make(map[string]heldKey)}
	s.lifetime, _ = text.ParseDuration(r.MaxLifetime) // an invalid duration is 0
	s.skew, _ = text.ParseDuration(cmp.Or(d.ClockSkew, DefaultClockSkew.String()))
	s.Holders = slices.DeleteFunc(slices.Clone(r.Holders), func(name string) bool {
		return len(d.People[name].Keys) > 0 && d.People[name].hasLeft(now)
	})
	for _, name := range s.Holders {
		for _, k := range d.People[name].Keys {
			if k.NotBefore <= now.UTC().Format(stampLayout) {
				k.NotBefore = ""
			}
			if passkey, err := signedop.ParseKey(k.Key, signedop.WebAuthn); err == nil && k.Origins == nil {
				k.Origins = passkey.Origins
			}
			if !k.HasEnded(now) {
				s.keys[k.Fingerprint()] = heldKey{k, name}
			}
		}
	}
	return s
}

func powersOfRole(name string, by signers, rules map[string][]scope) (all Powers) {
	for i, s := range rules[name] {
		for _, c := range s.classes {
			p := power{way: byApproval, role: name, rule: i, signers: by, class: c, on: []targets{{scope: s}}}
			if c == op.GuestDestroy {
				p.wait = wait{s.undo, s.backup}
				all = append(all, p.asRequests(rules)...)
			}
			all = append(append(all, p), p.asDelegations(rules[name])...)
		}
	}
	if by.Resolve {
		all = append(all, power{way: bySettling, role: name, signers: by})
	}
	if by.Unfreeze {
		all = append(all, power{way: byUnfreezing, role: name, signers: by})
	}
	return all
}

// asRequests returns what a rule for guest-destroy allows in requests. It follows forRequests and RoleFor.
func (p power) asRequests(rules map[string][]scope) (all Powers) {
	yields := p.undo == 0 || p.on[0].standingUndo
	for _, by := range []way{byRequest, byLaxestRole, byStrictestRole} {
		if p.way = by; by != byRequest {
			p.signers = signers{} // only a named role says who signs
		}
		var guards []guard
		for _, name := range slices.Sorted(maps.Keys(rules)) {
			own := name == p.role
			if (yields && (own || p.way != byRequest)) || (!own && p.way == byStrictestRole) {
				for _, s := range rules[name] {
					guards = append(guards, guard{targets{scope: s}, wait{s.undo, s.backup}})
				}
			}
		}
		all = append(all, p.under(guards)...)
	}
	return all
}

// orderUndo is the dimension for the undo of a standing order that people may sign.
const orderUndo = "order's undo"

// asDelegations returns the standing orders that a rule allows. It follows admits and LacksBackup.
func (p power) asDelegations(rules []scope) (all Powers) {
	s := p.on[0].scope
	p.way = byDelegation
	p.signers.lifetime, _ = text.ParseDuration(cmp.Or(p.signers.MaxStandingLifetime, p.signers.MaxLifetime))
	admitted := func(s scope) targets { return targets{scope: s, when: region.AtLeast(orderUndo, int64(s.undo))} }
	if s.standingUndo && slices.Contains([]op.Class{op.GuestDestroy, op.GuestStop, op.GuestShutdown}, p.class) {
		var guards []guard
		for _, other := range rules {
			if other.standingUndo && p.class == op.GuestDestroy {
				guards = append(guards, guard{admitted(other), wait{backup: other.backup}})
			}
		}
		p.on = []targets{admitted(s)}
		all = p.under(guards)
	}
	if s.standing {
		p.on, p.wait = []targets{{scope: s, when: region.Between(orderUndo, 0, 1)}}, wait{}
		all = append(all, p)
	}
	return all
}

// A guard is another rule that raises the wait of its own guests.
type guard struct {
	on   targets
	wait wait
}

// under returns one power for each wait that guards can lead to. Each excepts the guests whose guards demand more.
func (p power) under(guards []guard) (all Powers) {
	guards = slices.DeleteFunc(slices.Clone(guards), func(g guard) bool { return !g.on.mayOverlap(p.on[0].scope) })
	waits := []wait{p.wait}
	for i := 0; i < len(waits); i++ {
		guarded := p
		guarded.wait = waits[i]
		for _, g := range guards {
			raised := guarded.atLeast(g.wait)
			if raised != guarded.wait {
				guarded.except = append(slices.Clip(guarded.except), g.on)
			}
			if !slices.Contains(waits, raised) {
				waits = append(waits, raised)
			}
		}
		all = append(all, guarded)
	}
	return all
}

// scopeOfRule compiles as much of a rule as is valid.
func scopeOfRule(rule Rule) scope {
	c := compiler{policy: &Policy{}}
	return c.rule("", rule)
}

// SiteOf returns the site that an audience names, without writ's own guests and storages.
func SiteOf(audience string) Site {
	agent, ledger, _ := strings.Cut(audience, "/")
	return Site{Agent: agent, Ledger: ledger}
}

func (all Powers) where(is func(power) bool) (some Powers) {
	for _, p := range all {
		if is(p) {
			some = append(some, p)
		}
	}
	return some
}

// usable leaves out the powers that provably have no target.
func (all Powers) usable() Powers {
	return all.where(func(p power) bool { return !p.region().IsEmpty() })
}
