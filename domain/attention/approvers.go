package attention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// Pages says where people approve with passkeys.
type Pages struct {
	Own    string   // the address of the service's page; empty: it has none
	Others []string // other pages that may call the service
	// OfKey returns the pages on which a valid passkey signs, and nothing for any other key.
	OfKey func(gate.Key) []string
}

// OfApprovers lists the people whose passkeys don't work on the page, and the roles that can't be met without those keys.
// It also lists a policy that lets no one approve. anyRemoved means that an earlier policy had a person who is gone.
func OfApprovers(policy *gate.Policy, pages Pages, anyRemoved bool, now time.Time) (all []Entry) {
	doc := policy.Document()
	if !slices.ContainsFunc(slices.Collect(maps.Values(doc.Roles)), func(r gate.Role) bool { return len(r.Allow) > 0 }) {
		all = append(all, Entry{
			Kind: Approvers, Subject: "no role", Notify: IfLasting, // a new installation begins like this
			Text:   "No one can approve: the policy has no role that allows anything",
			Remedy: "Add people and a role to the policy file, and " + reloadRemedy,
		})
	}

	usable := make(map[string]gate.Person, len(doc.People))
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		keys := slices.Clone(doc.People[name].Keys)
		madeFor, works := "", false
		for i, k := range keys {
			switch origins := pages.OfKey(k); {
			case pages.Own == "" || len(origins) == 0:
			case slices.ContainsFunc(origins, func(o string) bool { return o == pages.Own || slices.Contains(pages.Others, o) }):
				works = true
			default:
				madeFor = origins[0]
				keys[i].RevokedAt = now.UTC().Format(time.RFC3339) // in this copy only, so that it doesn't count below
			}
		}

		usable[name] = gate.Person{Keys: keys}
		if madeFor != "" && !works {
			all = append(all, Entry{
				Kind: Approvers, Subject: "passkey of " + name, Edition: pages.Own,
				Text:   fmt.Sprintf("The passkey of %s only works at %s, but the page is now at %s", name, madeFor, pages.Own),
				Remedy: "Change serve.url back, or make a new passkey: sudo writ invite " + name,
			})
		}
	}

	doc.People = usable
	if onThisPage, err := gate.Compile(doc, policy.Serial()); err == nil {
		policy = onThisPage
	}

	for _, unmet := range policy.UnmetRoles(now) {
		e := Entry{
			Kind: Approvers, Subject: "role " + unmet.Role, Edition: fmt.Sprint(policy.Serial(), " ", unmet.Text),
			Text: "Too few people can approve: " + unmet.Text, Remedy: "Give its holders new keys: sudo writ invite NAME",
		}

		// A role whose holders can't approve their own requests is fine if only programs make requests. It is a dead end if
		// the last colleague has left.
		if len(unmet.Requesters) > 0 {
			lostColleague := anyRemoved || anyHasLeft(doc)
			if !unmet.Everyone || !lostColleague {
				continue
			}
			e.Remedy = inviteRemedy(unmet.Requesters[0])
		}
		all = append(all, e)
	}
	return all
}

// OfEndingKeys lists the approvers whose last key ends within 30 days. That leaves time for the removals that they approve meanwhile.
// Once the key has ended, [OfApprovers] says if a role lacks people.
func OfEndingKeys(doc gate.PolicyDocument, now time.Time) (all []Entry) {
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		holds := func(r gate.Role) bool { return slices.Contains(r.Holders, name) }
		isApprover := slices.ContainsFunc(slices.Collect(maps.Values(doc.Roles)), holds)

		if end := lastEnd(doc.People[name].Keys, now); isApprover && !end.IsZero() && end.Sub(now) <= orderNotice {
			all = append(all, expiry(KeyEnds, "The key of "+name, end, now,
				"Its approvals don't count for a destroy that is due after that. Add a new key: sudo writ people add-key "+name+" FILE"))
		}
	}
	return all
}

// lastEnd returns when the last of a person's keys ends. It is zero if one has no end, or all have ended.
func lastEnd(keys []gate.Key, now time.Time) (last time.Time) {
	for _, k := range keys {
		switch end := k.EndsAt(); {
		case k.HasEnded(now):
		case end.IsZero():
			return time.Time{}
		case end.After(last):
			last = end
		}
	}
	return last
}

// inviteRemedy is the remedy for a person whose requests too few others can approve.
func inviteRemedy(requester string) string {
	return "Invite a colleague with sudo writ invite NAME, or work alone: sudo writ invite " + requester + " --second-person no"
}

// anyHasLeft reports whether all keys of a person are retired.
func anyHasLeft(doc gate.PolicyDocument) bool {
	for _, person := range doc.People {
		if !slices.ContainsFunc(person.Keys, func(k gate.Key) bool { return k.RevokedAt == "" }) {
			return true
		}
	}
	return false
}
