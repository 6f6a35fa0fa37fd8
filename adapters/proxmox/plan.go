package proxmox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Plan finds out what an op would do now. It changes nothing. The cluster may change before the op runs: only the
// plan's digest in a signed document stops the op then. The node of a guest may be left out. A missing target is an
// obstacle, not an error.
//
// The plan lists as unknown what couldn't be read, and which privilege is missing. An error means that the target
// itself couldn't be read.
func (h *Host) Plan(ctx context.Context, in op.Intent) (op.Plan, error) {
	return h.PlanSkipping(ctx, in, host.Skip{})
}

// PlanSkipping is Plan without some reads.
func (h *Host) PlanSkipping(ctx context.Context, in op.Intent, skip host.Skip) (op.Plan, error) {
	p := op.Plan{Class: in.Class, Target: in.Target.Clone()}
	if in.Target.Guest != nil && in.Target.Node == "" {
		found, ok, err := h.FindGuest(ctx, in.Target.Guest.VMID)
		if err != nil {
			return op.Plan{}, fmt.Errorf("plan: %w", err)
		}
		if !ok || found.Guest.Type != in.Target.Guest.Type {
			p.Obstacles = op.Obstacles{op.Obstaclef("target",
				"no %s guest %d is listed, or token %s does not see it (VM.Audit on /vms/%d)",
				in.Target.Guest.Type, in.Target.Guest.VMID, h.TokenID, in.Target.Guest.VMID)}
			p.Unknown = []op.PlanGap{noTargetGap}
			return p, nil
		}
		in.Target.Node = found.Node
	}
	if err := in.Check(); err != nil {
		return op.Plan{}, fmt.Errorf("plan: %w", err)
	}

	seen, err := h.observe(ctx, in, skip)
	unsettled, half := errors.AsType[*inventory.UnsettledError](err)
	if half {
		seen, err = h.withArchive(ctx, in, unsettled.Seen)
	}
	if err != nil {
		return op.Plan{}, fmt.Errorf("plan: %w", err)
	}

	p.Target = in.Target.Clone()
	p.Obstacles = host.Obstacles(in, seen)
	if half {
		p.Obstacles = append(p.Obstacles, op.Obstacle{Text: unsettled.Error()})
	}
	p.Obstacles = append(p.Obstacles, h.SetupObstacles(ctx, in)...)
	if lacks := op.Because(h.LacksIdentity(ctx, in, seen)); lacks.Exists() {
		p.Obstacles = append(p.Obstacles, op.Obstaclef("identity", "%s", lacks))
	}

	if !seen.Found {
		p.Unknown = []op.PlanGap{noTargetGap}
		return p, nil
	}

	p.Target.Node, p.Name = seen.Node, seen.Name
	p.Template = seen.Template && in.Class == op.GuestDestroy
	l := &planner{host: h.Cluster, in: in, skip: skip, seen: seen, plan: &p}
	if half {
		l.unsettled = unsettled.Err
	}
	if in.About().CarriesCall {
		l.hostCall(ctx)
	} else {
		l.readLosses(ctx)
		l.noteStop()
		l.readRemaining(ctx)
	}

	if in.About().Expects == class.SnapshotThere && seen.Snapshot == nil {
		p.Unknown = append(p.Unknown, noTargetGap)
	}
	p.Unknown = append(p.Unknown, h.Signer.Hidden()...)
	p.Sort()
	return p, nil
}

// withArchive adds a restore's backup to a survey that has ended early. Otherwise the backup would seem to be missing.
func (h *Host) withArchive(ctx context.Context, in op.Intent, seen op.Observed) (op.Observed, error) {
	if in.Params.Archive == "" || seen.Archive != nil {
		return seen, nil
	}

	archive, _, err := h.ReadVolumeAs(ctx, seen.Node, in.Params.Archive, inventory.ForRestore)
	if err != nil {
		return seen, fmt.Errorf("read the archive: %w", err)
	}
	seen.Archive = archive
	return seen, nil
}

// The list of all rights answers several questions with one call, but it has a row for each guest in a pool. So it is only read for
// up to fewGuests guests, or to ask about more than fewPools pools.
const (
	fewGuests = 200
	fewPools  = 8
)

// ReadAhead adds the cluster's lists that the plan of a destroy needs to the context's look, side by side.
func (h *Host) ReadAhead(ctx context.Context, in op.Intent, skip host.Skip) {
	if in.About().Takes != class.TakesGuest {
		return
	}
	var readers sync.WaitGroup
	readers.Go(func() {
		if guests, err := h.AllGuests(ctx); err == nil && len(guests) <= fewGuests {
			_, _ = h.Get(ctx, h.ActiveFront(ctx), inventory.AllRightsPath)
		}
	})
	paths := []string{"/cluster/replication", "/cluster/backup", "/storage"}
	if !skip.Routine {
		paths = append(paths, "/access/acl")
	}
	for _, path := range paths {
		readers.Go(func() { _, _ = h.Get(ctx, h.ActiveFront(ctx), path) }) // the read that needs the answer reports an error
	}
	h.readGuestAhead(ctx, in.Target, skip, readers.Wait)
	readers.Wait()
}

// readGuestAhead runs the slow reads of a removal in parallel, if the look has already read the guest. It ignores errors, because
// the later read that needs the answer reports them.
func (h *Host) readGuestAhead(ctx context.Context, t op.Target, skip host.Skip, awaitLists func()) {
	if t.Guest == nil || !api.HasRead(ctx, h.At(t.Node), api.GuestPath(t.Node, *t.Guest)+"/config") {
		return
	}

	seen, config, err := h.ReadGuestConfig(ctx, t)
	if err != nil || !seen.Found {
		return
	}
	if len(seen.Volumes) > 0 { // the slowest read comes first, and needs none of the cluster's lists
		go func() { _, _ = h.VolumesOf(ctx, seen.Node, op.Target{Volume: seen.Volumes[0]}.Storage(), seen.VMID) }()
	}
	awaitLists()

	var readers sync.WaitGroup
	readers.Go(func() { h.ListDisksAhead(ctx, seen) })
	readers.Go(func() { _, _, _ = h.OwnVolumes(ctx, *t.Guest, config) })
	if skip.Routine { // so the guest is about to enter the recycle bin
		readers.Go(func() { _, _ = h.NodeTime(ctx, seen.Node) })
		readers.Go(func() { _, _, _ = h.StartedOn(ctx, seen.Node, seen.VMID, time.Time{}) })
	} else if storages, err := h.Storages(ctx); err == nil {
		// A look keeps no errors, so the plan would wait a second time for a backup server that is off.
		storages = slices.DeleteFunc(storages, inventory.Storage.IsBackupServer)
		go func() { _, _, _ = h.BackupsOf(ctx, seen.Node, seen.VMID, storages) }() // the survey needn't wait for them
	}
	readers.Wait()
}

// noTargetGap keeps plans for missing or hidden targets from having a digest. Otherwise they would seem to take
// nothing away.
var noTargetGap = op.PlanGap{
	Kind: op.GapOther, What: "what would be taken away", Why: "there is nothing that the op could act on: see what keeps it from running",
	TakenAway: true,
}

// planDigest returns the digest of what an op would take away from an observed target. It doesn't read the rest of the
// plan.
func planDigest(ctx context.Context, h *inventory.Cluster, a host.Attempt, seen op.Observed) (string, error) {
	in := a.Intent
	p := op.Plan{Class: in.Class, Target: in.Target.Clone()}
	x := &planner{host: h, in: in, skip: a.Skip, seen: seen, plan: &p}
	x.readLosses(ctx)
	d, err := p.Digest()
	if err != nil {
		return "", fmt.Errorf("read what %s of %s would take away: %w", in.Class, in.Target, err)
	}
	unrounded := withSizesBeforeRounding(p, a.SignedSizes)
	sameBackup := p.WithSignedSize(a.SignedSizes[in.Target.Volume])
	for _, earlier := range []op.Plan{unrounded, withListedFirmwareSizes(unrounded, seen), sameBackup} {
		if before, err := earlier.Digest(); err == nil && before.String() == a.SignedPlan {
			return a.SignedPlan, nil
		}
	}
	return d.String(), nil
}

// withSizesBeforeRounding returns a plan as it was before a migration or a rescan replaced the signed sizes with those that the
// storage has rounded up.
func withSizesBeforeRounding(p op.Plan, signed map[string]int64) op.Plan {
	p.TakesAway = slices.Clone(p.TakesAway)
	for i, item := range p.TakesAway {
		if size := signed[item.Name]; item.Size != nil && op.IsRoundedUp(size, *item.Size) {
			p.TakesAway[i].Size = &size
		}
	}
	return p
}

// withListedFirmwareSizes returns a plan as it was before the guest's first migration. An EFI or TPM disk states its listed size
// until a migration replaces that with the size of its data (qemu-server QemuServer.pm#update_efidisk_size).
func withListedFirmwareSizes(p op.Plan, seen op.Observed) op.Plan {
	if seen.Disks == nil {
		return p
	}
	p.TakesAway = slices.Clone(p.TakesAway)
	for i, item := range p.TakesAway {
		for _, v := range seen.Disks.Volumes {
			statesFixedSize := v.Expected == 0 && item.Size != nil
			if v.ID == item.Name && statesFixedSize && op.IsRoundedUp(*item.Size, v.Size) {
				p.TakesAway[i].Size = &v.Size
			}
		}
	}
	return p
}

// A planner fills in a plan. Reads that fail leave a gap in it.
type planner struct {
	host *inventory.Cluster
	in   op.Intent
	skip host.Skip
	seen op.Observed
	plan *op.Plan

	isList bool // the plan is a list of backups, which isn't recorded, and so may have their notes

	unsettled error // why it is unknown who else uses the guest's volumes

	rows   []inventory.Storage // cached
	list   inventory.VolumeLister
	disks  []string          // volumes that are taken away, or whose content is
	others map[string]string // volumes that the guest uses but doesn't own, each with a note
	drives map[string]string // the guest's own volumes by key
	sizes  map[string]int64  // of drives
	found  []*backup         // the backups that remain

	mountPaths map[string]string // of a container's volumes
}

func (x *planner) addLoss(i op.PlanItem)      { x.plan.TakesAway = append(x.plan.TakesAway, i) }
func (x *planner) addRemaining(i op.PlanItem) { x.plan.Remains = append(x.plan.Remains, i) }

// unread notes what could not be read. unreadLoss does the same for what is taken away.
func (x *planner) unread(what string, err error)     { x.addGap(what, err.Error(), false) }
func (x *planner) unreadLoss(what string, err error) { x.addGap(what, err.Error(), true) }

func (x *planner) vmid() int         { return x.in.Target.Guest.VMID }
func (x *planner) guestName() string { return string(x.seen.Type) + "/" + api.FormatVMID(x.vmid()) }
func (x *planner) purges() bool      { return isSet(x.in.Params.Purge) }

func isSet(b *bool) bool { return b != nil && *b }

func (x *planner) addGap(what, why string, takenAway bool) {
	x.appendGap(op.PlanGap{Kind: op.GapOther, What: what, Why: why, TakenAway: takenAway})
}

// addBackupGap notes that the plan may lack backups.
func (x *planner) addBackupGap(what, why string) {
	x.appendGap(op.PlanGap{Kind: op.GapBackups, What: what, Why: why})
}

func (x *planner) appendGap(g op.PlanGap) {
	g.Why = api.ClipTo(g.Why, api.MaxReason)
	if !slices.Contains(x.plan.Unknown, g) {
		x.plan.Unknown = append(x.plan.Unknown, g)
	}
}

// readLosses reads what is taken away, which is what the digest covers.
func (x *planner) readLosses(ctx context.Context) {
	switch x.in.About().Takes {
	case class.TakesGuest:
		x.loseGuest(ctx)
		if !x.skip.Routine {
			x.memberships(ctx, x.addLoss, x.unreadLoss)
		}
		if x.purges() {
			x.services(ctx, x.addLoss, x.unreadLoss)
		}
	case class.TakesGuestByRestore:
		x.loseGuest(ctx)
	case class.TakesSince:
		x.loseChanges(ctx)
	case class.TakesSnapshot:
		x.loseSnapshot(ctx)
	case class.TakesVolume:
		x.loseVolume()
	case class.TakesPool, class.TakesContent:
		x.losePool(ctx)
	case class.TakesNothing:
	}
}

// noteStop notes whether the op would stop a running guest. If the class requires a stopped guest, only force does.
func (x *planner) noteStop() {
	about := x.in.About()
	needsForce := about.Requires(class.Stopped) && !isSet(x.in.Params.Force)
	if x.seen.Status != "running" || about.Stops == "" || needsForce {
		return
	}
	note := about.Stops
	if isSet(x.in.Params.Start) {
		note = "as by pulling the plug; it is started again afterwards"
	}
	x.plan.Stops = append(x.plan.Stops, op.PlanItem{Kind: op.PlanGuest, Name: x.guestName(), Note: note})
}

// readRemaining reads what the op leaves, which the digest doesn't cover.
func (x *planner) readRemaining(ctx context.Context) {
	switch x.in.About().Takes {
	case class.TakesGuest:
		x.noteSuccessors(ctx)
		if !x.purges() {
			x.services(ctx, x.addRemainingService, x.unread)
		}
	case class.TakesGuestByRestore:
		x.services(ctx, x.addInherited, x.unread)
		x.memberships(ctx, x.addInherited, x.unread)
	case class.TakesVolume:
		if v := x.seen.Volume; v.VMID != 0 {
			x.backups(ctx, v.VMID, v.ID)
		}
		x.describeBackups(ctx)
		return
	case class.TakesPool, class.TakesContent:
		return
	case class.TakesSince, class.TakesSnapshot, class.TakesNothing:
		if x.in.Target.Guest == nil {
			return
		}
		x.otherSnapshots(ctx)
		x.noteZFSRollback(ctx)
	}

	for volid, where := range x.others {
		x.addRemaining(op.PlanItem{Kind: op.PlanVolume, Name: volid, Note: where})
	}
	for _, volid := range x.seen.Clones {
		x.addRemaining(op.PlanItem{Kind: op.PlanClone, Name: volid, Note: "stands on a volume of the guest"})
	}
	x.findSharers(ctx)

	if x.skip.Routine {
		x.addBackupGap("backups and permissions of the guest, and its pool", "skipped on purpose under a standing order; writ plan shows them")
		return
	}
	x.backups(ctx, x.vmid(), "")
	x.describeBackups(ctx)
}

// noteSuccessors warns of the guests whose SDN addresses a destroy may delete.
func (x *planner) noteSuccessors(ctx context.Context) {
	successors, err := x.host.SameSDNAddress(ctx, x.seen, x.skip)
	if err != nil {
		x.unread("other guests with its MAC addresses", err)
	}
	for _, s := range successors {
		x.addRemaining(s.PlanItem())
	}
}

// findSharers finds other guests that refer to the guest's volumes.
func (x *planner) findSharers(ctx context.Context) {
	x.notSeen(x.seen.Skipped)
	if x.unsettled != nil {
		x.unread("other guests that refer to its disks", x.unsettled)
		return
	}

	looked := x.in.About().Requires(class.DisksNotShared)
	knownUnshared := looked && len(x.seen.Users) == 0
	if len(x.disks) == 0 || knownUnshared {
		return
	}

	m, err := inventory.ReadStorages(ctx, x.host)
	if err != nil {
		x.unread("other guests that refer to its disks", err)
		return
	}
	uses, skipped, err := m.Users(ctx, inventory.VolumeQuery{
		Node: x.seen.Node, VolIDs: x.disks, Own: x.in.Target.Guest, SkipUnreadable: true, Unread: x.skip.Guests,
	})
	if err != nil {
		x.unread("other guests that refer to its disks", err)
		return
	}
	if !looked {
		x.notSeen(skipped.ByNode())
	}

	for i := range x.plan.TakesAway {
		if item := &x.plan.TakesAway[i]; item.Kind == op.PlanVolume || item.Kind == op.PlanContent {
			item.Users = inventory.UseTexts(slices.DeleteFunc(slices.Clone(uses),
				func(u inventory.VolumeUse) bool { return u.VolID != item.Name }))
		}
	}
}

func (x *planner) notSeen(skipped op.SkippedGuests) {
	x.plan.Unknown = append(x.plan.Unknown, NotSeen(x.host, skipped)...)
}

// NotSeen names the guests that couldn't be read, and may use the target's volumes.
func NotSeen(h *inventory.Cluster, skipped op.SkippedGuests) []op.PlanGap {
	var gaps []op.PlanGap
	for _, guests := range skipped.Offline {
		gaps = append(gaps, op.PlanGap{
			Kind: op.GapOffline, Unread: &op.UnreadList{guests},
			What: "other guests that refer to its disks", Why: "not seen, as their nodes are off: " + guests.String(),
		})
	}

	why := "the host refuses to show the configuration, and a guest that uses one would lose it. " +
		"writ doctor says which right is missing"
	if h.Signer != nil && h.UserReader == nil {
		why = "the role PVEAuditor can't show a container with environment variables; " +
			"the service reads it if writ doctor finds no right missing"
	}
	for _, guests := range skipped.Refused {
		gaps = append(gaps, op.PlanGap{
			Kind: op.GapRefused, Unread: &op.UnreadList{guests}, What: "whether its disks are used by " + guests.String(), Why: why,
		})
	}
	return gaps
}
