//go:build slow || long

package inprocess_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/domain/op"
)

const archiveConfig = "/nodes/*/vzdump/extractconfig"

// restoreOfContainer adds a container and its backup.
func (s *site) restoreOfContainer(config map[string]string) op.Intent {
	must(s.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 200, Name: "photos", Disks: []string{"local-lvm:1"}, Config: config}))
	return op.Intent{
		Class: op.RestoreOverwrite, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 200}},
		Params: op.Params{Archive: must(s.Sim.AddBackup(200, "local")).VolID, Storage: "local-lvm"},
	}
}

func TestRunJobDoesNotSendRootOnlyRestore(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		restore := s.restoreOfContainer(map[string]string{"lxc.idmap": "u 0 100000 165536"})
		writ := s.Sign(restore)
		wantNoEffect(t, opened.RunJob(t.Context(), restore, writ, forbidden(t)), op.KindPrecondition, "lxc.idmap")
		// Lost replies don't hide the id map.
		must(s.Sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Path: archiveConfig, Times: 3}))
		wantNoEffect(t, opened.RunJob(t.Context(), restore, writ, forbidden(t)), op.KindPrecondition, "lxc.idmap")
	})
}

func TestRunJobSparesContainerUntilItsBackupCanBeRead(t *testing.T) {
	for name, fault := range map[string]cluster.Fault{
		"in the host": {Kind: cluster.FaultAnswer, Status: 596, Path: archiveConfig, Times: -1},
		"in writ":     {Kind: cluster.FaultHold, Point: cluster.PointReply, Path: archiveConfig, Times: -1},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
				restore := s.restoreOfContainer(nil)
				writ := s.Sign(restore)
				injected := must(s.Sim.Inject(fault))
				if got := opened.RunJob(t.Context(), restore, writ, inprocess.Send); got.Executed || got.Err == nil {
					t.Fatalf("got %+v, want no restore", got)
				}

				injected.Remove()
				wantExecuted(t, opened.RunJob(t.Context(), restore, writ, inprocess.Send))
			})
		})
	}
}
