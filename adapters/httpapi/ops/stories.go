package ops

import (
	"context"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

type storiesInput struct {
	route.Query

	Guest string `query:"guest" required:"true" minLength:"1" maxLength:"254" doc:"A whole name or a VMID." example:"105"`
	Limit int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of guests, and of entries for each. The newest are returned."`

	Refusals bool `query:"refusals" doc:"Also return the refused writs that named one of the VMIDs."`
}

// Stories are the stories of the guests that had a name or VMID.
type Stories struct {
	Count   int                `json:"count" doc:"How many different guests match. If guests are left out, this is an estimate."`
	Guests  []audit.GuestStory `json:"guests" nullable:"false" doc:"By VMID, and then oldest first."`
	Partial bool               `json:"partial" doc:"Older guests, entries or changes are left out. writ audit why --verify has all."`

	RefusedWrits audit.RefusedWrits `json:"refused_writs,omitzero" doc:"The refused writs that named one of the VMIDs. They are no part of any story."`
}

type storiesOutput struct{ Body Stories }

type evidenceInput struct {
	route.Query

	Guest string `query:"guest" required:"true" minLength:"1" maxLength:"254" doc:"A whole name or a VMID." example:"105"`
}

// GuestEvidence has the newest stories of a name or VMID, with the events that prove the very newest.
type GuestEvidence struct {
	Stories

	Candidates []audit.Candidate `json:"candidates" nullable:"false" doc:"The orders of these guests, oldest first. Harmless ones only count if there are no others."`
	Excerpt    string            `json:"excerpt" doc:"The newest guest's orders, and the events on which they depend, in the form of an export."`
	Nameless   []string          `json:"nameless,omitempty" nullable:"false" doc:"If no guest matches: recent destroys outside writ for which no name is on record, in sentences."`
}

type evidenceOutput struct{ Body GuestEvidence }

func (a *api) registerStories() {
	if a.FindGuests == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-stories", Path: "/v1/stories", Summary: "Show what became of the guests with a name or VMID",
		Description: "A story follows one guest through renames. Guests that had the same number or name have one story each. " +
			"It rests on the ledger and this instance's changes, and verifies neither.",
	}, Stories{}, "The stories.", nil, route.ScopeRead), a.listStories)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "audit-guest", Path: "/v1/audit/guest", Summary: "Export the evidence for the newest guest with a name or VMID",
		Description: "writ audit why checks this answer. It includes writs that can still be submitted, so it needs the scope backup.",
	}, GuestEvidence{}, "The stories and the evidence.", nil, route.ScopeBackup), a.guestEvidence)
}

func (a *api) listStories(ctx context.Context, in *storiesInput) (*storiesOutput, error) {
	in.Guest = audit.BareGuest(in.Guest)
	told, err := a.stories(ctx, audit.GuestQuery{Guest: in.Guest, Newest: max(in.Limit, recentGuests)})
	if err != nil {
		return nil, a.Fault(ctx, "read the stories of guests", err)
	}

	out := told.newest(in.Limit, in.Limit)
	if in.Refusals {
		out.RefusedWrits = a.refusalsOf(ctx, audit.VMIDsOf(in.Guest, audit.NewestStories(told.all, recentGuests)))
	}
	return &storiesOutput{Body: out}, nil
}

func (a *api) guestEvidence(ctx context.Context, in *evidenceInput) (*evidenceOutput, error) {
	in.Guest = audit.BareGuest(in.Guest)
	told, err := a.stories(ctx, audit.GuestQuery{Guest: in.Guest, Newest: recentGuests})

	var excerpt strings.Builder
	recent := audit.NewestStories(told.all, recentGuests)
	if err == nil {
		err = audit.WriteExcerpt(ctx, &excerpt, a.Ledger, a.Ledger.LedgerID(), recent)
	}
	if err != nil {
		return nil, a.Fault(ctx, "read the stories of guests", err)
	}

	lost := audit.NewGuestRecord(in.Guest)
	if len(recent) == 0 {
		page, _ := outside.List(ctx, a.Ledger, 0) // only a hint
		for _, d := range page.Reports {
			lost.Add(audit.GuestFact{At: d.At, VMID: d.Target.Owner(), Name: d.Name, Outside: d.Destroyed})
		}
	}

	stories := told.newest(recentGuests, status.MaxLimit)
	stories.RefusedWrits = a.refusalsOf(ctx, audit.VMIDsOf(in.Guest, recent))
	return &evidenceOutput{Body: GuestEvidence{
		Stories: stories, Excerpt: excerpt.String(), Candidates: audit.CandidatesIn(recent), Nameless: lost.NamelessDestroys(),
	}}, nil
}

func (t toldStories) newest(guests, entries int) Stories {
	out := Stories{Count: len(t.all) + t.omitted, Guests: []audit.GuestStory{}}
	out.Partial = t.partial || t.mayLack || t.omitted > 0 || len(t.all) > guests
	for _, s := range audit.NewestStories(t.all, guests) {
		cut := *s
		cut.Entries = s.Entries[max(0, len(s.Entries)-entries):]
		out.Guests, out.Partial = append(out.Guests, cut), out.Partial || len(s.Entries) > entries
	}
	return out
}
