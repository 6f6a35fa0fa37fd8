package audit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Proxmox VE reuses VMIDs, so the events of one VMID can be about several guests. This file assigns each event to the history (the
// story) of one guest. A new story only begins if the record proves that another guest has the VMID. If the evidence is weaker, the
// present story continues, with a note that tells the reader about the doubt.

// newest returns the story of the last guest that had the VMID, or nil if there is none.
func (t *storyBuilder) newest() *GuestStory {
	if len(t.stories) == 0 {
		return nil
	}
	return t.stories[len(t.stories)-1]
}

func (t *storyBuilder) newStory(f *GuestFact) *GuestStory {
	return &GuestStory{
		VMID: t.vmid, Fate: FateExists, Names: []string{}, Orders: []string{}, Doubts: []string{},
		id: op.Identity{Guest: op.Guest{VMID: t.vmid}}, firstSeen: f.At,
	}
}

// beginStory starts the story of a new guest with the VMID. If no destroy of the previous guest is on record, that guest is missing.
func (t *storyBuilder) beginStory(f *GuestFact) *GuestStory {
	if s := t.newest(); s != nil {
		s.markMissing(f, "another guest had its number by "+toSecond(f.At))
	}
	t.stories = append(t.stories, t.newStory(f))
	return t.newest()
}

// storyOfVolume returns the story of the guest that owns a disk or backup. The only evidence is the VMID in the volume's name, so
// the volume is assigned to the newest guest.
func (t *storyBuilder) storyOfVolume(f *GuestFact) *GuestStory {
	if len(t.stories) == 0 {
		s := t.beginStory(f)
		s.fateText = "is only on record as the number in the name of a disk or backup"
		return s
	}
	const note = "Its disks and backups are matched by their number, so they may be those of an earlier guest."
	s := t.newest()
	if len(t.stories) > 1 && !slices.Contains(s.Doubts, note) {
		s.Doubts = append(s.Doubts, note)
	}
	return s
}

// storyOfObserved returns the story of a guest that writ read from the host at the time of f. It begins a new story if the previous
// guest is gone, or is provably a different one.
func (t *storyBuilder) storyOfObserved(f *GuestFact, id op.Identity) *GuestStory {
	s := t.newest()
	if s == nil {
		return t.beginStory(f).updateIdentity(f, id)
	}

	edits := t.editsBetween(s.lastSeen, f.At)
	match := s.match(id, len(edits) > 0 || s.changedWhileKept(id))
	isRenamed := namesDiffer(s.id.Name, id.Name) && !slices.ContainsFunc(edits, func(c change.Change) bool { return c.NewName() == id.Name })
	if len(edits) > 0 && isRenamed && match == op.MatchPerhapsSame && s.match(id, false) != op.MatchSame {
		match = op.MatchPerhapsOther // no recorded edit explains the new name
	}
	mayBeRenamed := match == op.MatchOther && s.match(id, true) != op.MatchOther && t.hasLostChanges(s, f.At)

	if s.mayBeRenamed && s.Fate == FateUnknown && (match != op.MatchOther || mayBeRenamed) {
		s.become(FateExists, "")
		s.mayBeRenamed = false
	}

	switch {
	case mayBeRenamed && !s.IsGone():
		s.doubt("Another guest seemed to have its number at %s. %s", toSecond(f.At), sameAfterRestore)
	case s.Fate == FateMissing && match == op.MatchSame:
		s.Fate, s.fateText, s.GoneAt = FateExists, "", time.Time{}
		s.doubt("It was there again at %s. The record can't tell whether it was restored", toSecond(f.At))
	case s.IsGone() || match == op.MatchOther:
		return t.beginStory(f).updateIdentity(f, id)
	case match == op.MatchPerhapsOther:
		s.doubtIdentity(f.At)
	case s.lastSeen.IsZero() && s.Fate == FateExists:
		s.fateText = "" // until now, only a disk or backup of the guest was on record
	}

	if isRenamed {
		s.add(&GuestFact{At: f.At, Position: f.Position}, "renamed", "",
			fmt.Sprintf("By now, its name had changed from %s to %s. The record doesn't show who changed it", s.id.Name, id.Name))
	}
	return s.updateIdentity(f, id)
}

// checkNameInCall records the name that the guest had when a call passed the gateway. The name is the call's only evidence of which
// guest it changed. If no recorded name or rename explains it, the story gets a doubt.
func (t *storyBuilder) checkNameInCall(s *GuestStory, c change.Change) {
	name := c.Name
	for _, edit := range t.editsBetween(c.At, s.firstSeen) { // the ledger may only know a later name
		if edit.Name == name {
			name = cmp.Or(edit.NewName(), name)
		}
	}
	if c.Name != "" && len(s.Names) > 0 && !s.hadName(c.Name) && !s.hadName(name) {
		s.doubtIdentity(slices.MaxFunc([]time.Time{c.At, s.firstSeen}, time.Time.Compare))
	}
	s.recordName(c.Name, c.At)
}

// doubtIdentity notes that the guest may have been replaced by another one with the same VMID.
func (s *GuestStory) doubtIdentity(at time.Time) {
	s.doubt("The record can't tell whether it was changed on the host before %s, or another guest got its number", toSecond(at))
}

// changedWhileKept reports whether a client gave the guest this hostname or UUID after people had kept the guest. The ledger records
// such a change even if the call passed the gateway of another instance.
func (s *GuestStory) changedWhileKept(id op.Identity) bool {
	return slices.ContainsFunc(s.keptAs, func(next op.Identity) bool {
		if id.Type == op.LXC {
			return next.Name == id.Name && id.Name != s.id.Name
		}
		return next.SMBIOSUUID == id.SMBIOSUUID && namesDiffer(id.SMBIOSUUID, s.id.SMBIOSUUID)
	})
}

// namesDiffer reports whether both values are known and differ.
func namesDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// match reports whether id belongs to the story's guest. If a client has edited the guest since writ last read it, match only compares
// the values that clients can't edit.
func (s *GuestStory) match(id op.Identity, edited bool) op.Match {
	known := s.id
	differ := func(a, b int64) bool { return a != 0 && b != 0 && a != b }
	switch {
	case namesDiffer(string(known.Type), string(id.Type)), namesDiffer(known.UID, id.UID), differ(known.RTime, id.RTime):
		return op.MatchOther
	case known.UID != "" && known.UID == id.UID:
		return op.MatchSame
	case differ(known.CTime, id.CTime):
		return op.MatchOther
	case edited:
		return op.MatchPerhapsSame
	}
	id.Guest = known.Guest
	c := op.CompareGuests(known, id)
	if c.ForClient() == op.MatchOther && !c.ProvenOther() {
		return op.MatchPerhapsOther
	}
	return c.ForClient()
}

// updateIdentity stores what an event says about the guest. Most events have only some values, so the others stay as they were.
func (s *GuestStory) updateIdentity(f *GuestFact, id op.Identity) *GuestStory {
	known := &s.id
	known.Type, known.UID, known.WritID = cmp.Or(id.Type, known.Type), cmp.Or(id.UID, known.UID), cmp.Or(id.WritID, known.WritID)
	known.SMBIOSUUID, known.VMGenID = cmp.Or(id.SMBIOSUUID, known.SMBIOSUUID), cmp.Or(id.VMGenID, known.VMGenID)
	known.CTime, known.RTime = cmp.Or(id.CTime, known.CTime), cmp.Or(id.RTime, known.RTime)
	if len(id.MACs) > 0 {
		known.MACs = id.MACs
	}
	s.lastSeen = f.At
	if f.Type != bin.TypeKeepCarried && f.Outside == nil { // those only repeat what was known
		s.readAt = f.At
	}
	s.recordName(id.Name, f.At)
	return s
}

func (s *GuestStory) hadName(name string) bool { return slices.Contains(s.Names, SafeLine(name)) }

// recordName adds a name to the guest's names. It becomes the current name unless writ has read a name more recently.
func (s *GuestStory) recordName(name string, at time.Time) {
	if name != "" && !s.hadName(name) {
		s.Names = append(s.Names, SafeLine(name))
	}
	if name != "" && (s.id.Name == "" || !at.Before(s.lastSeen)) {
		s.id.Name = name
	}
}

// forgetRestoredValues clears the values that a restore overwrites from the backup, so that the restored guest continues its story.
func (s *GuestStory) forgetRestoredValues() {
	s.id = op.Identity{Guest: s.id.Guest, Name: s.id.Name, UID: s.id.UID, RTime: s.id.RTime}
}

// storyOfOrder returns the story of the guest that an op or a request targets. That need not be the newest guest, because people can
// submit a writ long after its guest was destroyed.
func (t *storyBuilder) storyOfOrder(f *GuestFact) *GuestStory {
	switch {
	case f.Intent.Target.Guest == nil:
		return t.storyOfVolume(f)
	case f.Type == request.TypeMade && f.Identity != nil: // a request has just read the guest
		return t.storyOfObserved(f, *f.Identity)
	case t.launched[f.Order] != nil:
		return t.storyOfObserved(f, *t.launched[f.Order])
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

	// The writ names another guest than the host has now, so it was signed for a previous guest with this VMID.
	if s := t.newest(); s != nil && !s.IsGone() && namesDiffer(id.Name, f.Name) {
		earlier := t.insertEarlierStory(f).updateIdentity(f, id)
		earlier.markMissing(&GuestFact{At: s.firstSeen}, "another guest had its number by "+toSecond(s.firstSeen))
		return earlier
	}
	return t.storyOfObserved(f, id)
}

// insertEarlierStory adds a story for a guest that had the VMID before the newest guest.
func (t *storyBuilder) insertEarlierStory(f *GuestFact) *GuestStory {
	s := t.newStory(f)
	t.stories = slices.Insert(t.stories, len(t.stories)-1, s)
	return s
}

// storyOfOutsideDestroy returns the story of a guest that was destroyed without writ. The service notices such a destroy late, so a
// new guest with the same VMID may already be on record.
func (t *storyBuilder) storyOfOutsideDestroy(f *GuestFact) *GuestStory {
	d, s := f.Outside, t.newest()
	id := op.Identity{Guest: *d.Target.Guest, Name: d.Name}
	if s == nil {
		s = t.storyOfObserved(f, id)
		s.lastSeen = time.Time{} // writ may notice the destroy long after it
		return s
	}

	// If the destroy succeeded before the newest guest first appeared, it probably destroyed the previous guest.
	if d.UPID != "" && d.Failed == "" && !d.Replaced && s.firstSeen.After(d.Time) {
		if n := len(t.stories); n > 1 && t.stories[n-2].Fate == FateMissing {
			return t.stories[n-2]
		}
		if namesDiffer(s.id.Name, d.Name) || s.firstSeen.Sub(d.Time) > time.Second {
			earlier := t.insertEarlierStory(f).updateIdentity(&GuestFact{At: d.Time}, id)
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
	s = t.storyOfObserved(f, id)
	s.lastSeen = before // the report of a destroy doesn't show that the guest still existed
	return s
}

// goneBeforeCall reports whether the guest of story i was already gone when a call passed the gateway. The record lacks the exact
// time at which a missing guest disappeared, so a call that has the name of the next guest is assigned to that guest.
func (t *storyBuilder) goneBeforeCall(i int, c change.Change) bool {
	s := t.stories[i]
	namesNextGuest := i+1 < len(t.stories) && t.stories[i+1].hadName(c.Name) && !s.hadName(c.Name)
	return s.IsGone() && (c.At.After(s.GoneAt) || (namesNextGuest && c.At.After(s.lastSeen)))
}

var identityParam = regexp.MustCompile(`^(name|hostname|smbios1|vmgenid|net\d+)$`)

// editsBetween returns the calls in a period that set the guest's name, UUID, generation ID or network devices.
func (t *storyBuilder) editsBetween(from, until time.Time) (edits []change.Change) {
	first, _ := slices.BinarySearchFunc(t.changes, from, func(c change.Change, at time.Time) int { return c.At.Compare(at) })
	identifies := func(p change.Param) bool { return identityParam.MatchString(p.Name) }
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
