package gate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Diff describes in sentences how a policy differs from the one before. It returns at least one. New keys come first,
// because long notices get shortened. Neither policy has to be valid.
func Diff(before, after PolicyDocument) (sentences []string) {
	for _, e := range editsForPeople(before, after) {
		sentences = append(sentences, e.text)
	}
	return append(sentences, fallbacks(before, after)...)
}

// A Change is one sentence of Diff.
type Change struct {
	Text string
	// Weaker means that a demand has dropped, or that more is allowed. New people and keys don't count as that.
	Weaker bool
}

// Changes is Diff, and also says which changes make the policy weaker.
func Changes(before, after PolicyDocument) (all []Change) {
	weaker := after.IsWeakerThan(before)
	for _, e := range editsForPeople(before, after) {
		all = append(all, Change{e.text, weaker && e.appliedTo(before).IsWeakerThan(before)})
	}
	for _, sentence := range fallbacks(before, after) {
		all = append(all, Change{sentence, weaker})
	}
	if weaker && !slices.ContainsFunc(all, func(c Change) bool { return c.Weaker }) { // they only gain together
		for i := range all {
			all[i].Weaker = true
		}
	}
	return all
}

// editsForPeople is editsOf without the loss of a rule that was only widened. The rules for loading a policy count every edit.
func editsForPeople(before, after PolicyDocument) []edit {
	var noLosses []string
	for name := range before.Roles {
		for _, rule := range widenedRules(before, name, after.Roles[name].Allow) {
			noLosses = append(noLosses, "The role "+name+noLongerApproves+rule+".")
		}
	}
	return slices.DeleteFunc(editsOf(before, after), func(e edit) bool { return slices.Contains(noLosses, e.text) })
}

const noLongerApproves = " can no longer approve "

// widenedRules describes those rules of a role whose powers it provably still has with other rules.
func widenedRules(before PolicyDocument, name string, rules []Rule) (all []string) {
	role := before.Roles[name]
	sentences := role.Powers()
	if isSubset(Role{Allow: rules}.Powers(), sentences) {
		return nil // without a new rule, no other sentence would say that the role has changed
	}

	after := before.withOwnMaps()
	role.Allow = rules
	after.Roles[name] = role

	ofRole := func(p power) bool { return p.role == name && p.class != "" }
	had, has := before.powers(always).where(ofRole), after.powers(always).where(ofRole)
	for i := range before.Roles[name].Allow {
		ofRule := had.where(func(p power) bool { return p.rule == i }).usable() // an invalid rule may have none
		if len(ofRule) > 0 && every(ofRule, has.include) {
			all = append(all, sentences[i])
		}
	}
	return all
}

// fallbacks describes each role's first unchanged rule that gains, because a stricter rule no longer covers its guests.
func fallbacks(before, after PolicyDocument) (all []string) {
	onlyRules := before.withOwnMaps()
	for _, name := range namesOf(before.Roles, after.Roles) {
		role := before.Roles[name]
		role.Allow = after.Roles[name].Allow
		onlyRules.Roles[name] = role
	}
	had, named := before.powers(always), ""
	for _, p := range onlyRules.powers(always) {
		if p.class != op.GuestDestroy || p.role == "" || p.role == named {
			continue
		}
		rule := Role{Allow: after.Roles[p.role].Allow[p.rule : p.rule+1]}.Powers()[0]
		if slices.Contains(before.Roles[p.role].Powers(), rule) && !had.include(p) {
			all, named = append(all, fmt.Sprintf("Removals may now fall under a weaker rule of the role %s: %s.", p.role, rule)), p.role
		}
	}
	return all
}

// An edit is one difference between two policies.
type edit struct {
	text  string
	apply applier
}

// An applier makes one edit alone, so that its powers can be compared. Edits that add a person or key, or remove something, have none.
type applier func(*PolicyDocument)

func (e edit) appliedTo(doc PolicyDocument) PolicyDocument {
	doc = doc.withOwnMaps()
	if e.apply != nil {
		e.apply(&doc)
	}
	return doc
}

func editsOf(before, after PolicyDocument) []edit {
	var d diff
	people := namesOf(before.People, after.People)
	for _, name := range people {
		for _, k := range after.People[name].Keys {
			if _, had := before.People[name].Key(k.Fingerprint()); !had {
				d.say(nil, "%s got a %s (%s).", name, k.noun(), k.short())
			}
		}
	}

	for _, name := range people {
		was, had := before.People[name]
		is, has := after.People[name]
		d.flag(nil, had, has, name+" is new in the policy.", name+" is no longer in the policy.")
		for _, k := range was.Keys {
			d.key(name, k, is)
		}
	}

	for _, name := range namesOf(before.Roles, after.Roles) {
		was, had := before.Roles[name]
		switch is, has := after.Roles[name]; {
		case !has:
			d.say(nil, "The role %s was removed.", name)
		case !had:
			d.say(func(doc *PolicyDocument) { doc.Roles[name] = is },
				"The role %s is new: %s can approve %s.", name, is.Approvers(), strings.Join(is.Powers(), "; "))
		default:
			d.role(name, was, is)
		}
	}

	unsigned := func(i int) applier {
		if n := i - len(after.Benign); n >= 0 {
			return func(doc *PolicyDocument) { doc.WithoutApproval = after.WithoutApproval[n : n+1] }
		}
		return func(doc *PolicyDocument) { doc.Benign = after.Benign[i : i+1] }
	}
	d.list(unsigned, before.Unsigned(), after.Unsigned(), "Without approval, now allowed: %s.", "Without approval, no longer allowed: %s.")
	d.value(func(doc *PolicyDocument) { doc.ClockSkew = after.ClockSkew }, "The tolerance for clocks", before.ClockSkew, after.ClockSkew)

	if len(d) == 0 {
		d.say(nil, "Only the order of entries changed.")
	}
	return d
}

type diff []edit

func (d *diff) say(apply applier, format string, args ...any) {
	*d = append(*d, edit{fmt.Sprintf(format, args...), apply})
}

func (d *diff) flag(apply applier, was, is bool, on, off string) {
	switch {
	case is && !was:
		d.say(apply, "%s", on)
	case was && !is:
		d.say(apply, "%s", off)
	}
}

func (d *diff) value(apply applier, what, was, is string) {
	if was != is {
		d.say(apply, "%s changed from %s to %s.", what, cmp.Or(was, "none"), cmp.Or(is, "none"))
	}
}

// list describes each new and each missing item with a format. add takes the index of a new item.
func (d *diff) list(add func(int) applier, was, is []string, added, removed string) {
	for i, item := range is {
		if !slices.Contains(was, item) {
			d.say(add(i), added, item)
		}
	}
	for _, item := range was {
		if !slices.Contains(is, item) {
			d.say(nil, removed, item)
		}
	}
}

func (d *diff) key(name string, was Key, now Person) {
	key := fmt.Sprintf("%s's %s (%s)", name, was.noun(), was.short())
	is, has := now.Key(was.Fingerprint())
	if !has {
		d.say(nil, "%s was removed.", key)
		return
	}
	apply := func(doc *PolicyDocument) { doc.People[name] = Person{Keys: []Key{is}} }
	switch {
	case is.RevokedAt == was.RevokedAt:
	case is.RevokedAt == "":
		d.say(apply, "%s is no longer revoked.", key)
	default:
		d.say(apply, "%s is revoked from %s.", key, is.RevokedAt)
	}

	switch {
	case !is.IsAlwaysRevoked():
		d.value(apply, "The first valid time of "+key, was.NotBefore, is.NotBefore)
	case is.RevokedAt == was.RevokedAt && is.NotBefore != was.NotBefore:
		d.say(apply, "%s stays revoked, even if the clock goes back.", key)
	}

	d.value(apply, "The expiry of "+key, was.NotAfter, is.NotAfter)
	d.value(apply, "The format of "+key, was.Format, is.Format)
	d.value(apply, "The list of web pages for "+key, strings.Join(was.Origins, ", "), strings.Join(is.Origins, ", "))
	if was.Key != is.Key || was.Comment != is.Comment {
		d.say(nil, "The comment on %s changed.", key)
	}
}

func (d *diff) role(name string, was, is Role) {
	role, inFormat := "The role "+name, strings.ReplaceAll(name, "%", "%%")
	set := func(change func(*Role)) applier {
		changed := was
		change(&changed)
		return func(doc *PolicyDocument) { doc.Roles[name] = changed }
	}

	d.list(func(i int) applier {
		return set(func(r *Role) { r.Holders = append(slices.Clip(r.Holders), is.Holders[i]) })
	},
		was.Holders, is.Holders, "%s can now approve as "+inFormat+".", "%s can no longer approve as "+inFormat+".")
	if was.Quorum != is.Quorum {
		d.say(set(func(r *Role) { r.Quorum = is.Quorum }), "%s now needs %s instead of %d.", role, approvals(is.Quorum), was.Quorum)
	}

	d.flag(set(func(r *Role) { r.RequesterCounts = is.RequesterCounts }), was.RequesterCounts, is.RequesterCounts,
		role+" now counts the requester's own approval.", role+" no longer counts the requester's own approval.")
	d.flag(set(func(r *Role) { r.FIDO.Touch = is.FIDO.Touch }), was.FIDO.Touch, is.FIDO.Touch,
		role+" now needs a touch of the key.", role+" no longer needs a touch of the key.")
	d.flag(set(func(r *Role) { r.FIDO.PIN = is.FIDO.PIN }), was.FIDO.PIN, is.FIDO.PIN,
		role+" now needs a PIN.", role+" no longer needs a PIN.")
	if was.OffWeb != is.OffWeb {
		d.say(set(func(r *Role) { r.OffWeb = is.OffWeb }),
			"%s now needs %s outside the web page instead of %d.", role, approvals(is.OffWeb), was.OffWeb)
	}

	allow := func(i int) applier {
		if i < len(is.Allow) { // Powers begins with the rules, in their order
			return set(func(r *Role) { r.Allow = append(slices.Clip(r.Allow), is.Allow[i]) })
		}
		return set(func(r *Role) { r.Resolve, r.Unfreeze = is.Resolve, is.Unfreeze })
	}
	d.list(allow, was.Powers(), is.Powers(), "The role "+inFormat+" can now approve %s.", "The role "+inFormat+noLongerApproves+"%s.")

	d.value(set(func(r *Role) { r.MaxLifetime = is.MaxLifetime }),
		"The longest lifetime of a writ in the role "+name, was.MaxLifetime, is.MaxLifetime)
	d.value(set(func(r *Role) { r.MaxStandingLifetime = is.MaxStandingLifetime }),
		"The longest lifetime of a standing order in the role "+name, was.MaxStandingLifetime, is.MaxStandingLifetime)
}

func approvals(n int) string {
	if n == 1 {
		return "1 approval"
	}
	return fmt.Sprintf("%d approvals", n)
}

func namesOf[V any](a, b map[string]V) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))))
}

// Key returns the person's key with a fingerprint.
func (p Person) Key(fingerprint string) (Key, bool) {
	for _, k := range p.Keys {
		if k.Fingerprint() == fingerprint {
			return k, true
		}
	}
	return Key{}, false
}

// Fingerprint identifies the key as signatures on record do. For an invalid key, it is the key's text.
func (k Key) Fingerprint() string {
	format, _ := signedop.ParseFormat(k.Format) // ParseKey rejects an invalid one
	if parsed, err := signedop.ParseKey(k.Key, format); err == nil {
		return parsed.Fingerprint
	}
	return k.Key
}

func (k Key) short() string { return ShortFingerprint(k.Fingerprint()) }

// ShortFingerprint returns enough of a fingerprint for people to compare it.
func ShortFingerprint(fingerprint string) string { return fmt.Sprintf("%.19s…", fingerprint) }

func (k Key) noun() string {
	if k.Format == signedop.WebAuthn.String() {
		return "passkey"
	}
	return "key"
}

// Approvers describes whose approvals the role needs, such as "2 of alice, bob, carol (not the requester)".
func (r Role) Approvers() string {
	requester := "not the requester"
	if r.RequesterCounts {
		requester = "the requester counts"
	}
	return fmt.Sprintf("%d of %s (%s)", r.Quorum, strings.Join(r.Holders, ", "), requester)
}

// Powers describes what the role can approve.
func (r Role) Powers() []string {
	var all []string
	for _, rule := range r.Allow {
		text := scopeText(rule.Classes, rule.On, rule.Only)
		if rule.Undo != "" {
			text += ", destroying only after " + rule.Undo + " in the recycle bin"
		}
		if rule.Backup != BackupNone {
			text += ", with a backup (" + string(rule.Backup) + ")"
		}
		if rule.ProtectBackup {
			text += " that is protected first"
		}
		if rule.Standing {
			text += ", also as a standing order"
		}
		if rule.StandingUndo {
			text += ", also as a standing order with undo"
		}
		all = append(all, text)
	}

	if r.Resolve {
		all = append(all, "settling unknown outcomes")
	}
	if r.Unfreeze {
		all = append(all, "ending a freeze of standing orders")
	}
	return all
}

// Unsigned describes what callers can do without approval.
func (d PolicyDocument) Unsigned() []string {
	var all []string
	for _, rule := range d.Benign {
		all = append(all, scopeText(rule.Classes, rule.On, rule.Only)+", by "+strings.Join(rule.Callers, ", "))
	}
	for _, rule := range d.WithoutApproval {
		all = append(all, scopeText(rule.Classes, rule.On, rule.Only)+", through the gateway")
	}
	return all
}

func scopeText(classes []op.Class, on On, only Only) string {
	var names, grants, limits []string
	for _, c := range classes {
		names = append(names, string(c))
	}
	add := func(to *[]string, what string, items []string, separator string) {
		if len(items) > 0 {
			*to = append(*to, what+strings.Join(items, separator))
		}
	}
	add(&grants, "guests ", on.VMIDs, ", ")
	add(&grants, "pools ", on.Pools, ", ")
	add(&grants, "storages ", on.Storages, ", ")
	var topics []string
	for _, t := range on.Topics {
		topics = append(topics, string(t))
	}
	add(&grants, "topics ", topics, ", ")
	add(&limits, ", only if named ", only.Names, " or ")
	add(&limits, ", only if tagged ", only.Tags, " and ")
	add(&limits, ", only on node ", only.Nodes, " or ")

	words := strings.Join(names, ", ") + " on " + strings.Join(grants, " or ") + strings.Join(limits, "")
	if note := StorageNote(classes, on.Storages); note != "" {
		words += " (" + note + ")"
	}
	return words
}
