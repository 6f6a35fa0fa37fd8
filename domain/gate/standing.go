package gate

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// An op under a standing order has no signatures of its own. The gate checks those of the order,
// and the order's record. These checks replace 2 to 9:
//
//   - its document has no signatures, and the order is on record  unsigned, malformed
//   - the order was not revoked, and none are frozen              standing-void, standing-frozen
//   - enough people have signed the order, in a role whose rule
//     says standing, for this agent and time                      as for a writ
//   - the op was counted, and no limit is exceeded by it          not-covered, limit-reached
//   - the order covers client, class and guest                    not-covered
//   - the intent says exactly what the document says              intent-mismatch
//   - one such rule, and the order itself, grant the target       out-of-scope
//   - if the order has undo: the guest was in the recycle bin     not-yet-valid
//     for that long

const (
	// LaunchWithin is the time in which an op under a standing order must begin after it was
	// counted. The periods of limits are longer by this time, so that they also hold for the
	// requests to the host.
	LaunchWithin = 2 * time.Minute

	// VMIDCooldown is the time after a client's last other use of a VMID in which no standing order
	// lets it stop or destroy the guest there. A late request of a program that reuses VMIDs could
	// mean either.
	VMIDCooldown = time.Hour
)

// A StandingRecord is the recorded state of a standing order. The gate does not change it.
type StandingRecord struct {
	// Order is the recorded order; nil if there is none.
	Order *signedop.Unproven[signedop.StandingOrder]
	// Uses are the counted ops, in their order.
	Uses []StandingUse
	// Voided says who revoked the order, when and why; empty if it stands. Frozen says the same
	// about a freeze of all standing orders.
	Voided, Frozen string
	// SignedBy are the people whose signatures counted when the order was added. The gate doesn't rely on them.
	SignedBy []string
}

// A StandingUse is one op that counts against a standing order's limits.
type StandingUse struct {
	Nonce    op.Nonce
	Document op.Digest
	At       time.Time
	// Destroys is the guest that the op destroys, if any.
	Destroys *signedop.GuestIdentity
	// Made is the guest that the client made under the VMID, according to the client's record; nil
	// if there is none.
	Made *signedop.GuestIdentity
	// DestroyedHere is when the client's last other use of the same VMID ended, at the latest,
	// according to the client's record; zero if it had none.
	DestroyedHere time.Time
	// OwnSnapshot means that the record shows that the client made the very snapshot that the op's document expects.
	OwnSnapshot bool
}

// With returns a copy of the record with one more use.
func (r StandingRecord) With(u StandingUse) StandingRecord {
	r.Uses = append(slices.Clip(r.Uses), u)
	return r
}

// Destroyed returns the guest that an op destroys, for its StandingUse; nil if there is none. It
// returns an error if the document does not identify the guest beyond its VMID.
func Destroyed(doc signedop.Document) (*signedop.GuestIdentity, error) {
	switch doc.Intent().About().Takes { //nolint:exhaustive // all others leave the guest
	case class.TakesGuest, class.TakesGuestByRestore:
		id, err := doc.IdentityExpected()
		return &id, err
	}
	return nil, nil //nolint:nilnil // it destroys no guest
}

// Again returns the submission with the newest record of its standing order, for the next call of
// Permit. Without a standing order it returns a.
func (a *Authenticated) Again(r StandingRecord) *Authenticated {
	if a.standing == nil {
		return a
	}
	again := *a
	again.standing = &r
	return &again
}

// authenticateStanding runs the checks of an op under a standing order that need no facts.
func (p *Policy) authenticateStanding(
	now time.Time, site Site, intent op.Intent, u *signedop.Unverified, r *StandingRecord,
) (signedop.Document, Decision) {
	if p == nil {
		p = &Policy{}
	}
	refuse := func(reason Reason, format string, args ...any) (signedop.Document, Decision) {
		return signedop.Document{}, p.refuse(reason, fmt.Sprintf(format, args...))
	}

	doc := u.UnverifiedDocument()
	switch {
	case r == nil:
		return refuse(Unsigned, "standing_order: only the program itself can order this: sign a writ instead")
	case doc.StandingOrder == "":
		return refuse(Unsigned, "standing_order: the writ names none")
	case r.Order == nil || r.Order.Nonce() != doc.StandingOrder:
		return refuse(Unsigned, "standing_order: %s is not on record here: add it with writ standing add", doc.StandingOrder.Short())
	case len(u.Signatures()) > 0:
		return refuse(Malformed, "signatures: an op under a standing order must have none")
	case r.Voided != "":
		return refuse(StandingVoid, "standing_order: it was revoked %s: sign a new one", r.Voided)
	case r.Frozen != "":
		return refuse(StandingFrozen,
			"all standing orders are frozen %s: sign urgent ops, or end the freeze (writ freeze --help)", r.Frozen)
	}

	order := r.Order.Unverified()
	_, outcomes := r.Order.Verify(p.trusted)
	sigs := p.judge(now, outcomes)
	if reason, why := unusable("standing order", sigs); reason != "" {
		return refuse(reason, "%s", why)
	}

	// Keys and roles are checked as they are now. The order's dates only limit new removals, so a guest can wait in the
	// recycle bin after the order expires.
	valid := now
	if at := indexOfUse(r.Uses, doc.Nonce); at >= 0 && doc.SetAside != "" {
		valid = r.Uses[at].At
	}
	signers, reason, why := p.agree(valid, site, termsOfStandingOrder(order, doc.Class), sigs)
	if reason != "" {
		return refuse(reason, "%s", why)
	}

	if reason, why := p.checkUse(now, site, order, doc, u.Digest(), r.Uses); reason != "" {
		return refuse(reason, "%s", why)
	}
	if why := mismatch(intent, doc.Intent()); why.Exists() {
		return refuse(IntentMismatch, "%s", why)
	}
	return doc, Decision{Reason: Standing, Signers: signers, Role: order.Role, PolicySerial: p.Serial()}
}

// indexOfUse returns the index of the use that counted an op; -1 if none did.
func indexOfUse(uses []StandingUse, n op.Nonce) int {
	at := len(uses) - 1 // it is nearly always among the newest
	for at >= 0 && uses[at].Nonce != n {
		at--
	}
	return at
}

// checkUse returns a reason if the standing order or its limits do not cover an op.
func (p *Policy) checkUse(
	now time.Time, site Site, order signedop.StandingOrder, doc signedop.Document, digest op.Digest, uses []StandingUse,
) (Reason, string) {
	at := indexOfUse(uses, doc.Nonce)
	switch {
	case at < 0:
		return NotCovered, "the op was not counted against its standing order"
	case uses[at].Document != digest:
		return NotCovered, "another document was counted under the op's nonce"
	case doc.RequestedBy != order.Client:
		return NotCovered, fmt.Sprintf("client: the standing order is for %s, not for %s", quote(order.Client), quote(doc.RequestedBy))
	case !slices.Contains(order.Classes, doc.Class):
		return NotCovered, fmt.Sprintf("classes: the standing order is for %v, not for %s", order.Classes, doc.Class)
	case !order.Only.AllowsSnapshotName(doc.Params.Snapshot):
		return NotCovered, fmt.Sprintf("only.snapshots: the standing order is for %s, not for %s",
			orList(order.Only.Snapshots), quote(doc.Params.Snapshot))
	case doc.Role != order.Role || doc.Audience != site.Audience():
		return NotCovered, "the op's document has another role or audience than its standing order"
	case doc.SetAside != "" && order.Undo == "":
		return NotCovered, "set_aside: the standing order has no undo, so it covers no guest in the recycle bin"
	case doc.SetAside == "" && order.Undo != "" && doc.Class == op.GuestDestroy:
		return NotCovered, "set_aside: missing, the standing order only destroys guests in the recycle bin (undo)"
	case doc.ExpiresAt.After(latestExpiry(order, doc, uses[at].At)):
		return NotCovered, "the op's document is valid for longer than its standing order allows"
	case !now.Before(doc.ExpiresAt):
		return Expired, fmt.Sprintf("expires_at: the op had to begin by %s, now it is %s: order it again", stamp(doc.ExpiresAt), stamp(now))
	}

	if why := exceeded(order.Limits, uses[:at+1]); why.Exists() {
		return LimitReached, why.String()
	}
	if why := notOwn(order, doc, uses[at]); why.Exists() {
		return NotCovered, why.String()
	}
	if why := checkCooldown(doc, uses[:at+1]); why.Exists() {
		return NotCovered, why.String()
	}
	return "", ""
}

// exceeded describes the limit that the last use exceeds, if any.
func exceeded(limits []signedop.Limit, uses []StandingUse) op.Obstacle {
	last := uses[len(uses)-1].At
	for _, l := range limits {
		per, err := l.Period()
		n := len(uses)
		if per > 0 {
			n = countSince(uses, last.Add(-per-LaunchWithin))
		}
		switch {
		case err != nil:
			return op.Because("limits: " + err.Error())
		case n <= l.Ops:
		case per == 0:
			return op.Becausef("the standing order is for %s, and is used up: sign a new one", text.Count(l.Ops, "op", "ops"))
		default:
			free := uses[len(uses)-1-l.Ops].At.Add(per + LaunchWithin)
			return op.Becausef("the standing order allows %s in %s, so the next one is possible after %s",
				text.Count(l.Ops, "op", "ops"), text.DurationInWords(per), stamp(free))
		}
	}
	return op.Obstacle{}
}

// Left returns how many more ops a limit allows now.
func Left(l signedop.Limit, uses []StandingUse, now time.Time) int {
	per, err := l.Period()
	n := len(uses)
	if per > 0 {
		n = countSince(uses, now.Add(-per-LaunchWithin))
	}
	if err != nil || n > l.Ops {
		return 0
	}
	return l.Ops - n
}

// countSince counts the uses after a time. The uses are sorted by time.
func countSince(uses []StandingUse, since time.Time) int {
	first, _ := slices.BinarySearchFunc(uses, since, func(u StandingUse, t time.Time) int {
		if u.At.After(t) {
			return 1
		}
		return -1
	})
	return len(uses) - first
}

// notOwn returns why the guest or snapshot is not the client's own, if the order covers only those.
func notOwn(order signedop.StandingOrder, doc signedop.Document, use StandingUse) op.Obstacle {
	if order.Only.OwnSnapshots && !use.OwnSnapshot {
		return op.Becausef("only.own_snapshots: no record shows that %s made this snapshot %s through the gateway",
			quote(order.Client), quote(doc.Params.Snapshot))
	}
	if !order.Only.Own {
		return op.Obstacle{}
	}
	guest, err := doc.IdentityExpected()
	switch {
	case err != nil:
		return op.Becausef("only.own: the target can't be recognised as a guest of %s: %v", quote(order.Client), err)
	case use.Made != nil && use.Made.Same(guest), slices.ContainsFunc(order.Guests, guest.Same):
		return op.Obstacle{}
	}
	return op.Becausef("only.own: guest %d was not made by %s or was replaced since, "+
		"and the standing order doesn't list it", guest.VMID, quote(order.Client))
}

// checkCooldown returns an objection if the client recently destroyed another guest with the same
// VMID.
func checkCooldown(doc signedop.Document, uses []StandingUse) op.Obstacle {
	use := uses[len(uses)-1]
	guest, err := Destroyed(doc)
	switch {
	case err != nil:
		return op.Becausef("the guest can't be distinguished from a later one with its VMID: %v", err)
	case guest == nil:
		return op.Obstacle{}
	case use.Destroys == nil || !use.Destroys.Same(*guest):
		return op.Because("the op was counted for another guest")
	}

	before := use.DestroyedHere
	recent := uses[len(uses)-countSince(uses, use.At.Add(-VMIDCooldown-LaunchWithin)) : len(uses)-1]
	if doc.SetAside != "" {
		// A person may remove the next guest at once, and can undo that. For tools, DestroyedHere includes the recent uses.
		recent = nil
	}
	for _, u := range recent {
		if u.Destroys != nil && u.Destroys.VMID == guest.VMID && !u.Destroys.Same(*guest) {
			before = u.At.Add(LaunchWithin)
		}
	}

	if before.IsZero() || use.At.Sub(before) >= VMIDCooldown {
		return op.Obstacle{}
	}
	return op.Becausef("target.guest.vmid: the client destroyed another guest with VMID %d within the last hour, "+
		"and may still mean that one", guest.VMID)
}

// permitStanding runs all checks of an op under a standing order.
func (p *Policy) permitStanding(now time.Time, site Site, a *Authenticated, facts op.Facts) Decision {
	d := p.coverStanding(now, site, a, facts)
	if d.Reason != Standing {
		return d
	}
	order := a.standing.Order.Unverified()
	if why := p.roles[order.Role].checkStay(now, order, a.writ.UnverifiedDocument(), facts, a.setAside); why.Exists() {
		return p.refuse(NotYetValid, why.String())
	}
	d.permitted = true
	return d
}

// coverStanding runs all checks but that of the guest's time in the recycle bin. Its result allows nothing.
func (p *Policy) coverStanding(now time.Time, site Site, a *Authenticated, facts op.Facts) Decision {
	doc, d := p.authenticateStanding(now, site, a.intent, a.writ, a.standing)
	if d.Reason != Standing {
		return d
	}

	order := a.standing.Order.Unverified()
	granted, why := p.roles[order.Role].grants(doc.Class, doc.Target, facts, orderedUnder(order))
	if granted == "" {
		return p.refuse(OutOfScope, why)
	}

	scope, err := scopeOf(order)
	if err != nil {
		return p.refuse(Malformed, "standing order: "+err.Error())
	}
	by, not := scope.grants(doc.Class, doc.Target, facts)
	if by == "" {
		return p.refuse(OutOfScope, fmt.Sprintf("target: %s is not in the scope of the standing order: %s", doc.Target, not))
	}

	// Deleting a snapshot neither stops writ nor changes its ledger, and the tool's snapshots would otherwise fill the storage.
	if why := site.touchesSelf(doc.Class, doc.Target, facts); why.Exists() && !a.IsRotation() {
		return p.refuse(Self, why.String())
	}

	d.StandingOrder = order.Nonce
	d.Use = 1 + indexOfUse(a.standing.Uses, doc.Nonce)
	d.Detail = text.Shorten(fmt.Sprintf("roles.%s.%s, and standing order %s by %s; it was signed by %s", order.Role,
		granted, order.Nonce.Short(), by, people(d.Signers)), MaxDetailBytes)
	return d
}

// scopeOf compiles the targets of a standing order like a rule of a policy.
func scopeOf(order signedop.StandingOrder) (scope, error) {
	// No person approves each use, so the signers must have seen each storage.
	if slices.Contains(order.On.Storages, AllStorages) {
		return scope{}, fmt.Errorf("on.storages: %s is only allowed in a policy: name the storages", quote(AllStorages))
	}
	rule := Rule{
		Classes: order.Classes, On: On{VMIDs: order.On.VMIDs, Pools: order.On.Pools, Storages: order.On.Storages},
		Only: Only{Names: order.Only.Names, Tags: order.Only.Tags, Nodes: order.Only.Nodes},
	}
	if !rule.On.listsTargets() {
		// The order covers the client's own guests, with any VMID.
		rule.On.VMIDs = []string{fmt.Sprintf("%d-%d", op.MinVMID, op.MaxVMID)}
	}
	c := compiler{policy: &Policy{}}
	s := c.rule("", rule)
	if len(c.problems) > 0 {
		return scope{}, fmt.Errorf("%s", c.problems[0])
	}
	return s, nil
}

// IsRotation reports whether the op deletes a snapshot under a standing order for rotation.
func (a *Authenticated) IsRotation() bool {
	hasOrder := a.standing != nil && a.standing.Order != nil
	return hasOrder && a.intent.Class == op.SnapshotDelete && a.standing.Order.Unverified().IsRotation()
}
