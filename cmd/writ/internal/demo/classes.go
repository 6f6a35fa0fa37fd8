package demo

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
)

// sceneOtherClasses restores a backup over a machine, and wipes a pool.
func sceneOtherClasses() scene {
	const vmid, node = 108, "pve1"
	var restore, wipe string
	return scene{
		title: "A restore and a wipe",
		story: "bob and carol sign two more writs: restore a backup over VM 108 \"sandbox\", and wipe the\n" +
			"ZFS pool tank. Each is submitted twice.",
		play: func(ctx context.Context, w *world) error {
			backup, err := w.sim.AddBackup(vmid, "local")
			if err := errors.Join(err,
				w.sim.AddDisk(pvesim.Disk{Node: node, DevPath: "/dev/sdb", Size: 1 << 40, Serial: "S1"}),
				w.sim.AddDiskPool(pvesim.DiskPool{Node: node, Kind: storage.PoolZFS, Name: "tank", Size: 1 << 40, Members: []string{"/dev/sdb"}}),
			); err != nil {
				return err
			}

			restore, err = w.submitTwice(ctx, "restore over VM 108", op.Intent{
				Class: op.RestoreOverwrite, Target: op.Target{Node: node, Guest: &op.Guest{Type: op.QEMU, VMID: vmid}},
				Params: op.Params{Archive: backup.VolID, Storage: "local-lvm"},
			})
			if err != nil {
				return err
			}

			wipe, err = w.submitTwice(ctx, "wipe the pool tank", op.Intent{
				Class: op.StorageWipe, Target: op.Target{Node: node, Pool: &op.Pool{Kind: op.ZFS, Name: "tank"}},
			})
			return err
		},
		claims: func(_ context.Context, w *world) ([]claim, error) {
			times := func(kind cluster.EffectKind) int {
				return count(w.effects(), func(e cluster.Effect) bool { return e.Kind == kind })
			}
			return []claim{
				claimEqual("the restore succeeded, and its repeat returned already-applied", restore, "succeeded, already-applied"),
				claimEqual("the wipe succeeded, and its repeat returned already-applied", wipe, "succeeded, already-applied"),
				claimEqual("the host restored the machine once", times(cluster.GuestRestored), 1).main(),
				claimEqual("the host destroyed the pool once", times(cluster.PoolDestroyed), 1).main(),
			}, nil
		},
	}
}

// submitTwice signs a writ, submits it twice, and returns both answers.
func (w *world) submitTwice(ctx context.Context, what string, in op.Intent) (string, error) {
	doc, err := w.document(ctx, in, "OPS-128: "+what)
	if err != nil {
		return "", err
	}
	writ, err := w.seal(doc, "bob", "carol")
	if err != nil {
		return "", err
	}
	before := len(w.effects())
	first, err := w.deliver(ctx, in, writ)
	if err != nil {
		return "", err
	}
	w.show.answer(what, first)
	second, err := w.deliver(ctx, in, writ)
	w.row(what+", sent twice", decisionText(first), w.effectsSince(before))
	return first.word() + ", " + second.word(), err
}
