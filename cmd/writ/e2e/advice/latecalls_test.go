//go:build slow || long

package advice

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/domain/attention"
)

// TestLateCallIsAnAlarm plays the rows about late calls for every change, because no other test has them in the whole service.
func TestLateCallIsAnAlarm(t *testing.T) {
	for _, r := range table {
		if r.kind == attention.LateCall {
			t.Run(r.when, func(t *testing.T) { play(t, r) })
		}
	}
}

func TestCallAfterSettlementAsDoneIsAnAlarm(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		s := newSite(t, disk, false)

		s.Sim.AddSnapshot(web, "old", "")
		s.holdCall(http.MethodPost, "/nodes/*/qemu/*/snapshot/old/rollback", fmt.Sprint("--class snapshot-rollback --snapshot old --qemu ", web))
		s.Sim.EditGuest(web, map[string]string{"vmgenid": "0b9c3f0e-6a55-4c1e-9d53-2f6f1c7a8e41"}) // as after a rollback by hand
		s.pass(5 * time.Minute)
		s.mustRun("recovery settle %s done --reason 'it looks rolled back'"+approving, s.order)
		s.pass(time.Minute)
		s.wantAllWell()

		s.repair()
		s.pass(time.Minute)
		s.restart()
		s.pass(time.Minute)

		recorded := strings.Count(s.mustRun("events tail --types OpContested"), "OpContested")
		if listed := s.listed(attention.LateCall); recorded != 1 || listed == "" {
			t.Errorf("got %d events and the entry %q, want one of each", recorded, listed)
		}
	})
}

func TestHarmlessTasksAreNoLateCalls(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		s := newSite(t, disk, false)

		s.holdCall(http.MethodDelete, "/nodes/*/qemu/*", fmt.Sprint("--now --qemu ", web))
		s.pass(10 * time.Minute) // until the fence is lifted
		s.Sim.EditGuest(web, map[string]string{"lock": "backup"})
		s.repair() // the late call starts a task, which the lock stops
		s.pass(time.Minute)

		s.inject(cluster.Fault{Kind: cluster.FaultCut, After: true, Method: http.MethodDelete, Path: "/nodes/*/qemu/*"})
		s.destroyAtOnce(db) // its reply is lost
		s.pass(time.Minute)

		s.restart() // the next leader reads the same tasks
		s.pass(10 * time.Minute)

		s.wantAllWell()
		if has := s.inventory(); !slices.Contains(has, fmt.Sprint("guest ", web)) || slices.Contains(has, fmt.Sprint("guest ", db)) {
			t.Errorf("the host has %q, want web without db", has)
		}
	})
}

func TestCleanUpOfFailedBackupIsNoLateCall(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		s := newSite(t, disk, false)
		s.Sim.AddStorage(pvesim.Storage{ID: "san", Type: "lvm", Content: []string{"images"}, SafeRemove: true})
		s.Sim.SetBackupDefaults("pve1", map[string]string{"fleecing": "enabled=1,storage=san"})
		s.Sim.PowerGuest(web, true)
		s.inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzdump", Stage: cluster.StageArchive})

		policy := s.Path("policy.yaml")
		s.write(policy, s.read(policy)+"\nbenign: [{callers: [nightly], classes: [backup-create], on: {vmids: [100]}}]\n")
		s.mustRun("token create nightly --scope submit,read,backup --out token")
		s.restart()
		failed := s.writ(fmt.Sprint("submit --token-file token --class backup-create --storage local --node pve1 --qemu ", web))
		s.pass(5 * time.Minute)

		if !strings.Contains(s.asRoot(http.MethodGet, "/nodes/pve1/tasks", ""), ":imgdel::") {
			t.Fatalf("the host has cleaned nothing up: %s", failed.text)
		}
		if entries := s.listed(attention.LateCall); entries != "" {
			t.Errorf("writ status says: %s", entries)
		}
	})
}

// followLateCall also checks that each reader tells of the call once, and blames no person, before and after a restart.
func followLateCall(p *person) {
	for range 2 {
		p.wantLateCallTold()
		p.restart()
		p.pass(2 * time.Minute)
	}

	p.checks(`writ ops show \w{8}`)
	p.sees(`the log of UPID:pve1`)
	p.waits(`ends after a week`, week)
}

func (p *person) wantLateCallTold() {
	for _, command := range []string{
		"status", "status " + p.order, "changes", "changes --guest web", "audit why web", "audit why --verify 100",
		"status " + p.order + " --as-of 1s",
	} {
		said := strings.Join(strings.Fields(p.writ(command).text), " ")
		if !strings.Contains(said, "delayed call") || strings.Contains(said, "outside writ") || strings.Contains(said, "without approval") {
			p.T.Errorf("writ %s says: %s", command, said)
		}
	}

	recorded := strings.Count(p.mustRun("events tail --types OpContested"), "OpContested")
	if notices := p.countNotices("A delayed call for the"); recorded != 1 || notices != 1 {
		p.T.Errorf("got %d events and %d notices, want one of each", recorded, notices)
	}
}
