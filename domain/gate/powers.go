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

// This file computes which people and programs can destroy or change which guests and disks. Commands show the result, and compare
// it before and after a change of the policy. The result is only a prediction: the gate decides each op without it. A property test
// in package standing checks that the two agree.

// A Situation is the input of PowersOf: the policy, the standing orders and the freeze at one moment.
type Situation struct {
	Policy *Policy
	Site   Site
	Orders []RecordedOrder // oldest first, including those that have ended
	Frozen bool
	Now    time.Time
}

// Powers lists what people and programs can do to guests and disks, now or later.
type Powers []power

// A route is how an op gets its authorization.
type route string

const (
	byApproval      route = "approval"         // people sign a writ
	byDelegation    route = "delegation"       // people sign a standing order
	byStandingOrder route = "standing-order"   // a client uses a standing order
	byCaller        route = "benign"           // a caller of the API runs a harmless op without signatures
	byGateway       route = "without-approval" // the gateway runs a user's call without approvals
	bySettling      route = "settle"           // people decide an unknown outcome
	byUnfreezing    route = "unfreeze"         // people end a freeze
	bySigningIn     route = "sign-in"          // a person signs in to the web page

	// The gate accepts a writ if any one rule allows it. A request is different: another rule for the same guest can keep that guest in
	// the recycle bin for longer. Removing that rule therefore lets people destroy the guest sooner. If a request names no role, RoleFor
	// chooses one depending on the requester. The last two routes stand for the laxest and the strictest choice.
	byRequest       route = "request" // in a named role
	byLaxestRole    route = "laxest-role"
	byStrictestRole route = "strictest-role"
)

// A power says that an actor, or the holders of a role, can run ops of one class on a set of guests or disks.
type power struct {
	route   route
	actor   string // a caller, client or person
	role    string
	rule    int // index in the role's allow
	signers signers
	class   op.Class
	on      []targets // a guest or disk must match all of these
	except  []targets // and none of these
	binTerms
	frozen bool // the power can't be used before the freeze ends

	order       *signedop.StandingOrder
	from, until time.Time // when the standing order is valid; from is zero if it has begun
	guest       int       // the VMID to which OnGuest has narrowed the power
}

// binTerms protect a guest that is to be destroyed. With the zero value, the guest is destroyed at once and needs no backup.
type binTerms struct {
	undo   time.Duration // how long the guest stays in the recycle bin
	backup BackupDemand  // the backup that must exist before the guest is destroyed
}

// atLeast returns the longer time in the recycle bin and the stricter backup of the two.
func (t binTerms) atLeast(o binTerms) binTerms {
	return binTerms{max(t.undo, o.undo), t.backup.AtLeast(o.backup)}
}

// signers are the people who can sign in a role, with their keys and the time for which a signature is valid.
type signers struct {
	Role

	keys           map[string]heldKey // the keys that are neither expired nor revoked, by fingerprint
	lifetime, skew time.Duration
}

// A heldKey is a key with the name of its owner. NotBefore is empty if the key is already valid.
type heldKey struct {
	Key

	person string
}

// PowersOf returns what the policy and the standing orders allow in a situation. It does no I/O.
func PowersOf(s Situation) Powers {
	all := append(s.powersOfOrders().usable(), s.Policy.Document().powers(s.Now)...)
	for i := range all {
		p := &all[i]
		p.frozen = s.Frozen && (p.route == byStandingOrder || p.route == byDelegation || p.undo > 0)
	}
	return all
}

// powers returns what the policy allows without any standing order. It skips invalid parts of the policy.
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

	addUnsigned := func(by route, actor string, rule Rule) {
		for _, c := range rule.Classes {
			all = append(all, power{route: by, actor: actor, class: c, on: []targets{{scope: scopeOfRule(rule)}}})
		}
	}
	for _, r := range d.WithoutApproval {
		addUnsigned(byGateway, "", Rule{Classes: r.Classes, On: r.On, Only: r.Only})
	}
	for _, r := range d.Benign {
		for _, caller := range r.Callers {
			addUnsigned(byCaller, caller, Rule{Classes: r.Classes, On: r.On, Only: r.Only})
		}
	}

	for _, name := range slices.Sorted(maps.Keys(d.People)) {
		if !d.People[name].hasLeft(now) {
			all = append(all, power{route: bySigningIn, actor: name, signers: d.signersOf(Role{Holders: []string{name}}, now)})
		}
	}
	return all
}

// signersOf returns the holders of a role and their keys. It omits people who have left, and keys that have ended.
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

// powersOfRole returns what the holders of a role can sign. rules has the rules of every role, by the role's name.
func powersOfRole(name string, holders signers, rules map[string][]scope) (all Powers) {
	for i, s := range rules[name] {
		for _, c := range s.classes {
			p := power{route: byApproval, role: name, rule: i, signers: holders, class: c, on: []targets{{scope: s}}}
			if c == op.GuestDestroy {
				p.binTerms = binTerms{s.undo, s.backup}
				all = append(all, p.asRequests(rules)...)
			}
			all = append(append(all, p), p.asDelegations(rules[name])...)
		}
	}
	if holders.Resolve {
		all = append(all, power{route: bySettling, role: name, signers: holders})
	}
	if holders.Unfreeze {
		all = append(all, power{route: byUnfreezing, role: name, signers: holders})
	}
	return all
}

// asRequests returns which guests people can destroy through requests under one rule, and how long those guests stay in the
// recycle bin. It must agree with forRequests and RoleFor.
func (p power) asRequests(rules map[string][]scope) (all Powers) {
	// A rule without undo, or one that was written for standing orders, must not shorten the time that other rules give a guest.
	defersToOthers := p.undo == 0 || p.on[0].standingUndo
	for _, by := range []route{byRequest, byLaxestRole, byStrictestRole} {
		p.route = by
		if by != byRequest {
			p.signers = signers{} // only a named role says who signs
		}
		var stricter []stricterRule
		for _, name := range slices.Sorted(maps.Keys(rules)) {
			sameRole := name == p.role
			applies := defersToOthers && (sameRole || by != byRequest)
			if applies || (!sameRole && by == byStrictestRole) {
				for _, s := range rules[name] {
					stricter = append(stricter, stricterRule{targets{scope: s}, binTerms{s.undo, s.backup}})
				}
			}
		}
		all = append(all, p.splitByTerms(stricter)...)
	}
	return all
}

// orderUndo names a dimension of a region: the time for which a future standing order keeps guests in the recycle bin.
const orderUndo = "order's undo"

// asDelegations returns what people can let a program do by signing a standing order under one rule. An order with undo moves
// guests to the recycle bin, and an order without undo destroys them at once. It must agree with admits and LacksBackup.
func (p power) asDelegations(rules []scope) (all Powers) {
	s := p.on[0].scope
	p.route = byDelegation
	p.signers.lifetime, _ = text.ParseDuration(cmp.Or(p.signers.MaxStandingLifetime, p.signers.MaxLifetime))
	admitted := func(s scope) targets { return targets{scope: s, when: region.AtLeast(orderUndo, int64(s.undo))} }
	if s.standingUndo && slices.Contains([]op.Class{op.GuestDestroy, op.GuestStop, op.GuestShutdown}, p.class) {
		var stricter []stricterRule
		for _, other := range rules {
			if other.standingUndo && p.class == op.GuestDestroy {
				stricter = append(stricter, stricterRule{admitted(other), binTerms{backup: other.backup}})
			}
		}
		p.on = []targets{admitted(s)}
		all = p.splitByTerms(stricter)
	}
	if s.standing {
		p.on, p.binTerms = []targets{{scope: s, when: region.Between(orderUndo, 0, 1)}}, binTerms{}
		all = append(all, p)
	}
	return all
}

// A stricterRule is another rule that may give some of the same guests more time in the recycle bin, or demand a backup of them.
type stricterRule struct {
	on    targets
	terms binTerms
}

// splitByTerms returns one power for each combination of time and backup that the stricter rules can impose. Each power excludes
// the guests that are protected better. For example, if p gives all guests one day and another rule gives a pool seven days, then
// guests outside the pool can be destroyed after one day, and all guests after seven.
func (p power) splitByTerms(stricter []stricterRule) (all Powers) {
	stricter = slices.DeleteFunc(slices.Clone(stricter), func(r stricterRule) bool { return !r.on.mayOverlap(p.on[0].scope) })
	variants := []binTerms{p.binTerms}
	for i := 0; i < len(variants); i++ {
		variant := p
		variant.binTerms = variants[i]
		for _, r := range stricter {
			raised := variant.atLeast(r.terms)
			if raised != variant.binTerms {
				variant.except = append(slices.Clip(variant.except), r.on)
			}
			if !slices.Contains(variants, raised) {
				variants = append(variants, raised)
			}
		}
		all = append(all, variant)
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

func (all Powers) where(matches func(power) bool) (some Powers) {
	for _, p := range all {
		if matches(p) {
			some = append(some, p)
		}
	}
	return some
}

// usable omits the powers that no guest or disk can ever match.
func (all Powers) usable() Powers {
	return all.where(func(p power) bool { return !p.region().IsEmpty() })
}
