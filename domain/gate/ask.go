package gate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// RoleTerms are a role's limits for op documents.
type RoleTerms struct {
	Role        string
	MaxLifetime time.Duration
	// Undo is how long the guest must first stay in the recycle bin; 0: it needn't.
	Undo time.Duration
	// Backup is what other roles demand for the guest, if a rule for standing orders would waive that.
	Backup BackupDemand
}

// RoleFor chooses the role for an op document, by the present facts of the target. If no role fits, the Decision says why;
// otherwise it is the zero one. It considers only the named role, if any. With atOnce, it considers only roles that needn't put
// the guest into the recycle bin.
//
// It prefers, in this order: a role that puts the guest into the recycle bin, a role that doesn't shorten its days or drop its
// backup with a rule for standing orders, a role whose quorum can be met without the requester, the smallest quorum, and the first name.
//
// The result allows nothing. It keeps people from signing a document that the gate would refuse.
func RoleFor(p *Policy, site Site, in op.Intent, facts op.Facts, named, requestedBy string, atOnce bool) (RoleTerms, Decision) {
	if p == nil {
		p = &Policy{}
	}
	if named != "" && p.roles[named] == nil {
		return RoleTerms{}, p.refuse(RoleNotPermitted, fmt.Sprintf("role: the policy has no role %s: name one of %s, or none",
			quote(named), quoteAll(slices.Sorted(maps.Keys(p.roles)))))
	}

	var may []*role
	var missed []string
	var longest time.Duration
	var strictest BackupDemand
	undo, backup := make(map[*role]time.Duration), make(map[*role]BackupDemand)
	for _, name := range slices.Sorted(maps.Keys(p.roles)) {
		r := p.roles[name]
		anotherIsNamed := named != "" && named != name
		if anotherIsNamed || !r.allows(in.Class) {
			continue
		}
		if granted, why := r.grantsSigned(in, facts); granted == "" {
			missed = append(missed, why)
			continue
		}

		if in.Class == op.GuestDestroy {
			usual := r.forRequests(in.Target, facts)
			least, _ := usual.undo(in.Class, in.Target, facts, !atOnce)
			if atOnce && least > 0 {
				missed = append(missed, fmt.Sprintf("role %s destroys this guest only after %s in the recycle bin (undo)",
					r.name, text.DurationInWords(least)))
				continue
			}
			undo[r], longest = least, max(longest, least)
			backup[r], _ = usual.lacksBackup(time.Time{}.Add(least), signedop.Document{Class: in.Class, Target: in.Target}, facts, &op.SetAside{})
			strictest = strictest.AtLeast(backup[r])
		}
		may = append(may, r)
	}

	switch {
	case len(may) > 0:
	case len(missed) > 0:
		return RoleTerms{}, p.refuse(OutOfScope, strings.Join(missed, "; "))
	case named != "":
		return RoleTerms{}, p.refuse(RoleNotPermitted,
			fmt.Sprintf("role: %s does not allow %s: name one that does, or none", named, in.Class))
	default:
		return RoleTerms{}, p.refuse(RoleNotPermitted, fmt.Sprintf("role: no role of the policy allows %s", in.Class))
	}

	if why := site.signedTouchesSelf(in, facts); why.Exists() {
		return RoleTerms{}, p.refuse(Self, why.String())
	}

	lacksSigners := func(r *role) int {
		if r.others(r.holders, requestedBy) < r.quorum || r.others(r.signOffWeb, requestedBy) < r.offWeb {
			return 1
		}
		return 0
	}

	noBin := func(r *role) int {
		if undo[r] == 0 {
			return 1
		}
		return 0
	}

	weakens := func(r *role) int {
		switch {
		case undo[r] == 0 || !r.isForStandingOrders(in.Target, facts):
		case undo[r] < longest:
			return 2
		case backup[r] != strictest:
			return 1
		}
		return 0
	}

	r := slices.MinFunc(may, func(a, b *role) int {
		return cmp.Or(cmp.Compare(noBin(a), noBin(b)), cmp.Compare(weakens(a), weakens(b)),
			cmp.Compare(lacksSigners(a), lacksSigners(b)), cmp.Compare(a.quorum, b.quorum), cmp.Compare(a.name, b.name))
	})
	terms := RoleTerms{Role: r.name, MaxLifetime: r.maxLifetime, Undo: undo[r]}
	if weakens(r) > 0 { // no role has both the most days and the strictest backup
		terms.Backup = strictest
	}
	return terms, Decision{}
}
