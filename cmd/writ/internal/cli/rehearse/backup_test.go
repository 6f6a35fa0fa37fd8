//go:build slow || long

package rehearse

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const restored = "passed passed passed passed passed"

func withBackups(storage string) []string {
	return slices.Concat(oneMachine, []string{"--backups", storage})
}

// onBackupServer runs a test in a world with the VMIDs 500 to 519, and with a backup server that keeps one backup of each.
func onBackupServer(t *testing.T, test func(*testing.T, *servicetest.World)) {
	t.Helper()

	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.3", map[string]string{"next-id": "lower=500,upper=520,enforce=1"})
		w.Sim.AddStorage(pvesim.Storage{ID: "vault", Type: "pbs", Shared: true, Content: []string{"backup"}, PruneBackups: "keep-last=1"})
		test(t, w)
	})
}

func backupsIn(w *servicetest.World) (ids []string) {
	for _, v := range w.Sim.Volumes() {
		if v.Content == "backup" {
			ids = append(ids, v.VolID)
		}
	}
	slices.Sort(ids)

	return ids
}

// addOldBackups gives each VMID from first to 519 the backup of a former guest.
func addOldBackups(w *servicetest.World, first int) (ids []string) {
	for vmid := first; vmid < 520; vmid++ {
		id := fmt.Sprintf("vault:backup/vm/%d/1999-01-01T00:00:00Z", vmid)
		must(w.T, w.Sim.AddVolume(pvesim.Volume{VolID: id, Node: "pve1", VMID: vmid, Size: 1 << 30, Content: "backup"}))
		ids = append(ids, id)
	}

	return ids
}

func refuseCalls(w *servicetest.World, method, path string) {
	_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: method, Path: path, Status: 500, Times: -1})
	must(w.T, err)
}

// onceGuestsAreMade calls do when the rehearsal has chosen its VMIDs, and before its backup.
func onceGuestsAreMade(w *servicetest.World, do func()) {
	w.Intercept(func(r *http.Request) {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/snapshot") {
			do()
		}
	})
}

func forbid(w *servicetest.World, class op.Class) {
	changePolicy(w, func(doc *gate.PolicyDocument) {
		for _, role := range doc.Roles {
			for i, rule := range role.Allow {
				role.Allow[i].Classes = slices.DeleteFunc(rule.Classes, func(c op.Class) bool { return c == class })
			}
		}
	})
}

func TestRestoreJoinsTheTwoApprovals(t *testing.T) {
	for _, storage := range []string{"vault", "local"} {
		onBackupServer(t, func(t *testing.T, w *servicetest.World) {
			// People may approve in any order, so one case has the destroys first.
			decide := func(ids []string) {
				if storage == "local" {
					slices.Reverse(ids)
				}
				for _, id := range ids {
					approveAs(w, "alice", []string{id})
					clocktest.Pass(20 * time.Second)
				}
			}

			o := rehearseWith(t.Context(), w, runOptions{decide: decide}, withBackups(storage)...)
			o.want(t, console.ExitOK, allPassed, restored)
			if o.approvals != 2 {
				t.Errorf("got %d approvals, want 2", o.approvals)
			}

			wantNoNames(t, o.out, "vault")
			wantNothingLeft(w)
		})
	}
}

func TestRehearsalTouchesNoOtherBackup(t *testing.T) {
	for name, c := range map[string]struct {
		first  int    // the lowest VMID with a backup
		before string // the call before which the backups appear
		code   int
		row    string
	}{
		"most numbers have backups":    {502, "/access/ticket", console.ExitOK, restored},
		"they appear after the plan":   {500, "/snapshot", console.ExitFailed, "passed failed skipped skipped passed"},
		"they appear after the check":  {500, "/vzdump", console.ExitFailed, "passed failed skipped skipped passed"},
		"they appear after the backup": {500, "/rollback", console.ExitOK, restored},
	} {
		t.Run(name, func(t *testing.T) {
			onBackupServer(t, func(t *testing.T, w *servicetest.World) {
				var others []string
				w.Intercept(func(r *http.Request) {
					if others == nil && r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, c.before) {
						others = addOldBackups(w, c.first)
					}
				})

				o := runRehearsal(t.Context(), w, withBackups("vault")...)
				o.want(t, c.code, allPassed, c.row)

				if got := backupsIn(w); len(got) == 0 || !slices.Equal(got, others) {
					t.Errorf("got %q, want %q", got, others)
				}
				if c.before == "/snapshot" && !strings.Contains(o.out, "has other backups") {
					t.Errorf("the backup was sent:\n%s", o.out)
				}
			})
		})
	}
}

func TestUnreadableListStopsTheBackup(t *testing.T) {
	onBackupServer(t, func(t *testing.T, w *servicetest.World) {
		onceGuestsAreMade(w, func() { refuseCalls(w, http.MethodGet, "/nodes/*/storage/vault/content") })

		runRehearsal(t.Context(), w, withBackups("vault")...).want(t, console.ExitFailed, allPassed, "passed failed skipped skipped passed")
		runRehearsal(t.Context(), w, withBackups("vault")...).want(t, console.ExitFailed)
		wantNothingLeft(w)
	})
}

func TestFailedBackupQuotesItsCause(t *testing.T) {
	onBackupServer(t, func(t *testing.T, w *servicetest.World) {
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzdump", Stage: "archive", Text: "ENOSPC"})
		must(t, err)

		o := runRehearsal(t.Context(), w, withBackups("vault")...)
		o.want(t, console.ExitFailed, allPassed, "passed failed skipped skipped passed")
		if !strings.Contains(o.errs, "ENOSPC") {
			t.Errorf("the cause is missing:\n%s", o.errs)
		}
	})
}

func TestForbiddenDeletionIsSkippedAndNamed(t *testing.T) {
	for name, prepare := range map[string]func(*servicetest.World){
		"policy": func(w *servicetest.World) { forbid(w, op.BackupDelete) },
		"server": func(w *servicetest.World) { refuseCalls(w, http.MethodGet, "/nodes/*/storage/vault/prunebackups") },
	} {
		t.Run(name, func(t *testing.T) {
			onBackupServer(t, func(t *testing.T, w *servicetest.World) {
				prepare(w)

				o := runRehearsal(t.Context(), w, withBackups("vault")...)
				o.want(t, console.ExitOK, allPassed, "passed passed passed skipped passed")

				if left := backupsIn(w); len(left) != 1 || !strings.Contains(o.errs, left[0]) {
					t.Errorf("got %q, want one backup that is named in:\n%s", left, o.errs)
				}
				wantNoNames(t, o.out, "vault")
			})
		})
	}
}

func TestNoBackupIsMadeThatCantBeRestored(t *testing.T) {
	onBackupServer(t, func(t *testing.T, w *servicetest.World) {
		runRehearsal(t.Context(), w, withBackups("local-lvm")...).want(t, console.ExitUsage)

		forbid(w, op.RestoreOverwrite)
		runRehearsal(t.Context(), w, withBackups("vault")...).want(t, console.ExitOK, allPassed, "passed skipped skipped skipped passed")
		wantNothingLeft(w)
	})
}

func TestDeletionThatLosesItsRightToTheDestroyIsRepeated(t *testing.T) {
	onBackupServer(t, func(t *testing.T, w *servicetest.World) {
		_, err := w.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: http.MethodDelete, Path: "/nodes/*/storage/vault/**",
			Delay: 20 * time.Second,
		})
		must(t, err)

		_, err = w.Sim.Inject(cluster.Fault{
			Kind: cluster.TaskDelay, TaskType: "qmdestroy", Stage: cluster.StageStart, Delay: 10 * time.Second, Times: -1,
		})
		must(t, err)

		decide := func(ids []string) {
			for _, id := range slices.Backward(ids) {
				approveAs(w, "alice", []string{id})
				clocktest.Pass(2 * time.Second)
			}
		}

		o := rehearseWith(t.Context(), w, runOptions{decide: decide}, withBackups("vault")...)
		o.want(t, console.ExitOK, allPassed, restored)
		if o.approvals != 3 {
			t.Errorf("got %d approvals, want 3", o.approvals)
		}
	})
}

func TestNextRunRemovesTheBackupOfAnInterruptedRun(t *testing.T) {
	for _, approval := range []int{1, 2} {
		onBackupServer(t, func(t *testing.T, w *servicetest.World) {
			interruptAtApproval(w, approval, withBackups("vault")...)

			runRehearsal(t.Context(), w, oneMachine...).want(t, console.ExitOK, allPassed, removed, "- - - passed passed")
			wantNothingLeft(w)

			if said := runWrit(w, "status", "--url", w.Service.URL); !strings.Contains(said, "No request waits") {
				t.Errorf("requests are left:\n%s", said)
			}
		})
	}
}
