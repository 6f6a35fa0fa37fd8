package host

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Unmet returns how the target differs from what the signers of a document expect and the class requires. If the
// result is empty, the op may be launched. Benign ops have no document.
func Unmet(in op.Intent, doc signedop.Document, seen op.Observed) op.Obstacles {
	var kept op.Obstacles
	if doc.SetAside != "" && seen.Found {
		kept = keptInBin(doc, seen)
		seen.Protection = false // which writ itself lifts, right before the launch
	}
	return slices.Concat(kept, unmet(in, doc.Expect, seen), disksLost(doc.Expect, seen), needsPeople(doc, seen))
}

// keptInBin returns why a guest is no longer in the recycle bin under this request. People who want to use a guest have to
// remove its protection first. If another request has put the guest there again, its wait starts over.
func keptInBin(doc signedop.Document, seen op.Observed) op.Obstacles {
	switch {
	case !seen.Protection:
		return op.Obstacles{op.Obstaclef(op.FieldProtection,
			"the guest is not protected any more, as guests in the recycle bin are, so it is kept")}
	case !strings.HasPrefix(string(doc.SetAside), seen.InBin): // people may have edited the notes that say it
		return op.Obstacles{op.Obstaclef("set_aside", "the guest was kept, and has been put into the recycle bin again since")}
	case doc.Expect.Name == "" && seen.Name != "": // documents can't demand that a guest has no name
		return op.Obstacles{op.Obstaclef(op.FieldExpect+".name", "the guest had none when it was requested, the host has %q", seen.Name)}
	}
	return nil
}

func unmet(in op.Intent, x signedop.Expect, seen op.Observed) op.Obstacles {
	if why := absent(in, seen); why != nil {
		return why
	}

	var why op.Obstacles
	if in.Target.Guest != nil {
		why = append(why, identityMismatch(in, x, seen)...)
	}
	why = append(why, subjectMismatch(in, x, seen)...)
	if len(why) > 0 && !in.Class.Benign() {
		why[len(why)-1].Text += "; it has changed, or it is another one: look at it before you order this again"
	}

	if x.Plan != "" && x.Plan != seen.Plan {
		gone := missingVolumes(seen)
		if gone != "" {
			gone = fmt.Sprintf(" (%s)", gone)
		}
		why = append(why, op.Obstaclef(op.FieldExpect+".plan",
			"signed for plan %s, what would be taken away now is plan %s%s; plan again (writ plan), "+
				"and sign what it shows", x.Plan, seen.Plan, gone))
	}
	why = append(why, otherRun(in, x, seen)...)

	if !seen.NodeOnline {
		why = append(why, op.Obstaclef("node", "%s is not online", seen.Node))
	}
	if !seen.Quorate {
		// Without quorum the host frees local disks and then can't write the
		// config: data gone, guest still listed.
		why = append(why, op.Obstaclef("quorum", "the cluster has no quorum; nothing runs until it has one"))
	}
	return append(why, obstacles(in, seen)...)
}

// OtherGuest says that an order was for another guest, which had the VMID before. It returns "" if the guest is the
// right one.
func OtherGuest(x signedop.Expect, seen op.Observed) string {
	if !seen.Found || !op.CompareGuests(x.Identity(op.Guest{}), seen.Identity()).Replaced() {
		return ""
	}
	now, before := cmp.Or(plain(seen.Name), "the guest"), plain(x.Name)
	switch before {
	case "":
		before = "another guest"
	case now:
		before = "an earlier " + now
	}
	return fmt.Sprintf("%s was spared. The request was for %s, which had this number before", now, before)
}

// plain returns a name without quotes, but with control characters escaped.
func plain(name string) string { return strings.Trim(strconv.Quote(name), `"`) }

// Obstacles returns what would stop an op whose signers expect exactly what was observed.
func Obstacles(in op.Intent, seen op.Observed) op.Obstacles {
	return unmet(in, asSeen(in, seen), seen)
}

// asSeen expects what was observed, and that the subject of the class exists.
func asSeen(in op.Intent, seen op.Observed) signedop.Expect {
	x := signedop.Expect{SMBIOSUUID: seen.SMBIOSUUID, VMGenID: seen.VMGenID, Volumes: seen.Volumes}
	switch in.About().Expects {
	case class.SnapshotThere:
		x.Snapshot = &signedop.SnapshotExpect{}
		if seen.Snapshot != nil {
			x.Snapshot.Time = seen.Snapshot.Time
		}
	case class.ArchiveThere:
		x.Archive = &signedop.VolumeExpect{}
		if a := seen.Archive; a != nil {
			x.Archive = &signedop.VolumeExpect{Size: a.Size, CTime: &a.CTime}
		}
	case class.NoSubject, class.VolumeThere, class.PoolThere, class.DiskThere:
	}
	return x
}

// absent reports that the target doesn't exist; empty if it does.
func absent(in op.Intent, seen op.Observed) op.Obstacles {
	t := in.Target
	there := seen.Found
	switch {
	case t.Volume != "":
		there = there && seen.Volume != nil && seen.Volume.ID == t.Volume
	case t.Pool != nil:
		there = there && seen.Pool != nil && seen.Pool.Pool == *t.Pool
	case t.Disk != "":
		there = there && seen.Disk != nil && seen.Disk.Path == t.Disk
	case t.Guest == nil && !in.About().CarriesCall:
		there = false
	}
	boundToNode := t.Guest == nil || in.About().CarriesCall // a call's path names the node
	switch {
	case there && boundToNode && seen.Node != t.Node:
		return op.Obstacles{op.Obstaclef("target", "signed for node %s, it was seen on %s", t.Node, seen.Node)}
	case there:
		return nil
	case t.Guest != nil:
		return op.Obstacles{op.Obstaclef("target", "there is no %s", guestName(*t.Guest))}
	}
	return op.Obstacles{op.Obstaclef("target", "there is no %s", t)}
}

// identityMismatch binds a signature to a particular guest, not just its VMID. For an unsigned op, it compares only
// type and VMID.
func identityMismatch(in op.Intent, x signedop.Expect, seen op.Observed) op.Obstacles {
	var why op.Obstacles
	differs := func(counts bool, field, want, got string) {
		if counts && want != got {
			why = append(why, op.Unexpected(field, strconv.Quote(want), strconv.Quote(got)))
		}
	}

	g := *in.Target.Guest
	changed := op.CompareGuests(x.Identity(g), seen.Identity()).SinceSigning()
	if changed.Guest {
		why = append(why, op.Obstaclef("target", "signed for %s, the host has %s",
			guestName(g), guestName(op.Guest{Type: seen.Type, VMID: seen.VMID})))
	}
	if in.Class.Benign() {
		return why
	}

	differs(changed.Name, "name", x.Name, seen.Name)
	differs(changed.SMBIOSUUID, "smbios_uuid", x.SMBIOSUUID, seen.SMBIOSUUID)
	differs(changed.VMGenID, "vmgenid", x.VMGenID, seen.VMGenID)
	differs(changed.UID, "uid", x.UID, seen.UID)
	differs(changed.RTime && !changed.UID, "rtime", strconv.FormatInt(x.RTime, 10), strconv.FormatInt(seen.RTime, 10))
	differs(x.Digest != "" && !seen.HasDigest(x.Digest), "digest", x.Digest, seen.Digest)
	differs(changed.WritID, "writ_id", x.WritID, seen.WritID)
	differs(x.Status != "" && !requestedStopped(in, x), "status", x.Status, seen.Status) // otherRun says more
	if x.CTime != nil && changed.CTime {
		why = append(why, op.Unexpected("ctime", moment(*x.CTime).String(), moment(seen.CTime).String()))
	}
	differs(x.MACs != nil && changed.MACs, "macs", list(x.MACs), list(seen.MACs))
	differs(!sameSet(x.Volumes, seen.Volumes), "volumes", list(x.Volumes), list(seen.Volumes))
	if len(why) == 0 && seen.Recreated != "" {
		why = append(why, op.Obstaclef(op.FieldExpect+".container", "it may be a new container with the same settings: %s", seen.Recreated))
	}
	return why
}

func guestName(g op.Guest) string { return fmt.Sprintf("%s guest %d", g.Type, g.VMID) }

func list(s []string) string { return strings.Join(s, ", ") }

// sameSet ignores the order.
func sameSet(a, b []string) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}

// UnwarnedSuccessors returns an obstacle for each guest whose SDN address a delayed destroy may delete, unless the plan has warned
// approvers of that. A standing order has no approvers who read the plan.
func UnwarnedSuccessors(doc signedop.Document, plan op.Plan, seen op.Observed) (why op.Obstacles) {
	for _, s := range seen.Successors {
		if doc.StandingOrder != "" || !plan.WarnsOf(s) {
			why = append(why, op.Obstaclef(op.FieldAddress,
				"%s. Approvers must accept that: request the destroy again, and the new request warns them", s.Warning()))
		}
	}
	return why
}

// UnagreedLeftovers returns an obstacle for each disk that a delayed destroy would leave behind, unless approvers were warned of
// that. People also disable a storage for maintenance.
func UnagreedLeftovers(doc signedop.Document, seen op.Observed, warned func(volid string) bool) (why op.Obstacles) {
	if doc.Class != op.GuestDestroy || seen.Type != op.QEMU { // class.DisksRemovable stops a container
		return nil
	}
	for _, p := range seen.Stays {
		reported := seen.Disks != nil && seen.Disks.Wrong.Of(p.Volume) != ""
		if !reported && (doc.StandingOrder != "" || !warned(p.Volume)) {
			why = append(why, op.Obstaclef(op.FieldLeftover, "%s, so %s would stay behind; "+
				"bring the storage back, or request the destroy again so that approvers can agree to that", p.Why, p.Volume))
		}
	}
	return why
}
