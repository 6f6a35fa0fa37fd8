package guest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// This file implements the guest identity of 9.3 and later: the members uid and rtime of the key meta.
// (pve-guest-common: PVE::GuestIdentity)

// A registration is a guest's uid, and the time in milliseconds at which the guest got it.
type registration struct {
	uid   string // empty: the guest has none
	rtime int64
}

func registrationIn(values map[string]string) registration {
	rtime, _ := strconv.ParseInt(cluster.Option(values["meta"], "rtime"), 10, 64)
	return registration{uid: cluster.Option(values["meta"], "uid"), rtime: rtime}
}

// storeIn puts the registration into a config. The other members of meta stay, and all are sorted.
func (r registration) storeIn(values map[string]string) {
	members := slices.DeleteFunc(strings.Split(values["meta"], ","), func(member string) bool {
		return member == "" || strings.HasPrefix(member, "uid=") || strings.HasPrefix(member, "rtime=")
	})
	members = append(members, "uid="+r.uid, "rtime="+strconv.FormatInt(r.rtime, 10))
	slices.Sort(members)
	values["meta"] = strings.Join(members, ",")
}

// register assigns a uid to the guest, valid from now.
func (g *Guest) register(uid string) {
	registration{uid: uid, rtime: g.Node.Now().UnixMilli()}.storeIn(g.Conf.Values)
}

// Registration returns the guest's uid and rtime. The uid is empty if it has none.
func (g *Guest) Registration() (uid string, rtime int64) {
	r := registrationIn(g.Conf.Values)
	return r.uid, r.rtime
}

// NoteWrite must be called when the host has written a guest's config. Since 9.3, a write assigns a missing uid.
// Older hosts can't parse a meta that has one, and drop the whole key.
func (s *Guests) NoteWrite(g *Guest) {
	s.keepRegistered(g)
	s.NoteStatus(g)
}

func (s *Guests) keepRegistered(g *Guest) {
	registered := registrationIn(g.Conf.Values).uid != ""
	switch knows := s.cluster.Version.Since93(); {
	case knows && !registered:
		g.register(s.cluster.Random.UID())
	case !knows && registered:
		delete(g.Conf.Values, "meta")
	}
}

// ReplaceConfig writes a whole new config. The guest keeps its own uid, whichever the new values have.
func (s *Guests) ReplaceConfig(g *Guest, conf cluster.GuestConfig) {
	if own := registrationIn(g.Conf.Values); own.uid != "" {
		own.storeIn(conf.Values)
	}
	g.Conf = conf
	s.NoteWrite(g)
}

// uidHolder returns the guest with a uid, or nil.
func (s *Guests) uidHolder(uid string) *Guest {
	for _, g := range s.Guests {
		if registrationIn(g.Conf.Values).uid == uid {
			return g
		}
	}
	return nil
}

// checkIdentity compares the backup's uid with that of the guest which the restore overwrites, before any disk is touched.
func (r *restore) checkIdentity(t *cluster.Task) (failure string) {
	g, backup := r.guest(t.Node), registrationIn(r.header.Config).uid
	if g == nil || backup == "" || !r.s.cluster.Version.Since93() {
		return ""
	}
	r.adopts = r.formerUID == "" || g.pendingUID == backup
	switch word := r.kind.Word(); {
	case r.adopts:
		g.pendingUID = backup
	case backup == r.formerUID:
	case r.allowMismatch:
		t.Print(fmt.Sprintf("guest identity: ignoring backup uid %s, %s %d keeps uid %s", backup, word, r.vmid, r.formerUID))
	default:
		return fmt.Sprintf("backup belongs to another guest: its uid '%s' differs from uid '%s' of the existing %s %d"+
			" - use 'allow-identity-mismatch' to overwrite the %s anyway", backup, r.formerUID, word, r.vmid, word)
	}
	return ""
}

// adoptIdentity ends a restore. A guest that had no uid before gets the backup's, unless another guest has that one.
func (r *restore) adoptIdentity(t *cluster.Task, g *Guest) {
	if !r.s.cluster.Version.Since93() {
		return
	}
	g.pendingUID = ""
	own, backup := registrationIn(g.Conf.Values).uid, registrationIn(r.header.Config).uid
	wanted := r.adopts && !r.unique
	switch holder := r.s.guests.uidHolder(backup); {
	case !wanted && r.formerUID != "":
		t.Print("guest identity: kept uid " + own)
	case !wanted:
		t.Print("guest identity: new uid " + own)
	case holder != nil:
		t.Print(fmt.Sprintf("guest identity: backup uid %s is in use by guest %d, keeping uid %s", backup, holder.VMID, own))
	default:
		g.register(backup)
		t.Print("guest identity: adopted uid " + backup + " from the backup")
	}
}

// recordDestroyed records the VMID as used before a destroy starts.
func (s *Guests) recordDestroyed(n *cluster.Node, kind cluster.GuestKind, vmid int) (failure string) {
	if failure := s.refuseToRecord(n, vmid); failure != "" {
		return fmt.Sprintf("unable to destroy %s %d - %s", kind.Word(), vmid, failure)
	}
	if n.Quorate {
		s.cluster.RecordUsedVMID(vmid)
	}
	return ""
}

// UsedVMIDsLock is the cluster-wide lock of the list of used VMIDs.
var UsedVMIDsLock = cluster.LockKey{Name: "file-virtual-guest_used-guest-ids"}

// refuseToRecord returns why a VMID can't be recorded as used, or "". Only with next-id's unique does that stop a call.
// (pve-guest-common: PVE::GuestID#register_used_id)
func (s *Guests) refuseToRecord(n *cluster.Node, vmid int) string {
	var cause string
	switch {
	case !s.cluster.NextIDRule().Unique:
		return ""
	case !n.Quorate:
		cause = "no quorum!"
	case s.cluster.Locks.At(UsedVMIDsLock).Held():
		cause = "got lock request timeout"
	default:
		return ""
	}
	return fmt.Sprintf("unable to record guest ID %d as used - cfs-lock '%s' error: %s", vmid, UsedVMIDsLock.Name, cause)
}
