package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A guestEntry tells the keeper when to advance a guest that waits. The guest's stream decides what happens then.
type guestEntry struct {
	lock chan struct{} // holds one element while the guest is advanced

	next   time.Time // when it is taken up; zero: only if it is woken
	woken  bool
	policy uint64      // the serial of the policy under which it was last taken up
	why    op.Obstacle // why the guest isn't advancing
	held   bool        // the field why holds an obstacle that the ledger doesn't show, other than a missing backup
	heldAt time.Time   // when held was last set
	vmid   int         // 0 while it needn't be watched
	volume bool

	hints      hints
	readWanted bool // see bin.Look
	seenAt     time.Time
	node       string // where the host has last shown it
	otherMarks bool   // at the last look: see bin.Guest.HasOtherMarks
	// historyLost is the result of the last look. It only postpones a new order's day: bin.Next detects the gap.
	historyLost bool
	clones      []int     // the VMIDs of the linked clones and other users that hold it back
	storages    []lane    // that may hold it back
	locked      bool      // a temporary lock holds it back
	counted     time.Time // the end of the last outage that was added to its recorded day
	backup      *bin.Backup
	failures    int
	retryAt     time.Time // the host isn't asked earlier

	wasKept     bool      // its state is leaving
	isInLine    bool      // putInLine is advancing it, or will do so
	fencedUntil time.Time // as in the last look; only shown

	day, orderedAt time.Time // see rankOf
	queuedFor      []lane    // nil unless it waits for another guest's destroy

	// protectOp is the last op that was to protect its backup. A restart forgets it, and allows one more try. That is harmless:
	// protecting a backup twice has the same effect, and the guest stays until the host shows the protection.
	protectOp op.Nonce

	// pendingKeep is a keep that has failed, or may not be on record. It can only prevent a destroy. A restart may forget it,
	// because its caller got an error, and was never told that the guest is kept. A void or a late no is found again.
	pendingKeep   *bin.Kept
	pendingKeepOf op.Nonce // the order that it ends

	witnessed uint64 // the revision that the host's register has
	witnessAt time.Time
}

// schedule sets when a guest is advanced after a step that waits.
func (entry *guestEntry) schedule(g bin.Guest, s bin.Step) {
	entry.next, entry.why, entry.held = s.At, op.Because(s.Why), false
	entry.updateWatch(g)
	if g.State != bin.StateDue && g.State != bin.StateDestroying {
		entry.endPause()
	}
	entry.clones, entry.locked = nil, false
	if !g.State.Active() || g.State == bin.StateEntering {
		entry.backup = nil
	}
}

// endPause forgets the failures that have paused a guest.
func (entry *guestEntry) endPause() { entry.failures, entry.retryAt = 0, time.Time{} }

// updateWatch sets whether the host's lists matter for a guest.
func (entry *guestEntry) updateWatch(g bin.Guest) {
	entry.hints.follow(g)
	entry.vmid = 0
	if g.State.Active() && !entry.next.IsZero() {
		entry.vmid, entry.volume = g.Order.Target.Owner(), g.Order.Target.Guest == nil
	}
}

// editGuestEntry changes a guest's cache entry. If the entry is new, the next Reconcile advances the guest.
func (k *Keeper) editGuestEntry(stream string, change func(*guestEntry)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.guestCache[stream] == nil {
		k.guestCache[stream] = &guestEntry{lock: make(chan struct{}, 1), woken: true}
	}
	change(k.guestCache[stream])
}

// cachedGuest returns a guest's cache entry; zero if there is none.
func (rd *Reader) cachedGuest(stream string) guestEntry {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if entry := rd.guestCache[stream]; entry != nil {
		return *entry
	}
	return guestEntry{}
}

// hasGuest reports whether any cache entry matches.
func (k *Keeper) hasGuest(matches func(*guestEntry) bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(k.guestCache)), matches)
}

// Wake makes the next Reconcile advance a guest.
func (k *Keeper) Wake(stream string) {
	k.editGuestEntry(stream, func(entry *guestEntry) { entry.woken = true })
}

// Track makes sure that Reconcile knows a guest.
func (k *Keeper) Track(stream string) { k.editGuestEntry(stream, func(*guestEntry) {}) }

// Pauses after failures. A guest can be held for weeks, and each try can read every guest of the cluster.
const (
	firstPause = 5 * time.Second
	lastPause  = 3 * time.Hour
	// Obstacles that only a survey finds usually last long. The pauses after them begin at 20 minutes, grow twice as fast, and end
	// at a day.
	surveyPauses = 8
	// One pause of 40 seconds comes first. A storage can be back before watchAvailability has seen that it was away.
	firstSurveyPause = 3
	lastSurveyPause  = 24 * time.Hour
)

// backOff pauses a guest that can't move on, but not beyond the step's time, if that is still ahead.
func (a *advance) backOff(s bin.Step) {
	why, by, now := a.obstacleOf(s), s.At, a.cfg.Clock.Now()
	storages := a.suspectStorages(s)
	a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) {
		longest := lastPause
		if g := a.guest; g.State == bin.StateEntering && g.InBin() && a.look.Failure == "" && now.Sub(g.At) < time.Hour {
			longest = time.Minute // its tool is waiting, and a look records nothing
		}
		if a.look.Survey != nil && len(a.look.Survey.Obstacles) > 0 {
			isNew := entry.failures == 0 || why != entry.why
			longest, entry.failures = lastSurveyPause, max(entry.failures+1, surveyPauses)
			if isNew {
				entry.failures = firstSurveyPause
			}
			entry.clones = append(a.watch.listedOwners(a.look.Survey.Clones), a.look.Survey.UserVMIDs...)
		}

		seen := cmp.Or(a.look.Survey, a.look.Guest, new(bin.Seen))
		entry.storages, entry.locked = storages, seen.HasTemporaryLock()
		entry.retryAt = now.Add(min(longest, firstPause<<min(entry.failures, 16)))
		if by.After(now) && by.Before(entry.retryAt) {
			entry.retryAt = by
		}

		if !entry.held {
			entry.heldAt = now
		}
		entry.failures++
		entry.next = entry.retryAt
		entry.why, entry.held = why, !s.ForBackup
		entry.updateWatch(a.guest)
	})
}

// reserveRoutineRead returns when a routine read may be made. If that is now, it returns zero, and counts the read. Guests that were
// removed together would otherwise be checked in one burst every day.
func (k *Keeper) reserveRoutineRead(now time.Time) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Before(k.watch.routineAt) {
		return k.watch.routineAt
	}
	k.watch.routineAt = now.Add(min(10*time.Minute, 20*time.Hour/time.Duration(max(1, len(k.guestCache)))))
	return time.Time{}
}

// A watch is the cached state of all guests in one term.
type watch struct {
	epoch        uint64 // of the term whose guests were listed
	routineAt    time.Time
	listedAt     time.Time
	availability availability // as watchAvailability last read it
	unfrozenAt   time.Time
	guests       map[int]host.ListedGuest // the last answer of Host.GuestStates
	starts       map[int]time.Time        // the last answer of Host.FollowStarts

	term    uint64 // in which the keeper last worked
	aliveAt time.Time
	// outage only postpones days, and DayMoved records that. A new process counts from Service.AliveAt, which is saved only after
	// stableAfter. So a restart or another instance sees a longer outage, and gives people more time.
	outage  bin.Outage
	counted bool // the outage was added to the recorded days of all guests
}

// Reconcile advances the guests that are due for a step.
func (k *Keeper) Reconcile(ctx context.Context, epoch, policy uint64) error {
	errs := []error{k.listGuests(ctx, epoch)}
	k.watchHost(ctx)
	k.watchAvailability(ctx)
	k.watchFreeze(ctx)
	for _, stream := range k.takeDueGuests(policy) {
		if ctx.Err() != nil {
			break
		}
		if k.isStillQueued(stream) {
			continue
		}
		reported := k.cachedGuest(stream).why
		if err := k.takeUp(ctx, epoch, stream); err != nil && err.Error() != reported.String() {
			errs = append(errs, fmt.Errorf("%s: %w", stream, err))
		}
	}
	k.noteCounted(epoch)
	return errors.Join(errs...)
}

// listGuests reads the guests that need care, once in a term.
func (k *Keeper) listGuests(ctx context.Context, epoch uint64) error {
	k.mu.Lock()
	listed := k.watch.epoch == epoch
	k.mu.Unlock()
	if listed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	streams, err := k.cfg.Views.Guests(ctx)
	if err != nil {
		return refusal.Unavailable("the guests that wait can't be listed yet: %v", err)
	}
	for _, stream := range streams {
		g, _ := k.Load(ctx, stream) // its advance reports an error
		k.updateQueue(ctx, g)
		k.Wake(stream)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.epoch = epoch
	return nil
}

// takeDueGuests returns the guests to advance now, and marks them as seen under the policy. A new policy can move every day.
func (k *Keeper) takeDueGuests(policy uint64) []string {
	now := k.cfg.Clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	reached := func(t time.Time) bool { return !t.IsZero() && !now.Before(t) }
	var due []string
	for stream, entry := range k.guestCache {
		scheduled := reached(entry.next) || reached(entry.witnessAt)
		newPolicy := entry.policy != policy && !entry.next.IsZero()
		if entry.woken || scheduled || newPolicy {
			entry.policy, entry.woken = policy, entry.woken || newPolicy
			due = append(due, stream)
		}
	}
	slices.SortFunc(due, func(a, b string) int {
		return cmp.Or(k.rankOf(a, now).Compare(k.rankOf(b, now)), cmp.Compare(a, b))
	})
	return due
}

// watchEvery is the interval between reads of the host's lists.
const watchEvery = time.Minute

// watchHost reads the lists of guests and tasks once for all guests, and wakes those that may be in use, changed, moved or gone. It
// only gives hints: the look at the guest decides.
func (k *Keeper) watchHost(ctx context.Context) {
	now := k.cfg.Clock.Now()
	k.mu.Lock()
	due := now.Sub(k.watch.listedAt).Abs() >= watchEvery &&
		slices.ContainsFunc(slices.Collect(maps.Values(k.guestCache)), func(entry *guestEntry) bool { return entry.vmid != 0 })
	if due {
		k.watch.listedAt = now
	}
	k.mu.Unlock()
	if !due {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	starts, _ := k.cfg.Host.FollowStarts(ctx) // after an error, these are the starts on the nodes that answered
	guests, err := k.cfg.Host.GuestStates(ctx)

	k.mu.Lock()
	defer k.mu.Unlock()
	for _, entry := range k.guestCache {
		if entry.vmid == 0 {
			continue
		}
		started := starts[entry.vmid].After(k.watch.starts[entry.vmid])
		changed := err == nil && k.watch.compare(entry, guests, now)
		if started || changed {
			entry.wantRead()
		}
	}

	if k.watch.starts == nil {
		k.watch.starts = make(map[int]time.Time)
	}
	maps.Copy(k.watch.starts, starts)
	if err == nil {
		k.watch.guests = guests
	}
}

// compare updates a guest's entry from a new list of guests, and reports whether that has news about it. Only news counts.
// Otherwise a guest that the list lacks would be read every minute.
func (w *watch) compare(entry *guestEntry, guests map[int]host.ListedGuest, now time.Time) bool {
	if entry.volume {
		return false
	}
	is, there := guests[entry.vmid]
	was, known := w.guests[entry.vmid]
	vanished := !there && (known || w.guests == nil)
	moved := there && entry.node != "" && is.Node != entry.node
	if there {
		entry.node = is.Node
	}
	hadClones := len(entry.clones) > 0
	entry.clones = slices.DeleteFunc(slices.Clone(entry.clones), func(vmid int) bool {
		_, listed := guests[vmid]
		return !listed
	})
	freed := hadClones && len(entry.clones) == 0
	changed := is.Running != was.Running || vanished
	edited := entry.hints.compareRow(is, now)
	return changed || moved || freed || edited
}

// listedOwners returns the guests that volumes are named after, unless the last list lacks them.
func (w *watch) listedOwners(volumes []string) (vmids []int) {
	for _, volume := range volumes {
		vmid := op.Target{Volume: volume}.Owner()
		if _, listed := w.guests[vmid]; listed || w.guests == nil {
			vmids = append(vmids, vmid)
		}
	}
	return vmids
}
