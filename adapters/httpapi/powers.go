package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A PowerList says who can do what through writ.
type PowerList struct {
	Serial uint64   `json:"serial" doc:"The policy's serial number in the ledger."`
	VMID   int      `json:"vmid,omitzero" doc:"The guest to which the list is narrowed."`
	Frozen bool     `json:"frozen" doc:"Standing orders and the recycle bin are frozen."`
	Powers []Power  `json:"powers" nullable:"false" doc:"The greatest losses come first, and among those the quickest way."`
	Notes  []string `json:"notes" nullable:"false" doc:"What the list doesn't cover, in sentences."`

	Orders []request.Status `json:"orders,omitempty" nullable:"false" doc:"The open orders that would take data from the guest. Some need no further approval."`
}

// A Power is one way to order some classes.
type Power struct {
	Sentence      string      `json:"sentence" doc:"The power in words, with its targets and all conditions that weren't checked."`
	Brief         string      `json:"brief,omitempty" doc:"The sentence without its full stop, without what needs says, and without saying that it is a delegation."`
	Needs         string      `json:"needs,omitempty" doc:"Whose approvals the role needs. For a delegation, also how long its standing orders last."`
	Way           string      `json:"way" enum:"approval,delegation,standing-order,without-approval,benign,settle,unfreeze" doc:"delegation: a role can sign a standing order for it."`
	Takes         string      `json:"takes" enum:"guest,data,nothing" doc:"Whether whole guests, other data or nothing can be lost."`
	Who           []string    `json:"who,omitempty" nullable:"false" doc:"The client, the caller, or the role's holders who have a key. Omitted for all users of the gateway."`
	Role          string      `json:"role,omitempty"`
	StandingOrder op.Nonce    `json:"standing_order,omitempty"`
	Classes       []op.Class  `json:"classes,omitempty" nullable:"false"`
	Approvals     int         `json:"approvals" doc:"How many people must sign."`
	UndoSeconds   int64       `json:"undo_seconds" doc:"How long a guest waits in the recycle bin; 0 if the operation runs at once."`
	Backup        gate.Backup `json:"backup,omitempty" enum:"exists,verified" doc:"The backup that a guest needs before it is destroyed."`
	Frozen        bool        `json:"frozen,omitempty" doc:"The power can't be used before the freeze ends."`
}

type powersInput struct {
	route.Query

	VMID int `query:"vmid" minimum:"100" maximum:"999999999" doc:"Only the powers that can affect this guest."`
}

type powersOutput struct{ Body PowerList }

// A ClientLookup says whether a standing order for a client would apply.
type ClientLookup struct {
	Unreachable string `json:"unreachable,omitempty" doc:"Why no call at this instance's gateway belongs to a client of this name. Omitted if one can."`
}

type clientInput struct {
	route.Query

	Name string `query:"name" maxLength:"254" doc:"The client, as a standing order names it."`
}

type clientOutput struct{ Body ClientLookup }

// guestFactsTimeout limits the wait for the host. The list is still true without its facts.
const guestFactsTimeout = 10 * time.Second

func (a *API) registerPowers() {
	if a.cfg.Policy == nil || a.cfg.Situation == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "policy-powers", Path: "/v1/policy/powers", Summary: "Show who can destroy what",
		Description: "Computes the powers in force from the policy, the standing orders and the freeze.",
	}, PowerList{}, "The powers in force.", nil, route.ScopeRead), a.listPowers)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "look-up-client", Path: "/v1/policy/client", Summary: "Check the name of a client",
		Description: "A credential that has a name at the gateway only goes by that name.",
	}, ClientLookup{}, "The result.", nil, route.ScopeRead), func(_ context.Context, in *clientInput) (*clientOutput, error) {
		return &clientOutput{Body: ClientLookup{a.unreachable(in.Name).String()}}, nil
	})
}

func (a *API) unreachable(client string) op.Obstacle {
	if a.cfg.Unreachable == nil {
		return op.Obstacle{}
	}
	return a.cfg.Unreachable(client)
}

func (a *API) listPowers(ctx context.Context, in *powersInput) (*powersOutput, error) {
	policy, err := a.cfg.Policy(ctx)
	if err != nil {
		return nil, a.Fault(ctx, "read the policy", err)
	}
	s, err := a.cfg.Situation(ctx, policy)
	if err != nil {
		return nil, a.Fault(ctx, "read the standing orders", err)
	}

	list, powers := PowerList{Serial: policy.Serial(), VMID: in.VMID, Frozen: s.Frozen, Powers: []Power{}}, gate.PowersOf(s)
	if in.VMID != 0 {
		facts, note := a.guestFacts(ctx, in.VMID)
		if slices.ContainsFunc(s.Site.Self, func(g op.Guest) bool { return g.VMID == in.VMID }) {
			note = fmt.Sprintf("writ itself runs in guest %d.", in.VMID)
		}
		powers, list.Notes = powers.OnGuest(s.Site, in.VMID, facts), []string{note}
		if powers, err = a.addGuestRecord(ctx, &list, powers); err != nil {
			return nil, a.Fault(ctx, "read the guest's record", err)
		}
	}

	powers = powers.WithoutOrders(func(o *signedop.StandingOrder, _ op.Class) bool {
		if o == nil {
			return false
		}
		why := a.unreachable(o.Client)
		note := fmt.Sprintf("Standing order %.8s for %s doesn't apply, because %s.", o.Nonce, o.Client, why)
		if why.Exists() && !slices.Contains(list.Notes, note) {
			list.Notes = append(list.Notes, note)
		}
		return why.Exists()
	})

	for _, statement := range powers.Statements(s.Now) {
		list.Powers = append(list.Powers, Power(statement))
	}

	if in.VMID == 0 && (policy.Document().HasUndo() || len(s.Orders) > 0) {
		list.Notes = append(list.Notes, "Standing orders don't cover guests that people have kept, unless they list them. "+
			"Guests that are already in the recycle bin have their own day: see writ bin ls.")
	}
	if slices.ContainsFunc(gate.PowerClasses(), policy.MayPass) {
		list.Notes = append(list.Notes, "A tool still needs approval to stop or reboot a guest that people have kept, "+
			"unless one of its standing orders lists that guest.")
	}
	list.Notes = append(list.Notes, "Except for the rotation of snapshots, writ refuses operations on its own guests and on the storages of its ledger. "+
		"Rights on the host itself aren't listed here: see writ doctor --bypass.")
	return &powersOutput{Body: list}, nil
}

// addGuestRecord adds the open orders of the list's guest, and returns the powers that remain given the guest's wait and keeps.
// If the host doesn't show the guest, all powers stay, because the VMID may belong to another guest by now.
func (a *API) addGuestRecord(ctx context.Context, list *PowerList, powers gate.Powers) (gate.Powers, error) {
	g, err := bin.Load(ctx, a.Ledger, bin.GuestStream(list.VMID))
	var open request.Page
	if err == nil && a.cfg.Requests != nil {
		q := request.Query{State: request.StateOpen, Guest: strconv.Itoa(list.VMID), Limit: request.MaxPage}
		open, err = a.cfg.Requests.List(ctx, request.Caller{ReadsAll: true}, q)
	}
	for _, r := range open.Requests {
		if s := r.OrderStatus(); !s.IsOver() && bin.CanBeHeld(op.Intent{Class: r.Plan.Class}) {
			list.Orders = append(list.Orders, s)
		}
	}
	if err != nil || (!g.IsHeld() && len(g.Keeps) == 0) {
		return powers, err
	}

	var seen op.Observed
	if a.cfg.FindGuest != nil {
		brief, cancel := context.WithTimeout(ctx, guestFactsTimeout)
		defer cancel()
		seen, _ = a.cfg.FindGuest(brief, list.VMID)
	}

	if g.Holds(seen) || (g.IsHeld() && !seen.Found) {
		list.Notes = append(list.Notes, g.WaitText()+", so no tool can take data from it under a standing order. "+
			"The time that it has waited can count for a new request.")
	}
	if !seen.Found {
		return powers, nil
	}

	if k := bin.Covering(g.Keeps, bin.IdentityOf(seen)); k != nil {
		list.Notes = append(list.Notes, fmt.Sprintf("It was kept at %s, so a standing order only covers it if it lifts that keep.",
			k.At.UTC().Format(time.RFC3339)))
	}

	id, _ := signedop.IdentityOf(seen) // no order lists a guest without one
	powers = powers.WithoutOrders(func(o *signedop.StandingOrder, c op.Class) bool {
		if isHeld := g.Holds(seen) && bin.CanBeHeld(op.Intent{Class: c}); isHeld || o == nil { // a new order can lift a keep
			return isHeld
		}
		keeps, unread := bin.NotLifted(ctx, a.Ledger, g.Keeps, *o, id)
		err = cmp.Or(err, unread)
		return bin.Covering(keeps, bin.IdentityOf(seen)) != nil
	})
	return powers, err
}

// guestFacts also returns a sentence that says what is known.
func (a *API) guestFacts(ctx context.Context, vmid int) (_ op.Facts, note string) {
	const open = "so conditions on its pool, storages, name, tags and node stay in the sentences."
	if a.cfg.GuestFacts == nil {
		return op.Facts{}, fmt.Sprintf("Guest %d wasn't read from the host, %s", vmid, open)
	}
	ctx, cancel := context.WithTimeout(ctx, guestFactsTimeout)
	defer cancel()
	facts, err := a.cfg.GuestFacts(ctx, vmid)
	switch {
	case err != nil:
		return op.Facts{}, fmt.Sprintf("Guest %d can't be read (%v), %s", vmid, err, open)
	case !facts.Found:
		return facts, fmt.Sprintf("The host shows no guest %d, %s", vmid, open)
	}
	return facts, fmt.Sprintf("This is for guest %d as it is now. With another pool, storage, name, tag or node, other rules can apply.", vmid)
}
