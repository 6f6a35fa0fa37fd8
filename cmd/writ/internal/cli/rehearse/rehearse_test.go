//go:build slow || long

package rehearse

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func TestRehearsalPassesOnLVMThinAndZFS(t *testing.T) {
	for _, release := range []string{"9.2", "9.3"} {
		t.Run(release, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, release, nil)
				var vmids []string
				decide := func(ids []string) {
					for _, g := range w.Sim.Guests() {
						vmids = append(vmids, strconv.Itoa(g.VMID))
						if g.Kind == pvesim.LXC && !strings.Contains(g.Config["net0"], "bridge=vmbr0") {
							t.Errorf("a real host refuses changes of a container with net0: %s", g.Config["net0"])
						}
					}
					approveAs(w, "alice", ids)
				}
				o := rehearseWith(t.Context(), w, runOptions{decide: decide}, "--storage", "local-lvm, local-zfs", "--json")
				o.want(t, console.ExitOK, allPassed, allPassed, allPassed)
				var tried []string
				for _, g := range o.report.Guests {
					tried = append(tried, fmt.Sprint(g.Type, " ", g.StorageType))
				}
				if want := []string{"qemu lvmthin", "qemu zfspool", "lxc lvmthin"}; !slices.Equal(tried, want) {
					t.Errorf("tried %q, want %q", tried, want)
				}
				if o.approvals != 2 || !strings.HasPrefix(o.report.Proxmox, release+".") {
					t.Errorf("got %d approvals on %s, want 2", o.approvals, o.report.Proxmox)
				}
				wantNoNames(t, o.out, vmids...)

				// A container on ZFS, and the table for people.
				o = rehearseWith(t.Context(), w, runOptions{decide: decide}, "--storage", "local-zfs")
				const row = "2  CT     zfspool  passed  passed  passed  passed    passed    passed\n"
				if o.code != console.ExitOK || !strings.Contains(o.out, row) || !strings.Contains(o.out, "Proxmox VE "+release) {
					t.Errorf("got exit code %d:\n%s%s", o.code, o.errs, o.out)
				}
				wantNoNames(t, o.out, vmids...)
				wantNothingLeft(w)
				wantLossesOnlyByService(t, w, 5)
			})
		})
	}
}

func wantNoNames(t *testing.T, report string, more ...string) {
	t.Helper()
	for _, name := range append(more, "writ-rehearsal", "local", "pve1", "alice", "root@", "127.0.0.1", "operator", "owner") {
		if strings.Contains(report, name) {
			t.Errorf("the report names %s:\n%s", name, report)
		}
	}
}

// wantLossesOnlyByService checks that attempts of the service have rolled back and destroyed each guest, and that the ledger
// accounts for them.
func wantLossesOnlyByService(t *testing.T, w *servicetest.World, guests int) {
	t.Helper()
	counts := make(map[cluster.EffectKind]int)
	for _, e := range w.Sim.Effects() {
		if strings.HasPrefix(e.Auth, w.Conf.Host.Proxmox.User) {
			counts[e.Kind]++
		}
	}
	if counts[cluster.GuestRolledBack] != guests || counts[cluster.GuestDestroyed] != guests {
		t.Errorf("the service has caused %v, want a rollback and a destroy of %d guests", counts, guests)
	}
	if r, err := audit.Verify(t.Context(), audit.NewStoreReader(w.Service.Store), audit.Options{}); err != nil || !r.Sound {
		t.Errorf("audit: %v, %+v", err, r.Findings)
	}
}

func TestRehearsalObeysNextIDAndTokenPolicy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.3", map[string]string{
			"next-id": "lower=500,upper=503,enforce=1,unique=1", "token-policy": "require-privilege-separation=1,max-lifetime=86400",
		})
		for range 3 { // each run uses up a VMID
			runRehearsal(t.Context(), w, oneMachine...).want(t, console.ExitOK, allPassed)
		}
		if o := runRehearsal(t.Context(), w, oneMachine...); o.code != console.ExitFailed || !strings.Contains(o.errs, "too few VMIDs") {
			t.Errorf("got exit code %d:\n%s", o.code, o.errs)
		}
		wantNothingLeft(w)
	})
}

// Each case undoes a step's effect on the host after the service has reported success, when the command looks at the host.
func TestRehearsalFailsIfAnEffectIsMissing(t *testing.T) {
	edit := func(key, value string) func(*pvesim.Sim, pvesim.Guest) {
		return func(sim *pvesim.Sim, g pvesim.Guest) { sim.EditGuest(g.VMID, map[string]string{key: value}) }
	}
	dropDisk := func(sim *pvesim.Sim, g pvesim.Guest) { sim.DropVolume(g.Node, g.Disks[0]) }
	for _, c := range []struct {
		step  step
		after cluster.EffectKind // empty: the guest's creation
		undo  func(*pvesim.Sim, pvesim.Guest)
		why   string
	}{
		{stepMake, "", dropDisk, "doesn't list the guest's disk"},
		{stepBin, cluster.GuestSetAside, edit("protection", ""), "isn't protected"},
		{stepBin, cluster.GuestSetAside, edit("description", guestNotes), "notes don't say"},
		{stepKeep, cluster.GuestKept, edit("protection", "1"), "still protected"},
		{stepKeep, cluster.GuestKept, edit("description", ""), "didn't get its notes back"},
		{stepKeep, cluster.GuestKept, dropDisk, "doesn't list the guest's disk"},
		{
			stepSnapshot, cluster.SnapshotCreated, func(sim *pvesim.Sim, g pvesim.Guest) {
				sim.DropSnapshot(g.VMID, snapshotName)
			}, "doesn't list the snapshot",
		},
		{stepRollback, cluster.GuestRolledBack, edit("memory", memoryAfterwards), "not that of the snapshot"},
		{stepRollback, cluster.GuestRolledBack, dropDisk, "doesn't list the guest's disk"},
		{stepDestroy, cluster.GuestDestroyed, func(sim *pvesim.Sim, g pvesim.Guest) {
			_, _ = sim.AddGuest(pvesim.Guest{Kind: g.Kind, VMID: g.VMID, Node: g.Node, Name: g.Name, MACs: g.MACs})
		}, "still on the host"},
		{stepDestroy, cluster.GuestDestroyed, func(sim *pvesim.Sim, g pvesim.Guest) {
			_ = sim.AddVolume(pvesim.Volume{VolID: g.Disks[0], Node: g.Node, VMID: g.VMID, Size: 4 << 20, Content: "images"})
		}, "still lists its disk"},
	} {
		t.Run(fmt.Sprint(c.step, ": ", c.why), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.3", nil)
				var last pvesim.Guest
				undone := false
				w.Intercept(func(r *http.Request) {
					if g, found := testGuest(w); found {
						last = g
					}
					happened := slices.ContainsFunc(w.Sim.Effects(), func(e cluster.Effect) bool { return e.Kind == c.after })
					due := last.VMID != 0 && (happened || c.after == "")
					if due && !undone && byAdministrator(r) {
						c.undo(w.Sim, last)
						undone = true
					}
				})
				o := rehearseWith(t.Context(), w, runOptions{stepTimeout: 30 * time.Second}, oneMachine...)
				if o.code != console.ExitFailed || len(o.report.Guests) != 1 || o.report.Passed {
					t.Fatalf("got exit code %d:\n%s%s", o.code, o.errs, o.out)
				}
				results := o.report.Guests[0].Steps
				for _, s := range steps[:slices.Index(steps, c.step)] {
					if results[s].Result != passed {
						t.Errorf("%s: got %+v, want that it has passed", s, results[s])
					}
				}
				if got := results[c.step]; got.Result != failed || !strings.Contains(got.Why, c.why) {
					t.Errorf("%s: got %+v\n%s", c.step, got, o.errs)
				}
				advice := strings.Join(strings.Fields(o.errs), " ")
				if c.why == "still lists its disk" && !strings.Contains(advice, "pvesm free "+last.Disks[0]) {
					t.Errorf("got no command that deletes the disk:\n%s", o.errs)
				}
				wantNoNames(t, o.out, strconv.Itoa(last.VMID))
			})
		})
	}
}

func TestFailedTaskIsReportedWithoutTheHostsWords(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.2", nil)
		const words = "storage local-lvm on pve1 is on fire"
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmsnapshot", Text: words})
		must(t, err)
		o := runRehearsal(t.Context(), w, oneMachine...)
		o.want(t, console.ExitFailed, "passed passed passed failed skipped passed")
		if !strings.Contains(o.errs, words) {
			t.Errorf("the user isn't told why:\n%s", o.errs)
		}
		wantNoNames(t, o.out)
		wantNothingLeft(w)
	})
}

func TestRollbackNeedsAChangeToUndo(t *testing.T) {
	for name, c := range map[string]struct {
		answer cluster.Fault
		code   int
		row    string
	}{
		"an error after the change": {cluster.Fault{Status: 500, After: true}, console.ExitOK, allPassed},
		"success without the change": {
			cluster.Fault{Status: 200, Body: `{"data":null}`}, console.ExitFailed, "passed passed passed passed failed passed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				w.Intercept(func(r *http.Request) {
					if byAdministrator(r) && changesGuest(r) && r.Method == http.MethodPut {
						c.answer.Kind, c.answer.Method = cluster.FaultAnswer, http.MethodPut
						_, _ = w.Sim.Inject(c.answer)
					}
				})
				runRehearsal(t.Context(), w, oneMachine...).want(t, c.code, c.row)
			})
		})
	}
}

func editRole(doc *gate.PolicyDocument, name string, change func(r *gate.Role)) {
	r := doc.Roles[name]
	change(&r)
	doc.Roles[name] = r
}

func editRules(doc *gate.PolicyDocument, change func(r *gate.Rule)) {
	for _, role := range doc.Roles {
		for i := range role.Allow {
			if slices.Contains(role.Allow[i].Classes, op.GuestDestroy) || slices.Contains(role.Allow[i].Classes, op.SnapshotRollback) {
				change(&role.Allow[i])
			}
		}
	}
}

func TestStepsFollowThePolicy(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(doc *gate.PolicyDocument)
		code      int
		row, why  string
		remaining int
	}{
		"no rollback": {
			change: func(doc *gate.PolicyDocument) {
				editRole(doc, "operator", func(r *gate.Role) { r.Allow = r.Allow[:1] })
			},
			row: "passed passed passed passed skipped passed", why: "no role roll the test guest back",
		},
		"no recycle bin": {
			change: func(doc *gate.PolicyDocument) { editRules(doc, func(r *gate.Rule) { r.Undo = "" }) },
			row:    "passed skipped skipped passed passed passed", why: "no recycle bin",
		},
		"no role empties the recycle bin": {
			change: func(doc *gate.PolicyDocument) { delete(doc.Roles, "owner") },
			row:    "passed passed passed passed passed skipped", why: "no role empty the recycle bin", remaining: 1,
		},
		"few VMIDs": {
			change: func(doc *gate.PolicyDocument) {
				editRules(doc, func(r *gate.Rule) { r.On.VMIDs = []string{"2000000-2000009"} })
			},
			row: allPassed,
		},
		"a backup is demanded": {
			change: func(doc *gate.PolicyDocument) { doc.Roles["operator"].Allow[0].Backup = "exists" },
			row:    allPassed,
		},
		"only a pool": {
			change: func(doc *gate.PolicyDocument) {
				editRules(doc, func(r *gate.Rule) { r.On = gate.On{Pools: []string{"test"}} })
			},
			code: console.ExitRefused, row: "skipped skipped skipped skipped skipped skipped", why: "add --pool",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				changePolicy(w, c.change)
				o := runRehearsal(t.Context(), w, oneMachine...)
				o.want(t, c.code, c.row)
				if !strings.Contains(o.out, c.why) || o.report.Remaining != c.remaining || len(w.Sim.Guests()) != c.remaining {
					t.Errorf("got %d guests, want %d and %q:\n%s", len(w.Sim.Guests()), c.remaining, c.why, o.out)
				}
				wantNoNames(t, o.out)
			})
		})
	}
}

func TestRehearsalUsesThePoolThatThePolicyGrants(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.2", nil)
		w.Sim.AddPool("test", "")
		changePolicy(w, func(doc *gate.PolicyDocument) {
			editRules(doc, func(r *gate.Rule) { r.On = gate.On{Pools: []string{"test"}} })
		})
		runRehearsal(t.Context(), w, append(oneMachine, "--pool", "test")...).want(t, console.ExitOK, allPassed)
	})
}

// This is the policy after writ invite ben --second-person yes: only alice may approve emptying the recycle bin.
func TestRehearsalWithASecondPerson(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.2", nil)
		runWrit(w, "keygen", "--out", w.Path("ben"), "--person", "ben", "--no-passphrase")
		key, err := os.ReadFile(w.Path("ben.pub"))
		must(t, err)
		changePolicy(w, func(doc *gate.PolicyDocument) {
			doc.People["ben"] = gate.Person{Keys: []gate.Key{{Key: strings.TrimSpace(string(key)), Format: "ssh"}}}
			editRole(doc, "operator", func(r *gate.Role) { r.Holders, r.RequesterCounts = []string{"alice", "ben"}, false })
			editRole(doc, "owner", func(r *gate.Role) { r.RequesterCounts = false })
		})
		decide := func(ids []string) { approveAs(w, "ben", ids) }
		o := rehearseWith(t.Context(), w, runOptions{decide: decide}, oneMachine...)
		o.want(t, console.ExitOK, "passed passed passed passed passed skipped")
		if g, _ := testGuest(w); !g.Protection || !strings.Contains(o.out, "let another person run") {
			t.Errorf("want a guest in the recycle bin, and why:\n%s", o.out)
		}

		o = runRehearsal(t.Context(), w, append(oneMachine, "--as", "ben")...)
		if o.want(t, console.ExitOK, allPassed, removed); o.approvals != 2 {
			t.Errorf("got %d approvals, want 2", o.approvals)
		}
		wantNothingLeft(w)
	})
}

func TestNothingIsLostWithoutApproval(t *testing.T) {
	for why, c := range map[string]struct {
		wait    string
		decline bool
	}{"declined": {"10m", true}, "wasn't approved in time": {"1s", false}} {
		t.Run(why, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				decide := func(ids []string) {
					if c.decline {
						runWrit(w, "decline", "--url", w.Service.URL, ids[0])
					}
				}
				o := rehearseWith(t.Context(), w, runOptions{decide: decide}, append(oneMachine, "--wait", c.wait)...)
				o.want(t, console.ExitRefused, "passed passed passed passed skipped skipped")
				g, _ := testGuest(w)
				if g.Config["memory"] != memoryAfterwards || o.report.Remaining != 1 || strings.Count(o.out, why) != 2 {
					t.Errorf("got %+v\n%s", g, o.out)
				}
			})
		})
	}
}

func TestRehearsalMakesNothingIfItCannotBegin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.2", nil)
		refused := func(code int, want string, args ...string) {
			t.Helper()
			if o := runRehearsal(t.Context(), w, args...); o.code != code || !strings.Contains(o.errs, want) {
				t.Errorf("%q: got exit code %d, want %d and %q:\n%s", args, o.code, code, want, o.errs)
			}
		}
		refused(console.ExitUsage, "choose from local, local-lvm, local-zfs", "--storage", "ceph")
		refused(console.ExitUsage, "no storage is named", "--storage", " ")
		refused(console.ExitUsage, `"pve9" is not one of pve1`, "--node", "pve9")
		refused(console.ExitUsage, "--wait", "--wait", "1h")
		refused(console.ExitFailed, "not a person of the policy", "--as", "mallory")

		other, err := openRecord(w.Conf)
		must(t, err)
		refused(console.ExitFailed, "only one rehearsal")
		other.close()
		must(t, os.WriteFile(other.path, []byte("[{"), 0o600))
		refused(console.ExitFailed, "is damaged")

		policy, err := os.ReadFile(w.Conf.Policy.Path)
		must(t, err)
		must(t, os.WriteFile(w.Conf.Policy.Path, []byte(strings.Replace(string(policy), "undo: 14d", "undo: 7d", 1)), 0o600))
		refused(console.ExitFailed, "not the policy in force")
		if guests := w.Sim.Guests(); len(guests) > 0 {
			t.Errorf("got %+v, want no guest", guests)
		}
	})
}

func TestNewReleaseIsAnnouncedOnceAndSuggestsARehearsal(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newWorld(t, "9.2", nil)
		notices := make(chan string, 100)
		hook := bubbletest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			notices <- string(body)
		}))
		w.Conf.Notify = []config.Notify{{
			Name: "hook", Type: "webhook", URLFile: writtest.File(t, "url", hook.URL),
			SecretFile: writtest.File(t, "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
		}}
		restart := func() { w.Stop(); w.Start() }
		awaitEvent := func(stream string, revision eventstore.Revision) {
			t.Helper()
			for n, err := range w.Service.Store.Subscribe(t.Context(),
				eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{stream}}) {
				if must(t, err); n.Kind == eventstore.NewEvent && n.Event.Revision == revision {
					return
				}
			}
		}
		suggests := func() bool { return strings.Contains(runWrit(w, "status", "--url", w.Service.URL), "writ rehearse") }
		restart()
		awaitEvent(notice.StreamPrefix+"hook", 0)
		if suggests() {
			t.Error("status suggests a rehearsal before any upgrade")
		}

		must(t, w.Sim.Upgrade("9.3"))
		restart()
		awaitEvent(hostversion.Stream, 1) // without a call of status
		if first := <-notices; !strings.Contains(first, "from 9.2 to 9.3") || !strings.Contains(first, "writ rehearse") {
			t.Errorf("got the notice %s", first)
		}
		awaitEvent(notice.StreamPrefix+"hook", 1)
		if restart(); !suggests() {
			t.Error("status suggests no rehearsal after the upgrade")
		}

		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmsnapshot", Text: "failed"})
		must(t, err)
		if runRehearsal(t.Context(), w, oneMachine...); !suggests() {
			t.Error("a failed rehearsal ends the suggestion")
		}
		if runRehearsal(t.Context(), w, oneMachine...).want(t, console.ExitOK, allPassed); suggests() {
			t.Error("status still suggests a rehearsal after one has passed")
		}

		// Notices keep their order, so a second one about the release would come before this one.
		changePolicy(w, func(doc *gate.PolicyDocument) { delete(doc.Roles, "owner") })
		for body := range notices {
			if strings.Contains(body, string(notice.HostChanged)) {
				t.Errorf("got a second notice: %s", body)
			}
			if strings.Contains(body, string(notice.PolicyChanged)) {
				break
			}
		}
	})
}
