package op

import (
	"regexp"
	"slices"
	"strings"
)

// Proxmox VE reuses a VMID within seconds, and no value of a guest is both unique and permanent. People can edit the name, the
// UUID and the MAC addresses, a rollback or restore renews the generation id, and clones copy the creation time.
//
// Since 9.3 the host registers guests with a uid and an rtime, which people can't edit. If both sides have them, a difference
// proves another guest. But an older guest only gets them with its next write, and a restore over a guest keeps them, whatever
// is in the backup. A guest that is restored to a free VMID has a new rtime, and may have a new uid.
//
// So "is this the same guest?" has no single answer. CompareGuests finds the differences, and each rule below draws the
// conclusion that is safe for its own question. testdata/sameguest.txt shows their answers side by side. The auditor has
// its own copy of the rules for signatures and standing orders. A host-call that hands a disk to another guest needs no rule:
// people sign that guest's values as text, and the text must not change.

// An Identity holds the values that can distinguish a guest from others. Empty values are missing or unknown.
type Identity struct {
	Guest

	Name, SMBIOSUUID, VMGenID, WritID, UID string
	CTime, RTime                           int64
	MACs                                   []string
}

// Identity returns the identity of an observed guest.
func (o Observed) Identity() Identity {
	return Identity{
		Guest: Guest{Type: o.Type, VMID: o.VMID}, Name: o.Name, SMBIOSUUID: o.SMBIOSUUID, VMGenID: o.VMGenID, WritID: o.WritID,
		UID: o.UID, CTime: o.CTime, RTime: o.RTime, MACs: o.MACs,
	}
}

// Blank reports whether a virtual machine has nothing to identify it, as while it is being restored. Its uid doesn't
// count, because it keeps that during a restore.
func (i Identity) Blank() bool {
	hasRandomID := i.SMBIOSUUID != "" || i.VMGenID != "" || len(i.MACs) > 0
	return i.Type == QEMU && !hasRandomID && i.CTime == 0
}

// A relation says how one value of two identities compares.
type relation uint8

const (
	absent relation = iota // from both
	lost
	gained
	equal
	different
)

func relate(before, now, same bool) relation {
	switch {
	case before && now && same:
		return equal
	case before && now:
		return different
	case before:
		return lost
	case now:
		return gained
	}
	return absent
}

func (r relation) inBoth() bool          { return r == equal || r == different }
func (r relation) lostOrDifferent() bool { return r == lost || r == different }
func (r relation) changed() bool         { return r != absent && r != equal }

// A GuestComparison holds the differences between two identities. Its methods are the rules.
type GuestComparison struct {
	before, now                                   Identity
	name, uuid, generation, writID, created, macs relation // macs is equal if one address is shared
	uid, rtime                                    relation
}

// CompareGuests compares a guest that was seen, signed for or backed up with the one that is there now.
func CompareGuests(before, now Identity) GuestComparison {
	text := func(before, now string) relation { return relate(before != "", now != "", before == now) }
	moment := func(before, now int64) relation { return relate(before != 0, now != 0, before == now) }
	sharesMAC := slices.ContainsFunc(before.MACs, func(mac string) bool { return slices.Contains(now.MACs, mac) })

	return GuestComparison{
		before: before, now: now,
		name: text(before.Name, now.Name), uuid: text(before.SMBIOSUUID, now.SMBIOSUUID),
		generation: text(before.VMGenID, now.VMGenID), writID: text(before.WritID, now.WritID),
		created: moment(before.CTime, now.CTime), macs: relate(len(before.MACs) > 0, len(now.MACs) > 0, sharesMAC),
		uid: text(before.UID, now.UID), rtime: moment(before.RTime, now.RTime),
	}
}

// otherRegistration reports whether the host itself distinguishes the two guests.
func (c GuestComparison) otherRegistration() bool { return c.uid == different || c.rtime == different }

// sameRegistration reports whether the guest was never destroyed in between. A restore may have overwritten it.
func (c GuestComparison) sameRegistration() bool { return c.uid == equal && c.rtime == equal }

// A Mismatch marks the values that aren't as they were signed.
type Mismatch struct{ Guest, Name, SMBIOSUUID, VMGenID, WritID, UID, RTime, CTime, MACs bool }

// SinceSigning answers: may a writ run on this guest? A wrong yes destroys the wrong guest, and a wrong no costs another
// signature. So every signed value must be unchanged, and a virtual machine must not even have gained a UUID or generation id.
// The caller ignores CTime and MACs if the document omits them.
func (c GuestComparison) SinceSigning() Mismatch {
	vm := c.before.Type == QEMU
	return Mismatch{
		Guest: c.before.Guest != c.now.Guest, Name: c.name.lostOrDifferent(), WritID: c.writID.lostOrDifferent(),
		SMBIOSUUID: vm && c.uuid.changed(), VMGenID: vm && c.generation.changed(), CTime: c.created.changed(),
		UID: c.uid.lostOrDifferent(), RTime: c.rtime.lostOrDifferent(),
		MACs: !slices.Equal(slices.Sorted(slices.Values(c.before.MACs)), slices.Sorted(slices.Values(c.now.MACs))),
	}
}

// Replaced answers: can a refusal tell people that their order was for an earlier guest? That must not be said of a guest that
// was only renamed or rolled back, so only the registration counts, or else the UUID and writ's marker.
func (c GuestComparison) Replaced() bool {
	if c.sameRegistration() {
		return false
	}
	return c.otherRegistration() || c.uuid.lostOrDifferent() || c.writID.lostOrDifferent()
}

// Identical answers: does a standing order cover this guest? No person checks such an op, so nothing may differ. Standing
// orders only keep the values that ordinary work leaves alone: see signedop.GuestIdentity. Identical also finds duplicate records.
func (c GuestComparison) Identical() bool {
	if c.before.Guest != c.now.Guest || c.otherRegistration() {
		return false
	}

	changed := slices.ContainsFunc([]relation{c.name, c.uuid, c.generation, c.writID, c.created}, relation.changed)
	return !changed && slices.Equal(c.before.MACs, c.now.MACs)
}

// SameGeneration answers: did a change reach the guest that was read before it, or has a restore replaced that guest? The
// change may be to the UUID itself, so only the generation id and the registration count.
func (c GuestComparison) SameGeneration() bool {
	return !c.generation.changed() && !c.otherRegistration()
}

// Renewed answers: did a restore or rollback reach this machine? Both give it a new generation id, so an id that was only added
// or removed proves nothing.
func (c GuestComparison) Renewed() bool { return c.generation == different }

// NeverRenewed answers: is it proven that no restore or rollback of this machine has finished? That takes a generation id on
// both sides.
func (c GuestComparison) NeverRenewed() bool { return c.generation == equal && !c.otherRegistration() }

// NeverDestroyed answers: is it proven that no destroy of this guest has finished? The UUID, the MAC addresses and writ's marker
// don't prove that, because a restored copy has them too.
func (c GuestComparison) NeverDestroyed() bool { return c.sameRegistration() || c.NeverRenewed() }

// A Match says how sure it is that a client means a guest. Greater is surer.
type Match uint8

const (
	MatchUnknown      Match = iota // there is nothing to compare
	MatchOther                     // proven
	MatchPerhapsOther              // something differs that can change
	MatchPerhapsSame               // only the names can be compared, and they are equal
	MatchSame                      // proven
)

// ForClient answers: is this the guest that a tool made or saw? Tools rename and reconfigure their guests all the time, and may
// only have seen a name in a list. So the strongest value that both sides have decides.
func (c GuestComparison) ForClient() Match {
	either := func(same bool, otherwise Match) Match {
		if same {
			return MatchSame
		}
		return otherwise
	}

	switch {
	case c.before.Guest != c.now.Guest, c.uid == different:
		return MatchOther
	case c.rtime == different: // restored after a destroy: only people know whether the tool means that successor
		return MatchPerhapsOther
	case c.uuid.inBoth():
		return either(c.uuid == equal, MatchOther)
	case c.generation == different && c.name == different && c.macs != equal:
		return MatchOther
	case c.generation.inBoth(): // a new one alone may come from a rollback
		return either(c.generation == equal, MatchPerhapsOther)
	case c.writID.inBoth():
		return either(c.writID == equal, MatchOther)
	case c.macs == different && c.name == equal: // reconfigured, or a new guest
		return MatchPerhapsOther
	case c.macs.inBoth():
		return either(c.macs == equal, MatchOther)
	case c.sameRegistration():
		return MatchSame
	case c.name == equal:
		return MatchPerhapsSame
	case c.name == different:
		return MatchPerhapsOther
	}
	return MatchUnknown
}

// OnlyByMACs answers: is MatchSame too weak to make a machine the tool's own? A tool can give any machine the MAC addresses of
// its own, and that isn't recorded.
func (c GuestComparison) OnlyByMACs() bool {
	hasBetterProof := c.now.SMBIOSUUID != "" || c.generation.inBoth() || c.sameRegistration()
	return c.now.Type == QEMU && !hasBetterProof
}

// ProvenOther answers: is the guest in the recycle bin gone, because another one has its VMID? A wrong yes ends its wait and
// voids its keeps. So it takes another registration, or a configuration that edits don't explain.
func (c GuestComparison) ProvenOther() bool { return c.otherRegistration() || c.otherConfig() }

// otherConfig reports whether the configuration belongs to another guest. Another creation time proves that. Otherwise a machine
// needs another UUID and no equal random value, and a container needs another name and other MAC addresses.
func (c GuestComparison) otherConfig() bool {
	switch {
	case c.before.Type == "" || c.now.Type == "":
		return false
	case c.before.Type != c.now.Type, c.created == different:
		return true
	case c.sameRegistration():
		return false
	case c.before.Type == LXC:
		return c.name.changed() && c.macs == different
	case c.now.Blank():
		return false
	}
	return c.uuid.changed() && c.generation != equal && c.macs != equal
}

// CoveredByKeep answers: does a keep bar older orders for this guest? A wrong no destroys a guest that people kept, so it does
// unless the guest is proven to be another. If the kept guest was destroyed since, only a restored copy needs the bar.
//
// Another registration alone doesn't end the bar. A restored copy has a new rtime. It also has a new uid if its backup is older
// than the uid, or if another copy has taken that.
func (c GuestComparison) CoveredByKeep(destroyed bool) bool {
	switch {
	case c.uid == equal:
		return true
	case c.otherConfig():
		return false
	case c.uid == different && c.uuid != equal:
		destroyed = true
	}

	noCopy := c.now.Type == "" || c.macs == different
	return !destroyed || !noCopy
}

// GuestEvidence names the values that are equal and unequal, for people.
type GuestEvidence struct {
	Equal, Unequal []string
	provenOther    bool
}

// A GuestVerdict is the conclusion from GuestEvidence.
type GuestVerdict uint8

const (
	SameGuest GuestVerdict = iota + 1
	OtherGuest
	Undecided
)

// Evidence answers: after an attempt, is this still the guest that it was sent to? Either wrong answer would put a false outcome
// on record, so the verdict may be Undecided. Names and creation times don't count, because a recreated guest has the same ones.
func (c GuestComparison) Evidence() GuestEvidence {
	e := GuestEvidence{provenOther: c.otherRegistration()}
	add := func(what string, same, other bool) {
		if same {
			e.Equal = append(e.Equal, what)
		} else if other {
			e.Unequal = append(e.Unequal, what)
		}
	}

	add("uid", c.sameRegistration(), c.uid == different)
	add("rtime", false, c.uid == equal && c.rtime == different)
	add("SMBIOS uuid", c.uuid == equal, c.uuid == different)
	add("vmgenid", c.generation == equal, c.generation == different)
	add("MAC addresses", c.macs == equal, c.macs == different)
	add("writ id", c.writID == equal, c.writID.lostOrDifferent())
	return e
}

// Verdict needs all values to agree, unless the host has registered another guest. People may have changed a value by hand, so
// another guest needs two unequal values, or one if the attempt's task says that it destroyed the old guest.
func (e GuestEvidence) Verdict(taskSaysDone bool) GuestVerdict {
	enoughUnequal := len(e.Unequal) >= 2 || (len(e.Unequal) == 1 && taskSaysDone)
	switch {
	case e.provenOther:
		return OtherGuest
	case len(e.Equal) > 0 && len(e.Unequal) == 0:
		return SameGuest
	case len(e.Equal) == 0 && enoughUnequal:
		return OtherGuest
	}
	return Undecided
}

// String lists what was compared.
func (e GuestEvidence) String() string {
	var parts []string
	if len(e.Equal) > 0 {
		parts = append(parts, "same "+strings.Join(e.Equal, ", "))
	}
	if len(e.Unequal) > 0 {
		parts = append(parts, "other "+strings.Join(e.Unequal, ", "))
	}

	if parts == nil {
		return "nothing identifies it"
	}
	return strings.Join(parts, "; ")
}

// BackupInPlan answers: should a plan call a backup (before) one of this guest, and which values show it? A backup may be old,
// so an equal UUID excuses another generation id. An equal name proves nothing. Another name counts if nothing else is equal,
// and for unmarked containers without a uid, because tools recreate them with their reserved MAC addresses. The rtime doesn't
// count: a guest that was restored from a backup can be restored from it again.
func (c GuestComparison) BackupInPlan() (GuestVerdict, string) {
	if c.before.Type != c.now.Type {
		return OtherGuest, "other type"
	}

	if c.uuid == equal {
		c.generation = absent
	}
	c.rtime = c.uid

	e := c.Evidence()
	weakContainer := c.before.Type == LXC && c.before.WritID == "" && c.uid != equal
	if c.name == different && (len(e.Equal) == 0 || weakContainer) {
		e.Unequal = append(e.Unequal, "name")
	}
	return e.Verdict(false), e.String()
}

// BackupBeforeDestroy answers: does a backup (now) allow the guest to be destroyed? Unlike a plan, it excuses nothing: a copy
// that was restored in another cluster has the same UUID, but another generation id.
func (c GuestComparison) BackupBeforeDestroy() bool {
	return c.before.Type == c.now.Type && c.Evidence().Verdict(false) == SameGuest
}

var uidForm = regexp.MustCompile(`^[a-z2-7]{20}$`)

// IsUID reports whether a text has the form of a guest's uid.
func IsUID(text string) bool { return uidForm.MatchString(text) }
