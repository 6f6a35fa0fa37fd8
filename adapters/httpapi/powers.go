package httpapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A PowerList says who can do what through writ.
type PowerList struct {
	Serial uint64   `json:"serial" doc:"The policy's serial number in the ledger."`
	VMID   int      `json:"vmid,omitzero" doc:"The guest to which the list is narrowed."`
	Frozen bool     `json:"frozen" doc:"Standing orders and the recycle bin are frozen."`
	Powers []Power  `json:"powers" nullable:"false" doc:"The greatest losses come first, and among those the quickest way."`
	Notes  []string `json:"notes" nullable:"false" doc:"What the list doesn't cover, in sentences."`
}

// A Power is one way to order some classes.
type Power struct {
	Sentence      string      `json:"sentence" doc:"The power in words, with its targets and all conditions that weren't checked."`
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
	}
	for _, statement := range powers.Statements(s.Now) {
		list.Powers = append(list.Powers, Power(statement))
	}
	if policy.Document().HasUndo() || len(s.Orders) > 0 {
		list.Notes = append(list.Notes, "Standing orders don't cover guests that people have kept, unless they list them. "+
			"Guests that are already in the recycle bin have their own day: see writ bin ls.")
	}
	list.Notes = append(list.Notes, "writ refuses operations on its own guests and on the storages of its ledger. "+
		"Rights on the host itself aren't listed here: see writ doctor --bypass.")
	return &powersOutput{Body: list}, nil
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
