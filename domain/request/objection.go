package request

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// This file has the rule for objections, which approvers and the audit's report share.

// A No is a decline or a keep on record. It informs approvers and auditors, and decides nothing.
type No struct {
	Kept   bool
	By     string // the caller; empty if writ has kept a guest that was in use again
	At     time.Time
	Reason string

	Intent op.Intent // that was declined
	Guest  bin.Identity

	requestedAt, notBefore time.Time // of the declined request
	skippedStay            op.Nonce  // the stay in the recycle bin that the request would have ended early
}

// Decline returns the no that has ended an order. It returns nil if there is none, or if the requester has withdrawn the order.
func (in *Streams) Decline() *No {
	void := in.Op.Voided
	if void == nil {
		return nil
	}
	return in.declineBy(void.VoidedBy, void.At, void.Reason)
}

// LateDecline returns the no in a late no to the order. It returns nil if that came from the requester.
func (in *Streams) LateDecline(e op.LateNo) *No { return in.declineBy(e.By, e.At, e.Reason) }

func (in *Streams) declineBy(caller string, at time.Time, reason string) *No {
	if !bin.IsCaller(caller) || in.IsRequester(caller) {
		return nil
	}

	no := &No{By: caller, At: at, Reason: reason}
	switch doc, found := in.document(); {
	case found:
		no.Intent, no.Guest = doc.Intent(), bin.IdentityIn(doc)
	case in.Call != nil:
		no.Intent = in.Call.Intent
		if g := in.Call.Guest; g != nil {
			no.Guest = bin.Identity{Type: g.Type, Name: g.Name, SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, MACs: g.MACs, UID: g.UID}
		}
	default:
		return nil // the void of a file that was never submitted doesn't say what it ordered
	}

	if h := in.Request; h.Made != nil {
		no.requestedAt, no.notBefore = h.Made.At, h.Order.NotBefore
		if h.Order.AtOnce {
			no.skippedStay = h.Order.SetAside
		}
	}
	return no
}

// Keep returns the no in a keep of the order's guest. It returns nil if writ or the requester has kept the guest. Keeping a volume
// only declines its deletion.
func (in *Streams) Keep(e *bin.Kept) *No {
	if !bin.IsCaller(e.By) || in.IsRequester(e.By) {
		return nil
	}
	doc := in.Request.Order
	no := &No{Kept: doc.Target.Guest != nil, By: e.By, At: e.At, Reason: e.Reason, Intent: doc.Intent(), Guest: bin.IdentityIn(doc)}
	if no.Kept && e.Identity.Type != "" { // a repeated keep means the guest that has the VMID now
		no.Guest = e.Identity
	}
	return no
}

// document returns the document of the order's request, or else the document of its claim.
func (in *Streams) document() (doc signedop.Document, found bool) {
	if in.Request.Made != nil || in.Op.Started == nil {
		return in.Request.Order, in.Request.Made != nil
	}
	u, err := signedop.Parse(in.Op.Started.Envelope)
	if err != nil {
		return doc, false // benign ops have none
	}
	return u.UnverifiedDocument(), true
}

// IsRequester reports whether the record shows that a caller made the order. People who stop their own tool or agent didn't make its
// order, and the people behind a shared login can't be told apart.
func (in *Streams) IsRequester(caller string) bool {
	doc, found := in.document()
	switch made := in.Request.Made; {
	case isSharedLogin(caller):
		return false
	case made != nil:
		byProgram := made.ByAgent || made.Origin.Kind == FromTool
		inItsName := isPerson(caller, made.RequestedBy) || isPerson(made.AskedBy, caller)
		return caller == made.AskedBy || (inItsName && !byProgram)
	case found:
		return isPerson(caller, doc.RequestedBy)
	}
	return in.Call != nil && isPerson(in.Call.Client, caller)
}

func isSharedLogin(caller string) bool { return caller == gate.Tokenless || IsClaim(caller) }

// isPerson reports whether a caller has a person's name, or is that person's login on the host.
func isPerson(caller, person string) bool {
	isLogin := isHostUser(caller) && !strings.Contains(caller, "!")
	return strings.EqualFold(caller, person) || (isLogin && IsHostUserOf(caller, person))
}

// IsBy reports whether a person of the policy said the no.
func (n *No) IsBy(person string) bool { return isPerson(n.By, person) }

// IsAbout reports whether the no was for the same operation on the same guest. Options such as purge don't make it another one.
func (n *No) IsAbout(in op.Intent, guest bin.Identity) bool {
	was, is := n.Intent.Params, in.Params
	sameTarget := n.Intent.Target.Key() == in.Target.Key() && (in.Target.Owner() != 0 || n.Intent.Target.Equal(in.Target))
	samePart := was.Snapshot == is.Snapshot && was.Call == is.Call
	return n.Intent.Class == in.Class && sameTarget && samePart && isSameGuest(n.Guest, guest)
}

func isSameGuest(was, is bin.Identity) bool {
	// Tools recreate containers under their old names, and only the MAC addresses may show that. Gone makes those count.
	return bin.Keep{Identity: was, Gone: is.Type == op.LXC}.Covers(is)
}

// EndsWith reports whether the later success of an op on the same VMID ends the no.
func (n *No) EndsWith(done op.Intent) bool {
	gone := done.Class == op.GuestDestroy && n.Intent.Class != op.BackupDelete // backups outlast their guest
	return gone || n.IsAbout(done, n.Guest)
}

// A Proposal is an op to which people may have objected.
type Proposal struct {
	Document    signedop.Document
	RequestedAt time.Time // zero if it has no request
	Rotation    bool      // it runs under a standing order for rotating snapshots
}

// Objections returns the objections to the op, one for each person and reason. Each person's newest comes first, so that one person
// can't crowd the others out. Open lists the nos on its VMID that haven't ended.
func (p Proposal) Objections(open []*No) (each []*No) {
	for _, no := range slices.SortedStableFunc(slices.Values(open), oldestFirst) {
		if !no.opposes(p) {
			continue
		}
		hidesReason := func(old *No) bool { return no.repeats(old) && no.Reason == NoReason && old.Reason != NoReason }
		if !slices.ContainsFunc(each, hidesReason) {
			each = append(slices.DeleteFunc(each, no.repeats), no)
		}
	}

	var newest, older []*No
	for _, no := range slices.Backward(each) {
		if slices.ContainsFunc(newest, no.hasAuthorOf) {
			older = append(older, no)
		} else {
			newest = append(newest, no)
		}
	}
	return append(newest, older...)
}

// oldestFirst puts a keep after the decline with which it begins, even if both have the same time.
func oldestFirst(a, b *No) int {
	rank := map[bool]int{true: 1}
	return cmp.Or(a.At.Compare(b.At), rank[a.Kept]-rank[b.Kept])
}

// repeats reports whether two nos come from one person, and don't give different reasons.
func (n *No) repeats(old *No) bool {
	sameReason := n.Reason == old.Reason || n.Reason == NoReason || old.Reason == NoReason
	return sameReason && n.hasAuthorOf(old)
}

// hasAuthorOf reports whether two nos come from one person. Under a shared login, another reason may be another person's.
func (n *No) hasAuthorOf(old *No) bool {
	if isSharedLogin(n.By) {
		return n.By == old.By && n.Reason == old.Reason
	}
	return n.IsBy(old.By) || old.IsBy(n.By)
}

func (n *No) opposes(p Proposal) bool {
	in, guest := p.Document.Intent(), bin.IdentityIn(p.Document)
	if n.Kept {
		return bin.CanBeHeld(in) && !p.Rotation && isSameGuest(n.Guest, guest)
	}
	return n.IsAbout(in, guest) && !n.letsWait(p)
}

// letsWait reports whether the declined request would only have shortened an op's wait.
func (n *No) letsWait(p Proposal) bool {
	doc := p.Document
	if n.skippedStay != "" {
		return n.skippedStay == doc.SetAside && !doc.AtOnce
	}
	duringWait := !p.RequestedAt.IsZero() && n.requestedAt.After(p.RequestedAt) && n.requestedAt.Before(doc.NotBefore)
	return duringWait && n.notBefore.Before(doc.NotBefore)
}
