package ops

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

// This file finds the guests of a name or VMID, for their stories and for the filters of all lists.

const (
	// storyTime is the timeout for the view of stories, and for the host's list of guests. Lists work without both.
	storyTime = 3 * time.Second
	// maxSearchedVMIDs limits for how many VMIDs one answer searches the gateway's changes, which have no index.
	maxSearchedVMIDs = recentGuests
	// recentGuests is how many guests an answer covers, unless the caller asks for more.
	recentGuests = 10
)

var shortenedID = regexp.MustCompile(`^([0-9a-fA-F]{8,})(?:…|\.\.\.)$`)

// bareSearch removes what people copy along with an id or a VMID.
func bareSearch(typed string) string {
	return shortenedID.ReplaceAllString(audit.BareGuest(typed), "$1")
}

var searchedGuest = regexp.MustCompile(`(?i)^(?:(vm|qemu|virtual machine)|(ct|lxc|container)|vmid|guest)[ /\x{a0}]*([1-9]\d{0,8})$`)

// narrowToGuest turns a search such as "VM 101" or "CT101" into a filter for that guest, with its disks and backups.
func narrowToGuest(q *status.Query, typed string) {
	m := searchedGuest.FindStringSubmatch(strings.TrimSpace(typed))
	if m == nil {
		return
	}

	vmid, _ := strconv.Atoi(m[3])
	if q.VMID != 0 && q.VMID != vmid {
		return
	}

	q.VMID, q.WithVolumes, q.Search = vmid, true, ""
	if m[1] != "" {
		q.Type = op.QEMU
	} else if m[2] != "" {
		q.Type = op.LXC
	}
}

// followAttempt lets a search for the id of an earlier attempt find its op.
func (a *api) followAttempt(ctx context.Context, q *status.Query) {
	id := strings.ToLower(q.Search)
	if len(id) != op.OpIDDigits || strings.Trim(id, "0123456789abcdef") != "" || q.Name != "" || q.Orders != nil {
		return
	}

	nonces, _ := a.Status.WithPrefix(ctx, id) // the list says if its view is incomplete
	q.Orders = make(map[string]bool)
	for _, n := range nonces {
		q.Orders[strings.TrimSuffix(n.Short(), "…")] = true
	}
}

// mayBeGuestName reports whether a text is one word, and no VMID.
func mayBeGuestName(text string) bool {
	return strings.Trim(text, "0123456789") != "" && !strings.Contains(text, " ")
}

// toldStories are the answer to a query.
type toldStories struct {
	all     []*audit.GuestStory
	omitted int  // guests
	partial bool // changes at the gateway may be missing
	mayLack bool // guests may be missing that only the gateway knows by the name
	mayLag  bool // see audit.GuestRecord
}

// stories finds the guests that have had a name or VMID, according to the ledger or to the gateway's changes.
func (a *api) stories(ctx context.Context, q audit.GuestQuery) (told toldStories, _ error) {
	record, err := a.readGuests(ctx, q)
	if err != nil {
		return told, err
	}

	q.VMIDs, told.mayLack = a.vmidsAtGateway(ctx, q.Guest, record.Omitted > 0)
	if len(q.VMIDs) > 0 {
		if record, err = a.readGuests(ctx, q); err != nil {
			return told, err
		}
	}

	// The guests that the gateway has named come first, because they may not match without their changes.
	others := slices.DeleteFunc(record.VMIDs(), func(vmid int) bool { return slices.Contains(q.VMIDs, vmid) })
	for i, vmid := range slices.Concat(q.VMIDs, others) {
		if i >= maxSearchedVMIDs || a.addChanges(ctx, record, change.Query{VMID: vmid, From: record.Begins(vmid)}) {
			told.partial = true
		}
	}

	told.all, told.omitted, told.mayLag = record.Stories(), record.Omitted, record.MayLag
	for _, vmid := range q.VMIDs {
		if !slices.ContainsFunc(told.all, func(s *audit.GuestStory) bool { return s.VMID == vmid }) {
			told.mayLack = true
		}
	}
	return told, nil
}

func (a *api) readGuests(ctx context.Context, q audit.GuestQuery) (*audit.GuestRecord, error) {
	brief, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()
	return a.FindGuests(brief, q)
}

// vmidsAtGateway returns the VMIDs of the guests that had a name during a change, or got it by one. The ledger may only know them by
// another name. If the ledger already has too many guests with that name, only the renamed ones are worth reading.
func (a *api) vmidsAtGateway(ctx context.Context, name string, onlyRenamed bool) (vmids []int, mayLack bool) {
	if a.Changes == nil || !mayBeGuestName(name) {
		return nil, false
	}

	named := audit.NewGuestRecord(name)
	mayLack = a.addChanges(ctx, named, change.Query{Name: name, Search: name}) // Search skips most lines without parsing them

	found := slices.DeleteFunc(named.Stories(), func(s *audit.GuestStory) bool { return onlyRenamed && len(s.Names) == 1 })
	for _, s := range audit.NewestStories(found, maxSearchedVMIDs) {
		vmids = append(vmids, s.VMID)
	}
	return vmids, mayLack || len(found) > maxSearchedVMIDs
}

// addChanges adds one page of the gateway's changes to a record, and reports whether there may be more.
func (a *api) addChanges(ctx context.Context, record *audit.GuestRecord, q change.Query) (partial bool) {
	if a.Changes == nil {
		return true
	}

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
func (a *api) followRenames(ctx context.Context, q *status.Query) (toldStories, error) {
	name := q.Name
	if name == "" && mayBeGuestName(q.Search) {
		name = q.Search
	}
	if name == "" || a.FindGuests == nil {
		return toldStories{}, nil
	}

	told, err := a.stories(ctx, audit.GuestQuery{Guest: name, Newest: recentGuests, Renamed: true, Latest: true})
	if err != nil {
		return toldStories{}, err
	}
	all := told.all
	if q.Name != "" { // a search doesn't wait for the host
		all = slices.Concat(all, a.storiesOnHost(ctx, q.Name))
	} else if len(all) == 0 {
		return told, nil
	}

	q.Orders = make(map[string]bool)
	for _, s := range all {
		q.Lives = append(q.Lives, lifeOf(s))
		for _, id := range s.Orders {
			q.Orders[id] = true
		}
	}

	if q.Name == "" { // a search also matches rows about other guests
		return told, nil
	}

	isElsewhere := func(s *audit.GuestStory) bool { return s.VMID != all[0].VMID }
	if q.VMID == 0 && told.omitted == 0 && len(all) > 0 && !slices.ContainsFunc(all, isElsewhere) {
		q.VMID = all[0].VMID // the VMID is indexed
	}
	if told.omitted == 0 && len(all) > 0 {
		q.NameFrom, q.NameUntil = periodOf(all)
	}
	return told, nil
}

func lifeOf(s *audit.GuestStory) change.Life {
	return change.Life{VMID: s.VMID, From: s.After, Until: s.GoneAt}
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
