package bin

import (
	"cmp"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// release lets the order of a due guest run. The people who approved it aren't watching any more. So the guest is held until
// the op can succeed, instead of letting it fail. The cheap checks come first.
func (g Guest) release(l Look, demand gate.BackupDemand, now time.Time) Step {
	seen := l.Guest
	unattended := g.InBin() && !g.Order.AtOnce
	mayBeFenced := l.Op.FenceStands() || now.Before(l.FencedUntil)
	needsBackup := demand.Backup != gate.BackupNone
	switch {
	case l.Frozen != "" && unattended:
		s := g.wait(l, demand.Backup, now)
		s.Why = "its day has come, but nothing is destroyed unattended: " + l.Frozen
		if s.Do != Hold { // a Hold would read the guest on every retry
			s.At = now.Add(soon)
		}
		return s
	case mayBeFenced:
		return Step{Why: "a lost call may still arrive, so it waits for a few minutes", At: now.Add(soon)}
	case seen == nil:
		return Step{Do: Read}
	case seen.NodeOff != "":
		return g.awaitNode(seen)
	case seen.At.Sub(g.Check.OffAt) >= checkEvery/2, g.isInOtherPool(seen): // it may be held for days, or be back in its pool
		return record(g.unchanged(seen))
	case len(seen.Obstacles) > 0:
		return held(seen.Obstacles.String())
	case needsBackup && !l.Backup.searchedSince(seen.At):
		return Step{Do: FindBackup}
	case needsBackup && l.Backup.Lacks != "":
		return Step{Do: Hold, Why: l.Backup.Lacks, ForBackup: true}
	case l.Survey == nil:
		return Step{Do: Survey}
	case l.Survey.HasTemporaryLock(): // its task can change the guest for a while
		return held(l.Survey.Obstacles.String())
	}

	if change := g.changeIn(l.Survey, l.Plan); change != "" {
		return record(g.strand(l, StrandedChanged, "%s is not as it was: %s", g.Name(), change))
	}
	if i := l.Survey.Obstacles.Index(op.FieldAddress); i >= 0 { // the guest itself is unchanged, so its days still count
		return record(g.strand(l, StrandedRefused, "%s", l.Survey.Obstacles[i].Text))
	}

	lacksProtection := demand.ProtectBackup && !l.Backup.Protected
	switch {
	case len(l.Survey.Obstacles) > 0:
		return held(l.Survey.Obstacles.String())
	case lacksProtection && l.Failure != "":
		return held("its backup can't be protected: " + l.Failure)
	case lacksProtection:
		// This comes last. A guest that is held for days gets a new backup every night, and only a few can be protected.
		return Step{Do: Protect}
	}

	return record(&Released{Check: seen.check(), Attempt: l.Op.Attempt + 1})
}

func held(why string) Step { return Step{Do: Hold, Why: "its day has come, but it can't run: " + why} }

// changeIn returns the change that a survey shows; empty if there is none.
//
// Clones and other users that the approvers knew about, or that were in the recycle bin first, don't count as a change. They only
// hold the guest, as they may be about to go too. New ones show that people use it, and so do users that they have kept.
func (g Guest) changeIn(survey *Seen, plan op.Plan) string {
	isGuest := g.Order.Target.Guest != nil && survey.Found
	if isGuest && !survey.Obstacles.Has(op.FieldProtection) {
		if change := cmp.Or(g.Changed(survey.Observed), survey.DiskChange); change != "" {
			return change
		}
	}
	usersKnown := plan.Obstacles.Has(op.FieldUsers) || survey.UsersAhead
	newlyShared := survey.Obstacles.Has(op.FieldUsers) && (!usersKnown || survey.UserKept)
	isNew := func(clone string) bool { return !listsClone(plan, clone) }
	newlyCloned := survey.Obstacles.Has(op.FieldClones) && slices.ContainsFunc(survey.Clones, isNew)
	if survey.Obstacles.Has(op.FieldExpect) || newlyShared || newlyCloned {
		return survey.Obstacles.String()
	}
	return ""
}

// listsClone reports whether a plan names a linked clone.
func listsClone(plan op.Plan, volume string) bool {
	return slices.ContainsFunc(plan.Remains, func(item op.PlanItem) bool { return item.Kind == op.PlanClone && item.Name == volume })
}
