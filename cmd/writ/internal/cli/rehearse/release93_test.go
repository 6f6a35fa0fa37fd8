//go:build slow || long

package rehearse

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestRehearsalRollsARunningMachineBack(t *testing.T) {
	for name, c := range map[string]struct {
		fault cluster.Fault
		code  int
		row   string
	}{
		"the service lacks the role for that": {
			cluster.Fault{}, console.ExitFailed, "passed passed passed passed failed passed",
		},
		"the node can't start it": {
			cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmstart", Stage: cluster.StageStart, Text: "no memory"}, console.ExitOK, allPassed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.3", nil)
				_, err := w.Sim.AddToken("root@pam!test", pvesim.Token{Secret: "secret"})
				must(t, err)
				role := w.Conf.Host.Proxmox.RolePrefix + "Attempt-VM.PowerMgmt"
				if a := w.CallAs("root@pam!test", w.Host, http.MethodDelete, "/access/roles/"+role); !strings.HasPrefix(a.Status, "200") {
					t.Fatalf("delete %s: %s", role, a.Status)
				}
				if c.fault.Kind != "" {
					_, err = w.Sim.Inject(c.fault)
					must(t, err)
				}

				o := runRehearsal(t.Context(), w, oneMachine...)
				o.want(t, c.code, c.row)
				if strings.Contains(o.out, "while stopped") != (c.fault.Kind != "") {
					t.Errorf("got the notes %q", o.report.Notes)
				}
				wantNothingLeft(w)
			})
		})
	}
}

func TestRootsTokenOnlySkipsWhatTheHostForbids(t *testing.T) {
	for release, row := range map[string]string{"9.2": allPassed, "9.3": "passed passed passed skipped skipped passed"} {
		t.Run(release, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, release, nil)
				_, err := w.Sim.AddToken("root@pam!admin", pvesim.Token{Secret: "secret"})
				must(t, err)
				must(t, os.WriteFile(w.Path("admin"), []byte("secret\n"), 0o600))

				login := []string{"--admin-token", "root@pam!admin", "--admin-token-secret-file", w.Path("admin")}
				o := rehearseWith(t.Context(), w, runOptions{login: login}, oneMachine...)
				o.want(t, console.ExitOK, row)
				if strings.Contains(o.out, "sign in with a password") != (release == "9.3") {
					t.Errorf("got\n%s", o.out)
				}
				wantNothingLeft(w)
			})
		})
	}
}

func TestRehearsalBacksUpAtAFullRetention(t *testing.T) {
	for name, c := range map[string]struct {
		fault cluster.Fault
		code  int
		row   string
	}{
		"it works": {cluster.Fault{}, console.ExitOK, "passed passed passed passed"},
		"the service counts no backups": {
			cluster.Fault{
				Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/defaults", Status: http.StatusOK, Body: `{"data":{}}`, Times: -1,
			},
			console.ExitFailed, "passed failed passed passed",
		},
		"the container ignores a shutdown": {
			cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzshutdown", Stage: cluster.StageStart, Text: "timeout"},
			console.ExitOK, "passed skipped skipped passed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBackupServer(t, func(t *testing.T, w *servicetest.World) {
				w.Sim.AddStorage(pvesim.Storage{ID: "two", Type: "dir", Path: "/two", Content: []string{"backup"}, PruneBackups: "keep-last=2"})
				if c.fault.Kind == cluster.FaultAnswer {
					c.fault.Auth = w.Conf.Host.Proxmox.TokenID
				}
				if c.fault.Kind != "" {
					_, err := w.Sim.Inject(c.fault)
					must(t, err)
				}

				o := runRehearsal(t.Context(), w, "--storage", "local-lvm", "--backups", "two", "--json")
				o.want(t, c.code, allPassed, allPassed, restored, c.row)
				wantNothingLeft(w)
			})
		})
	}
}

func TestRehearsalRunsItsOwnTasksOneAtATime(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.3", nil)
		for _, typ := range []string{"qmcreate", "vzcreate", "qmsnapshot", "vzsnapshot", "qmstart"} {
			_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskDelay, TaskType: typ, Stage: cluster.StageStart, Delay: time.Second, Times: -1})
			must(t, err)
		}

		w.Intercept(func(r *http.Request) {
			if running := w.Sim.Running(); byAdministrator(r) && changesGuest(r) && r.Method == http.MethodPost && len(running) > 0 {
				t.Errorf("%s was sent beside %s", r.URL.Path, running[0].UPID)
			}
		})

		o := runRehearsal(t.Context(), w, "--storage", "local-lvm,local-zfs", "--json")
		o.want(t, console.ExitOK, allPassed, allPassed, allPassed)
	})
}
