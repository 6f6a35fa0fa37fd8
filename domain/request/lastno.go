package request

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A No is a decline or a keep on record. It informs approvers and auditors, and decides nothing.
type No struct {
	Kept   bool
	By     string // the caller; empty if writ has kept a guest that was in use again
	At     time.Time
	Reason string

	Intent op.Intent // that was declined
	Guest  bin.Identity
}

// Decline returns the no that has ended an order. It returns nil if there is none, or if the requester has withdrawn the order.
func (in *Streams) Decline() *No {
	void := in.Op.Voided
	if void == nil || !bin.IsCaller(void.VoidedBy) || in.IsRequester(void.VoidedBy) {
		return nil
	}
	no := &No{By: void.VoidedBy, At: void.At, Reason: void.Reason}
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
	return no
}

// document returns that of the order's request, or else that of its claim.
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
// order, and callers without a token can't be told apart.
func (in *Streams) IsRequester(caller string) bool {
	doc, found := in.document()
	switch made := in.Request.Made; {
	case caller == gate.Tokenless:
		return false
	case made != nil:
		byProgram := made.ByAgent || strings.HasPrefix(doc.Reason, made.AskedBy+AskedHost)
		inItsName := isPerson(caller, made.RequestedBy) || isPerson(made.AskedBy, caller)
		return caller == made.AskedBy || (inItsName && !byProgram)
	case found:
		return isPerson(caller, doc.RequestedBy)
	}
	return in.Call != nil && isPerson(in.Call.Client, caller)
}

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

// lastNoTimeout limits how long reading the earlier orders can delay an approver.
const lastNoTimeout = 3 * time.Second

// LastNo returns the newest keep of a request's guest, or decline of the same operation, that the caller may read. It returns nil if
// there is none. With an error, it returns the newest that it has found.
func (d *Desk) LastNo(ctx context.Context, by Caller, r Request) (last *No, _ error) {
	doc, err := ParseDocument(r.Document)
	vmid, guest := doc.Target.Owner(), bin.IdentityIn(doc)
	if err != nil || vmid == 0 {
		return nil, err
	}
	nonces, unlisted := d.voidedOn(ctx, doc.Target)
	ctx, cancel := context.WithTimeout(ctx, lastNoTimeout)
	defer cancel()
	g, unread := d.keeper.Load(ctx, bin.GuestStream(vmid))
	k := lastKeep(g.Keeps, guest)
	objects := k != nil && bin.IsCaller(k.By)
	for _, n := range nonces {
		in, err := d.readVoided(ctx, by, n)
		if in == nil {
			unread = cmp.Or(err, unread)
			continue
		}
		if no := in.Decline(); no != nil && no.IsAbout(doc.Intent(), guest) && (last == nil || no.At.After(last.At)) {
			last = no
		}
		if void := in.Op.Voided; objects && void.VoidedBy == k.By && void.Reason == k.Reason {
			objects = !in.IsRequester(k.By)
		}
	}
	if k != nil {
		isSame := last != nil && last.By == k.By && last.Reason == k.Reason // a keep begins by declining the guest's order
		// A guest is also kept if its request expires, or if the requester takes it back. That must not hide a person's no.
		wins := last == nil || (objects && !k.At.Before(last.At))
		mayRead := by.ReadsAll || isSame
		if wins && mayRead {
			last = &No{Kept: true, By: bin.CallerOrNone(k.By), At: k.At, Reason: k.Reason}
		}
	}
	return last, errors.Join(unread, unlisted)
}

// lastKeep returns the newest keep of a guest, or nil.
func lastKeep(keeps []bin.Keep, guest bin.Identity) *bin.Keep {
	others := func(k bin.Keep) bool { return !isSameGuest(k.Identity, guest) }
	return bin.Covering(slices.DeleteFunc(slices.Clone(keeps), others), guest)
}

// voidedOn lists the void orders for a guest, or the newest withdrawn requests for a volume's owner.
func (d *Desk) voidedOn(ctx context.Context, t op.Target) ([]op.Nonce, error) {
	if t.Guest != nil && d.cfg.OpsIn != nil {
		return d.cfg.OpsIn(ctx, op.StateVoided, t.Guest.VMID, time.Time{})
	}
	nonces, _, err := d.Nonces(ctx, Query{Guest: strconv.Itoa(t.Owner()), State: StateWithdrawn, Limit: MaxPage})
	return nonces, err
}

// readVoided returns the streams of a void order that the caller may read; nil for any other.
func (d *Desk) readVoided(ctx context.Context, by Caller, n op.Nonce) (_ *Streams, err error) {
	var in Streams
	if in.Op, err = d.loadOp(ctx, n); err != nil || in.Op.Voided == nil {
		return nil, err
	}
	in.Request, err = Load(ctx, d.cfg.Store, n)
	if index, ok := d.cfg.Requests.(Index); ok && err == nil && in.Request.Made == nil {
		in.Call, err = index.Call(ctx, n)
	}
	if visible := by.ReadsAll || (in.Request.Made != nil && by.owns(in.Request)); err != nil || !visible {
		return nil, err
	}
	return &in, nil
}
