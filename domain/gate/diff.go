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
func Diff(before, after PolicyDocument) []string {
	var sentences []string
	for _, c := range Changes(before, after) {
		sentences = append(sentences, c.Text)
	}
	return sentences
}

// A Change is one sentence of Diff.
type Change struct {
	Text string
	// Weaker means that a demand has dropped, or that more is allowed. New people and keys don't count as that.
	Weaker bool
}

// Changes is Diff, and also says which changes make the policy weaker.
func Changes(before, after PolicyDocument) []Change {
	var d diff
	people := namesOf(before.People, after.People)
	for _, name := range people {
		for _, k := range after.People[name].Keys {
			if _, had := before.People[name].Key(k.Fingerprint()); !had {
				d.say("%s got a %s (%s).", name, k.noun(), k.short())
			}
		}
	}
	for _, name := range people {
		was, had := before.People[name]
		is, has := after.People[name]
		d.weakerIf(false).flag(had, has, name+" is new in the policy.", name+" is no longer in the policy.")
		for _, k := range was.Keys {
			d.key(name, k, is)
		}
	}
	for _, name := range namesOf(before.Roles, after.Roles) {
		was, had := before.Roles[name]
		switch is, has := after.Roles[name]; {
		case !has:
			d.say("The role %s was removed.", name)
		case !had:
			d.weakerIf(!before.hasEqualOf(is)).
				say("The role %s is new: %s can approve %s.", name, is.Approvers(), strings.Join(is.Powers(), "; "))
		default:
			d.role(name, was, is)
		}
	}
	for _, sentence := range fallbacks(before, after) {
		d.weakerIf(true).say("%s", sentence)
	}
	d.list(before.Unsigned(), after.Unsigned(), func(int) bool { return true },
		"Without approval, now allowed: %s.", "Without approval, no longer allowed: %s.")
	d.value("The tolerance for clocks", before.ClockSkew, after.ClockSkew)
	if len(d.changes) == 0 {
		d.say("Only the order of entries changed.")
	}
	return d.changes
}

// IsWeakerThan reports whether any change from an earlier policy makes it weaker.
func (d PolicyDocument) IsWeakerThan(before PolicyDocument) bool {
	return slices.ContainsFunc(Changes(before, d), func(c Change) bool { return c.Weaker })
}

type diff struct{ changes []Change }

// A marker adds sentences to a diff, and marks them as weaker or not.
type marker struct {
	to     *diff
	weaker bool
}

func (d *diff) weakerIf(weaker bool) marker { return marker{d, weaker} }

func (m marker) say(format string, args ...any) {
	m.to.changes = append(m.to.changes, Change{fmt.Sprintf(format, args...), m.weaker})
}

func (d *diff) say(format string, args ...any) { d.weakerIf(false).say(format, args...) }

func (m marker) flag(was, is bool, on, off string) {
	switch {
	case is && !was:
		m.say("%s", on)
	case was && !is:
		m.say("%s", off)
	}
}

func (d *diff) value(what, was, is string) { d.weakerIf(false).value(what, was, is) }

func (m marker) value(what, was, is string) {
	if was != is {
		m.say("%s changed from %s to %s.", what, cmp.Or(was, "none"), cmp.Or(is, "none"))
	}
}

// list describes each new and each missing item with a format. weakens judges a new item by its index.
func (d *diff) list(was, is []string, weakens func(int) bool, added, removed string) {
	for i, item := range is {
		if !slices.Contains(was, item) {
			d.weakerIf(weakens(i)).say(added, item)
		}
	}
	for _, item := range was {
		if !slices.Contains(is, item) {
			d.say(removed, item)
		}
	}
}

func (d *diff) key(name string, was Key, now Person) {
	key := fmt.Sprintf("%s's %s (%s)", name, was.noun(), was.short())
	is, has := now.Key(was.Fingerprint())
	if !has {
		d.say("%s was removed.", key)
		return
	}
	switch {
	case is.RevokedAt == was.RevokedAt:
	case is.RevokedAt == "":
		d.weakerIf(true).say("%s is no longer revoked.", key)
	default:
		d.weakerIf(endsLater(was.RevokedAt, is.RevokedAt)).say("%s is revoked from %s.", key, is.RevokedAt)
	}
	d.weakerIf(is.NotBefore < was.NotBefore).value("The first valid time of "+key, was.NotBefore, is.NotBefore)
	d.weakerIf(endsLater(was.NotAfter, is.NotAfter)).value("The expiry of "+key, was.NotAfter, is.NotAfter)
	d.value("The format of "+key, was.Format, is.Format)
	d.value("The list of web pages for "+key, strings.Join(was.Origins, ", "), strings.Join(is.Origins, ", "))
	if was.Key != is.Key || was.Comment != is.Comment {
		d.say("The comment on %s changed.", key)
	}
}

func (d *diff) role(name string, was, is Role) {
	role, inFormat := "The role "+name, strings.ReplaceAll(name, "%", "%%")
	d.list(was.Holders, is.Holders, func(int) bool { return false },
		"%s can now approve as "+inFormat+".", "%s can no longer approve as "+inFormat+".")
	if was.Quorum != is.Quorum {
		d.weakerIf(is.Quorum < was.Quorum).say("%s now needs %s instead of %d.", role, approvals(is.Quorum), was.Quorum)
	}
	d.weakerIf(is.RequesterCounts).flag(was.RequesterCounts, is.RequesterCounts,
		role+" now counts the requester's own approval.", role+" no longer counts the requester's own approval.")
	d.weakerIf(!is.FIDO.Touch).flag(was.FIDO.Touch, is.FIDO.Touch,
		role+" now needs a touch of the key.", role+" no longer needs a touch of the key.")
	d.weakerIf(!is.FIDO.PIN).flag(was.FIDO.PIN, is.FIDO.PIN, role+" now needs a PIN.", role+" no longer needs a PIN.")
	if was.OffWeb != is.OffWeb {
		d.weakerIf(is.OffWeb < was.OffWeb).
			say("%s now needs %s outside the web page instead of %d.", role, approvals(is.OffWeb), was.OffWeb)
	}
	// Powers begins with the rules, in their order.
	d.list(was.Powers(), is.Powers(), func(i int) bool { return i >= len(is.Allow) || !was.includes(is.Allow[i]) },
		"The role "+inFormat+" can now approve %s.", "The role "+inFormat+" can no longer approve %s.")
	d.weakerIf(lastsLonger(was.MaxLifetime, is.MaxLifetime)).
		value("The longest lifetime of a writ in the role "+name, was.MaxLifetime, is.MaxLifetime)
	d.weakerIf(lastsLonger(cmp.Or(was.MaxStandingLifetime, was.MaxLifetime), cmp.Or(is.MaxStandingLifetime, is.MaxLifetime))).
		value("The longest lifetime of a standing order in the role "+name, was.MaxStandingLifetime, is.MaxStandingLifetime)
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
	return strings.Join(names, ", ") + " on " + strings.Join(grants, " and ") + strings.Join(limits, "")
}
