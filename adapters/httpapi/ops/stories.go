package ops

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

type storiesInput struct {
	route.Query

	Guest string `query:"guest" required:"true" minLength:"1" maxLength:"254" doc:"A whole name or a VMID." example:"105"`
	Limit int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of guests, and of entries for each. The last ones are returned."`
}

// Stories are the stories of the guests that had a name or VMID.
type Stories struct {
	Count   int                `json:"count" doc:"How many different guests match."`
	Guests  []audit.GuestStory `json:"guests" nullable:"false" doc:"By VMID, and then oldest first."`
	Partial bool               `json:"partial" doc:"Older guests, entries or changes are left out. writ audit why has all."`
}

type storiesOutput struct{ Body Stories }

const (
	// storyTime is the timeout for the view of stories, and for the host's list of guests. Lists work without both.
	storyTime = 3 * time.Second
	// maxSearchedVMIDs limits for how many VMIDs one answer searches the gateway's changes, which have no index.
	maxSearchedVMIDs = 5
)

func (a *api) registerStories() {
	if a.GuestRecord == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-stories", Path: "/v1/stories", Summary: "Show what became of the guests with a name or VMID",
		Description: "A story follows one guest through renames. Guests that had the same number or name have one story each. " +
			"It rests on the ledger and this instance's changes, and verifies neither.",
	}, Stories{}, "The stories.", nil, route.ScopeRead), a.listStories)
}

func (a *api) listStories(ctx context.Context, in *storiesInput) (*storiesOutput, error) {
	all, partial, err := a.stories(ctx, in.Guest)
	if err != nil {
		return nil, a.Fault(ctx, "read the stories of guests", err)
	}
	out := Stories{Count: len(all), Guests: []audit.GuestStory{}, Partial: partial || len(all) > in.Limit}
	for _, s := range all[max(0, len(all)-in.Limit):] {
		out.Partial = out.Partial || len(s.Entries) > in.Limit
		s.Entries = s.Entries[max(0, len(s.Entries)-in.Limit):]
		out.Guests = append(out.Guests, *s)
	}
	return &storiesOutput{Body: out}, nil
}

func (a *api) stories(ctx context.Context, guest string) (all []*audit.GuestStory, partial bool, err error) {
	brief, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()
	record, err := a.GuestRecord(brief, guest)
	if err != nil {
		return nil, false, err
	}
	for i, vmid := range record.VMIDs() {
		if a.Changes == nil || i == maxSearchedVMIDs {
			return record.Stories(), true, nil
		}
		page, err := a.Changes.List(ctx, change.Query{VMID: vmid, Limit: status.MaxLimit})
		partial = partial || err != nil || page.Next != 0
		for _, c := range slices.Backward(page.Changes) {
			if strings.Contains(c.Path, "/"+strconv.Itoa(vmid)+"/") { // not those that only have it in a parameter
				record.AddChange(c)
			}
		}
	}
	return record.Stories(), partial, nil
}

// followRenames extends a filter by name to everything about the guests that have or had that name. Without their stories, the filter
// still matches the rows that have the name themselves.
func (a *api) followRenames(ctx context.Context, q *status.Query) {
	if q.Name == "" || a.GuestRecord == nil {
		return
	}
	all, _, _ := a.stories(ctx, q.Name)
	all = append(all, a.storiesOnHost(ctx, q.Name)...)
	q.Orders = make(map[string]bool)
	for _, s := range all {
		q.Lives = append(q.Lives, change.Life{VMID: s.VMID, From: s.After, Until: s.GoneAt})
		for _, id := range s.Orders {
			q.Orders[id] = true
		}
	}
	if q.VMID == 0 && len(all) > 0 && !slices.ContainsFunc(all, func(s *audit.GuestStory) bool { return s.VMID != all[0].VMID }) {
		q.VMID = all[0].VMID // which has an index
	}
}

// storiesOnHost returns the stories of the guests that have a name now. The record may not have that name yet.
func (a *api) storiesOnHost(ctx context.Context, name string) (all []*audit.GuestStory) {
	if a.Guests == nil {
		return nil
	}
	brief, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()
	guests, _ := a.Guests(brief)
	for _, g := range guests {
		if !strings.EqualFold(g.Name, name) {
			continue
		}
		s := &audit.GuestStory{VMID: g.VMID}
		if known, _, _ := a.stories(ctx, strconv.Itoa(g.VMID)); len(known) > 0 {
			if last := known[len(known)-1]; last.IsGone() {
				s.After = last.GoneAt
			} else {
				s = last
			}
		}
		all = append(all, s)
	}
	return all
}
