package ops

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

type storiesInput struct {
	route.Query

	Guest string `query:"guest" required:"true" minLength:"1" maxLength:"254" doc:"A whole name or a VMID." example:"105"`
	Limit int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of guests, and of entries for each. The newest are returned."`
}

// Stories are the stories of the guests that had a name or VMID.
type Stories struct {
	Count   int                `json:"count" doc:"How many different guests match. If guests are left out, this is an estimate."`
	Guests  []audit.GuestStory `json:"guests" nullable:"false" doc:"By VMID, and then oldest first."`
	Partial bool               `json:"partial" doc:"Older guests, entries or changes are left out. writ audit why --verify has all."`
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

	RefusedWrits audit.RefusedWrits `json:"refused_writs,omitzero" doc:"The refused writs that named one of the VMIDs. They are no part of any story."`
}

type evidenceOutput struct{ Body GuestEvidence }

const (
	// storyTime is the timeout for the view of stories, and for the host's list of guests. Lists work without both.
	storyTime = 3 * time.Second
	// maxSearchedVMIDs limits for how many VMIDs one answer searches the gateway's changes, which have no index.
	maxSearchedVMIDs = recentGuests
	// recentGuests is how many guests an answer covers, unless the caller asks for more.
	recentGuests = 10
)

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
	told, err := a.stories(ctx, audit.GuestQuery{Guest: in.Guest, Newest: max(in.Limit, recentGuests)})
	if err != nil {
		return nil, a.Fault(ctx, "read the stories of guests", err)
	}
	return &storiesOutput{Body: told.newest(in.Limit, in.Limit)}, nil
}

func (a *api) guestEvidence(ctx context.Context, in *evidenceInput) (*evidenceOutput, error) {
	q := audit.GuestQuery{Guest: in.Guest, Newest: recentGuests}
	told, err := a.stories(ctx, q)
	if _, noNumber := strconv.Atoi(in.Guest); err == nil && noNumber != nil && told.omitted == 0 && a.Changes != nil {
		// The gateway may know the name of a guest that the ledger only knows by another.
		named := audit.NewGuestRecord(in.Guest)
		partial := a.addChanges(ctx, named, change.Query{Search: in.Guest})
		for _, s := range named.Stories() {
			q.VMIDs = append(q.VMIDs, s.VMID)
		}
		if len(q.VMIDs) > 0 {
			told, err = a.stories(ctx, q)
		}
		told.partial = told.partial || partial
	}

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

	return &evidenceOutput{Body: GuestEvidence{
		Stories: told.newest(recentGuests, status.MaxLimit), Excerpt: excerpt.String(),
		Candidates: audit.CandidatesIn(recent), Nameless: lost.NamelessDestroys(),
		RefusedWrits: a.refusalsOf(ctx, audit.VMIDsOf(in.Guest, recent)),
	}}, nil
}

// toldStories are the answer to a query.
type toldStories struct {
	all     []*audit.GuestStory
	omitted int  // guests
	partial bool // changes at the gateway may be missing
	mayLag  bool // see audit.GuestRecord
}

func (t toldStories) newest(guests, entries int) Stories {
	out := Stories{Count: len(t.all) + t.omitted, Guests: []audit.GuestStory{}, Partial: t.partial || t.omitted > 0 || len(t.all) > guests}
	for _, s := range audit.NewestStories(t.all, guests) {
		cut := *s
		cut.Entries = s.Entries[max(0, len(s.Entries)-entries):]
		out.Guests, out.Partial = append(out.Guests, cut), out.Partial || len(s.Entries) > entries
	}
	return out
}

func (a *api) stories(ctx context.Context, q audit.GuestQuery) (toldStories, error) {
	brief, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()
	record, err := a.FindGuests(brief, q)
	if err != nil {
		return toldStories{}, err
	}
	partial := false
	for i, vmid := range slices.Compact(slices.Sorted(slices.Values(append(record.VMIDs(), q.VMIDs...)))) {
		if a.Changes == nil || i >= maxSearchedVMIDs || a.addChanges(ctx, record, change.Query{VMID: vmid, From: record.Begins(vmid)}) {
			partial = true
		}
	}
	return toldStories{record.Stories(), record.Omitted, partial, record.MayLag}, nil
}

// addChanges adds one page of the gateway's changes to a record, and reports whether there may be more.
func (a *api) addChanges(ctx context.Context, record *audit.GuestRecord, q change.Query) (partial bool) {
	q.Limit = status.MaxLimit
	page, err := a.Changes.List(ctx, q)
	for _, c := range slices.Backward(page.Changes) {
		if q.VMID == 0 || strings.Contains(c.Path, "/"+strconv.Itoa(q.VMID)+"/") { // not those that only have it in a parameter
			record.AddChange(c)
		}
	}
	return err != nil || page.Next != 0
}

// followRenames extends a filter by name to everything about the guests that have or had that name. Without their stories, the filter
// still matches the rows that have the name themselves.
func (a *api) followRenames(ctx context.Context, q *status.Query) (mayLag bool, _ error) {
	name := q.Name
	if name == "" && mayBeGuestName(q.Search) {
		name = q.Search
	}
	if name == "" || a.FindGuests == nil {
		return false, nil
	}

	told, err := a.stories(ctx, audit.GuestQuery{Guest: name, Newest: recentGuests, Renamed: true, Latest: true})
	if err != nil {
		return false, err
	}
	all := told.all
	if q.Name != "" { // a search doesn't wait for the host
		all = slices.Concat(all, a.storiesOnHost(ctx, q.Name))
	} else if len(all) == 0 {
		return told.mayLag, nil
	}

	q.Orders = make(map[string]bool)
	for _, s := range all {
		q.Lives = append(q.Lives, change.Life{VMID: s.VMID, From: s.After, Until: s.GoneAt})
		for _, id := range s.Orders {
			q.Orders[id] = true
		}
	}

	if q.Name == "" { // a search also matches rows about other guests
		return told.mayLag, nil
	}

	isElsewhere := func(s *audit.GuestStory) bool { return s.VMID != all[0].VMID }
	if q.VMID == 0 && told.omitted == 0 && len(all) > 0 && !slices.ContainsFunc(all, isElsewhere) {
		q.VMID = all[0].VMID // the VMID is indexed
	}
	if told.omitted == 0 && len(all) > 0 {
		q.NameFrom, q.NameUntil = periodOf(all)
	}
	return told.mayLag, nil
}

// mayBeGuestName reports whether a text is one word, and no VMID.
func mayBeGuestName(text string) bool {
	return strings.Trim(text, "0123456789") != "" && !strings.Contains(text, " ")
}

// periodOf returns a period that includes all rows about some guests. Its end is zero unless they are all gone.
func periodOf(all []*audit.GuestStory) (from, until time.Time) {
	const margin = 24 * time.Hour // for clocks that differ, and for orders that end after their guest
	var times []time.Time
	for _, s := range all {
		times = append(times, s.After, cmp.Or(s.GoneAt, s.After))
		for _, e := range s.Entries {
			times = append(times, e.At)
		}
	}
	if !slices.ContainsFunc(all, func(s *audit.GuestStory) bool { return s.GoneAt.IsZero() }) {
		until = slices.MaxFunc(times, time.Time.Compare).Add(margin)
	}
	return slices.MinFunc(times, time.Time.Compare).Add(-margin), until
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
		if known, _ := a.stories(ctx, audit.GuestQuery{Guest: strconv.Itoa(g.VMID), Newest: 1}); len(known.all) > 0 {
			if last := known.all[len(known.all)-1]; last.IsGone() {
				s.After = last.GoneAt
			} else {
				s = last
			}
		}
		all = append(all, s)
	}
	return all
}
