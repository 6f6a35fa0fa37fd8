package audit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

// This file decides which guest a fact is about. A story only ends on proof. If the evidence is weaker, it goes on, with a doubt.

func (t *teller) newest() *GuestStory {
	if len(t.stories) == 0 {
		return nil
	}
	return t.stories[len(t.stories)-1]
}

func (t *teller) newStory(f *GuestFact) *GuestStory {
	return &GuestStory{
		VMID: t.vmid, Fate: FateExists, Names: []string{}, Orders: []string{}, Doubts: []string{},
		id: op.Identity{Guest: op.Guest{VMID: t.vmid}}, firstSeen: f.At,
	}
}

// begin starts the story of the next guest with the VMID.
func (t *teller) begin(f *GuestFact) *GuestStory {
	if s := t.newest(); s != nil {
		s.missing(f, "another guest had its number by "+toSecond(f.At))
	}
	t.stories = append(t.stories, t.newStory(f))
	return t.newest()
}

// owner returns the guest to which a volume or backup belongs. The record only has the VMID in the volume's name.
func (t *teller) owner(f *GuestFact) *GuestStory {
	if len(t.stories) == 0 {
		s := t.begin(f)
		s.became = "is only on record as the number in the name of a disk or backup"
		return s
	}
	const note = "Its disks and backups are matched by their number, so they may be those of an earlier guest."
	s := t.newest()
	if len(t.stories) > 1 && !slices.Contains(s.Doubts, note) {
		s.Doubts = append(s.Doubts, note)
	}
	return s
}

// see returns the story of the guest that the host has just shown.
func (t *teller) see(f *GuestFact, id op.Identity) *GuestStory {
	s := t.newest()
	if s == nil {
		return t.begin(f).learn(f, id)
	}
	edits := t.editsBetween(s.lastSeen, f.At)
	match := s.match(id, len(edits) > 0 || s.wasCarriedTo(id))
	isRenamed := namesDiffer(s.id.Name, id.Name) && !slices.ContainsFunc(edits, func(c change.Change) bool { return newName(c) == id.Name })
	if len(edits) > 0 && isRenamed && match == op.MatchPerhapsSame && s.match(id, false) != op.MatchSame {
		match = op.MatchPerhapsOther // the edits don't explain this guest
	}
	switch {
	case s.Fate == FateMissing && match == op.MatchSame:
		s.Fate, s.became, s.GoneAt = FateExists, "", time.Time{}
		s.doubt("It was there again at %s. The record can't tell whether it was restored", toSecond(f.At))
	case s.IsGone() || match == op.MatchOther:
		return t.begin(f).learn(f, id)
	case match == op.MatchPerhapsOther:
		s.mayBeAnother(f.At)
	case s.lastSeen.IsZero() && s.Fate == FateExists:
		s.became = "" // see owner
	}
	if isRenamed {
		s.add(&GuestFact{At: f.At, Position: f.Position}, "renamed", "",
			fmt.Sprintf("By now, its name had changed from %s to %s. The record doesn't show who changed it", s.id.Name, id.Name))
	}
	return s.learn(f, id)
}

// seeCall notes the name that a call at the gateway found. A call has no other evidence, so the rest of the record must explain that name.
func (t *teller) seeCall(s *GuestStory, c change.Change) {
	name := c.Name
	for _, edit := range t.editsBetween(c.At, s.firstSeen) { // the ledger may only know a later name
		if edit.Name == name {
			name = cmp.Or(newName(edit), name)
		}
	}
	if c.Name != "" && len(s.Names) > 0 && !s.hadName(c.Name) && !s.hadName(name) {
		s.mayBeAnother(slices.MaxFunc([]time.Time{c.At, s.firstSeen}, time.Time.Compare))
	}
	s.wasCalled(c.Name, c.At)
}

func (s *GuestStory) mayBeAnother(at time.Time) {
	s.doubt("The record can't tell whether it was changed on the host before %s, or another guest got its number", toSecond(at))
}

// wasCarriedTo reports whether a client has given the kept guest this new hostname or UUID. The ledger shows that even if the call
// passed another instance's gateway.
func (s *GuestStory) wasCarriedTo(id op.Identity) bool {
	return slices.ContainsFunc(s.carriedTo, func(next op.Identity) bool {
		if id.Type == op.LXC {
			return next.Name == id.Name && id.Name != s.id.Name
		}
		return next.SMBIOSUUID == id.SMBIOSUUID && namesDiffer(id.SMBIOSUUID, s.id.SMBIOSUUID)
	})
}

func namesDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// match compares an identity with the guest's. If a client has edited the guest since, only values that can't be edited count.
func (s *GuestStory) match(id op.Identity, edited bool) op.Match {
	was := s.id
	differ := func(a, b int64) bool { return a != 0 && b != 0 && a != b }
	switch {
	case namesDiffer(string(was.Type), string(id.Type)), namesDiffer(was.UID, id.UID), differ(was.RTime, id.RTime):
		return op.MatchOther
	case was.UID != "" && was.UID == id.UID:
		return op.MatchSame
	case differ(was.CTime, id.CTime):
		return op.MatchOther
	case edited:
		return op.MatchPerhapsSame
	}
	id.Guest = was.Guest
	c := op.CompareGuests(was, id)
	if c.ForClient() == op.MatchOther && !c.ProvenOther() {
		return op.MatchPerhapsOther
	}
	return c.ForClient()
}

// learn updates the guest's identity. Most events only have some of its values.
func (s *GuestStory) learn(f *GuestFact, id op.Identity) *GuestStory {
	was := &s.id
	was.Type, was.UID, was.WritID = cmp.Or(id.Type, was.Type), cmp.Or(id.UID, was.UID), cmp.Or(id.WritID, was.WritID)
	was.SMBIOSUUID, was.VMGenID = cmp.Or(id.SMBIOSUUID, was.SMBIOSUUID), cmp.Or(id.VMGenID, was.VMGenID)
	was.CTime, was.RTime = cmp.Or(id.CTime, was.CTime), cmp.Or(id.RTime, was.RTime)
	if len(id.MACs) > 0 {
		was.MACs = id.MACs
	}
	s.lastSeen = f.At
	s.wasCalled(id.Name, f.At)
	return s
}

func (s *GuestStory) hadName(name string) bool { return slices.Contains(s.Names, SafeLine(name)) }

func (s *GuestStory) wasCalled(name string, at time.Time) {
	if name != "" && !s.hadName(name) {
		s.Names = append(s.Names, SafeLine(name))
	}
	if name != "" && (s.id.Name == "" || !at.Before(s.lastSeen)) {
		s.id.Name = name
	}
}

// restored forgets the values that a restore takes from its backup.
func (s *GuestStory) restored() {
	s.id = op.Identity{Guest: s.id.Guest, Name: s.id.Name, UID: s.id.UID, RTime: s.id.RTime}
}

// meant returns the guest that an order is for. A signed file may be for a guest that is long gone.
func (t *teller) meant(f *GuestFact) *GuestStory {
	switch {
	case f.Intent.Target.Guest == nil:
		return t.owner(f)
	case f.Type != op.TypeStarted && f.Identity != nil: // a request has just read the guest
		return t.see(f, *f.Identity)
	case t.launched[f.Order] != nil:
		return t.see(f, *t.launched[f.Order])
	}
	id := op.Identity{Guest: *f.Intent.Target.Guest, Name: f.Name}
	if f.Identity != nil {
		id = *f.Identity
	}
	for _, s := range slices.Backward(t.stories) {
		if match := s.match(id, false); match == op.MatchSame || (match != op.MatchOther && !s.IsGone()) {
			return s
		}
	}
	if s := t.newest(); s != nil && !s.IsGone() && namesDiffer(id.Name, f.Name) {
		earlier := t.beforeNewest(f).learn(f, id)
		earlier.missing(&GuestFact{At: s.firstSeen}, "another guest had its number by "+toSecond(s.firstSeen))
		return earlier
	}
	return t.see(f, id)
}

func (t *teller) beforeNewest(f *GuestFact) *GuestStory {
	s := t.newStory(f)
	t.stories = slices.Insert(t.stories, len(t.stories)-1, s)
	return s
}

// lostOutside returns the guest that was destroyed outside writ. The service notices that late, so the next guest may be on record first.
func (t *teller) lostOutside(f *GuestFact) *GuestStory {
	d, s := f.Outside, t.newest()
	id := op.Identity{Guest: *d.Target.Guest, Name: d.Name}
	if s == nil {
		return t.see(f, id)
	}
	if d.UPID != "" && d.Failed == "" && !d.Replaced && s.firstSeen.After(d.Time) {
		if n := len(t.stories); n > 1 && t.stories[n-2].Fate == FateMissing {
			return t.stories[n-2]
		}
		if namesDiffer(s.id.Name, d.Name) || s.firstSeen.Sub(d.Time) > time.Second {
			earlier := t.beforeNewest(f).learn(&GuestFact{At: d.Time}, id)
			if !namesDiffer(s.id.Name, d.Name) {
				s.doubt("The destroy at %s counts as that of an earlier guest, which is wrong if its node's clock was behind", toSecond(d.Time))
			}
			return earlier
		}
	}
	if s.Fate == FateMissing {
		return s
	}
	before := s.lastSeen
	s = t.see(f, id)
	s.lastSeen = before // the host hasn't shown it now
	return s
}

// wasGone reports whether a call came after the end of a guest. The end of a missing guest is unknown, so the names decide.
func (t *teller) wasGone(i int, c change.Change) bool {
	s := t.stories[i]
	namesNext := i+1 < len(t.stories) && t.stories[i+1].hadName(c.Name) && !s.hadName(c.Name)
	return s.IsGone() && (c.At.After(s.GoneAt) || (namesNext && c.At.After(s.lastSeen)))
}

var identifying = regexp.MustCompile(`^(name|hostname|smbios1|vmgenid|net\d+)$`)

// editsBetween returns the calls that have changed how a guest is identified.
func (t *teller) editsBetween(from, until time.Time) (edits []change.Change) {
	first, _ := slices.BinarySearchFunc(t.changes, from, func(c change.Change, at time.Time) int { return c.At.Compare(at) })
	identifies := func(p change.Param) bool { return identifying.MatchString(p.Name) }
	for _, c := range t.changes[first:] {
		if c.At.After(until) {
			break
		}
		if strings.HasSuffix(c.Path, "/config") && slices.ContainsFunc(c.Params, identifies) {
			edits = append(edits, c)
		}
	}
	return edits
}

// newName returns the name that a call gives its guest, if any.
func newName(c change.Change) string {
	for _, p := range c.Params {
		if (p.Name == "name" || p.Name == "hostname") && p.Value != nil && strings.HasSuffix(c.Path, "/config") {
			return *p.Value
		}
	}
	return ""
}
