package bin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A kept guest can use a disk that belongs to another waiting guest. That owner must be stranded at once: if people work on the disk
// and detach it before the owner's day, nothing shows any more that it was used.

// ForeignVolumes returns the volumes of other VMIDs that a kept guest uses. Plan is its order's, and present are the volumes that it
// has now, if those are known.
//
// The plan's volumes count too, because the host may be down, or people may have detached one already. A detach through writ
// changes the recorded fingerprint, and those volumes no longer count.
func (g Guest) ForeignVolumes(plan op.Plan, present []string) []string {
	if g.Order.Target.Guest == nil {
		return nil
	}

	volumes := slices.Clone(present)
	planIsCurrent := g.Began == nil || g.Began.Fingerprint.Config == g.Order.Config
	for _, item := range plan.Remains {
		if planIsCurrent && item.Kind == op.PlanVolume {
			volumes = append(volumes, item.Name)
		}
	}

	return slices.DeleteFunc(volumes, func(id string) bool {
		owner := op.ParseVolumeID(id).DiskOwner
		return owner == 0 || owner == g.Order.Target.Guest.VMID
	})
}

// CanLoseDiskTo reports whether a guest's order may still run, and is older than the keep of another guest. The approvers of a newer
// order know of that keep.
func (g Guest) CanLoseDiskTo(kept Guest) bool {
	mayRun := g.State == StateEntering || g.State == StateWaiting || g.State == StateDue
	return mayRun && !g.Order.MadeAt.After(kept.At)
}

// StrandFor returns the event for a guest whose order would take a volume that a kept guest uses; nil if it wouldn't.
func (g Guest) StrandFor(kept Guest, volume string, doc signedop.Document) *Stranded {
	// A storage can have two names, so only the names of the volumes are compared.
	_, name, _ := strings.Cut(volume, ":")
	isListed := slices.ContainsFunc(doc.Expect.Volumes, func(id string) bool { return strings.HasSuffix(id, ":"+name) })
	takesUnlisted := doc.Params.DestroyUnreferencedDisks != nil && *doc.Params.DestroyUnreferencedDisks
	if !isListed && !takesUnlisted {
		return nil
	}

	reason := fmt.Sprintf("%s was kept, and uses %s, which belongs to %s", kept.Name(), volume, g.Name())
	return &Stranded{Cause: StrandedChanged, Reason: reason}
}
