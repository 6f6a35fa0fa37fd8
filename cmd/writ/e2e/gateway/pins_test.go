//go:build slow || long

package gateway

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	localContent = "/nodes/pve1/storage/local/content/"
	anyBackup    = "/nodes/*/storage/*/content/**"
	ownNotes     = "web-3\nbefore the upgrade"
	// pinTime is enough for the pins of one guest, and for two retries.
	pinTime = 30 * time.Second
)

// newPinSite returns a world in which a job prunes the backups of guest 105, and those backups, the oldest first. It isn't started yet.
func newPinSite(t *testing.T, backups int) (w *servicetest.World, volids []string) {
	t.Helper()
	w = newCallSite(t)
	w.Behind.Store(int64(30 * time.Second))
	for range backups {
		volid := backUp(w, 105).VolID
		w.Call(w.Host, "PUT", localContent+volid, "notes="+url.QueryEscape(ownNotes))
		volids = append(volids, volid)
	}
	w.Behind.Store(0)
	addJob(w, "nightly", "vmid=105&prune-backups=keep-last%3D7")
	return w, volids
}

func limitProtections(w *servicetest.World, limit string) {
	w.T.Helper()
	if a := w.Call(w.Host, "PUT", "/storage/local", "max-protected-backups="+limit); a.Status != "200 OK" {
		w.T.Fatalf("set the limit: %+v", a)
	}
}

func protectedBackups(w *servicetest.World) (volids []string) {
	for _, v := range w.Sim.Volumes() {
		if v.Protected {
			volids = append(volids, v.VolID)
		}
	}
	slices.Sort(volids)
	return volids
}

// wantProtected lets the keeper work, and then compares the protected backups.
func wantProtected(w *servicetest.World, want ...string) {
	w.T.Helper()
	clocktest.Pass(pinTime)
	if got := protectedBackups(w); !slices.Equal(got, want) {
		w.T.Fatalf("protected: got %q, want %q. The recycle bin says: %s", got, want, binEntries(w))
	}
}

func backupNotes(w *servicetest.World, volid string) string {
	w.T.Helper()
	var backup struct {
		Notes string `json:"notes"`
	}
	sitetest.NoError(w.T, json.Unmarshal(w.Call(w.Host, "GET", localContent+volid).Data, &backup))
	return backup.Notes
}

func wantOwnNotes(w *servicetest.World, volids ...string) {
	w.T.Helper()
	for _, volid := range volids {
		if got := backupNotes(w, volid); got != ownNotes {
			w.T.Errorf("notes of %s: got %q, want %q", volid, got, ownNotes)
		}
	}
}

// binEntries returns what the list of the recycle bin remarks on its guests.
func binEntries(w *servicetest.World) (why string) {
	w.T.Helper()
	guests, _, err := w.Service.Desk.ListBin(w.T.Context(), request.Caller{Name: "bob", ReadsAll: true})
	sitetest.NoError(w.T, err)
	for _, g := range guests {
		why += g.Why
	}
	return why
}

// wantNothingToSettle fails if an op is left in flight, or the audit has a finding.
func wantNothingToSettle(w *servicetest.World) {
	w.T.Helper()
	if open := w.Service.Engine.Unresolved(); len(open) > 0 {
		w.T.Errorf("people must settle %+v", open)
	}
	w.WantSound()
}

func TestEarlierBackupsAreProtectedUntilTheKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 7)
		w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1")
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)
		if notes := backupNotes(w, earlier[6]); !strings.HasPrefix(notes, ownNotes+"\nTemporarily protected") {
			t.Errorf("got the notes %q", notes)
		}
		if why := binEntries(w); why != "" {
			t.Errorf("the recycle bin warns: %s", why)
		}

		kept, err := w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true}, op.Guest{Type: op.QEMU, VMID: 105}, "needed")
		if err != nil || !strings.Contains(kept.Wait.Why, "the next backup job may prune them") {
			t.Errorf("the keep says %+v, %v", kept.Wait, err)
		}
		wantProtected(w, earlier[0])
		wantOwnNotes(w, earlier...)
		wantNothingToSettle(w)
	})
}

func TestPinsLeaveOnePlaceUnderTheLimit(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 7)
		limitProtections(w, "5")
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier[3:]...)

		restartService(w)
		if why := binEntries(w); !strings.Contains(why, "may prune 3 earlier backups on storage local") {
			t.Errorf("the recycle bin says %q", why)
		}
	})
}

func TestPinsDelayNoDestroyThatProtectsABackup(t *testing.T) {
	for name, c := range map[string]struct {
		limit       string
		placeIsUsed bool // by a person, after the pins
	}{"no limit": {}, "a limit": {limit: "5"}, "people use the free place": {"5", true}} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 7)
				editPolicy(w, func(text string) string {
					return strings.Replace(text, "undo: 14d", "undo: 1m, backup: exists, protect_backup: true", 1)
				})
				if c.limit != "" {
					limitProtections(w, c.limit)
				}
				w.Start()
				w.Remove(105)
				w.Sign(newestRequest(w, 105))
				clocktest.Pass(pinTime)

				var want []string
				if c.placeIsUsed {
					w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1")
					want = earlier[:1:1]
				}
				last, err := w.Sim.AddBackup(105, "local")
				sitetest.NoError(t, err)

				clocktest.Pass(time.Minute)
				if g := sitetest.LoadWait(t, w.Service.Store, 105); g.State != bin.StateGone {
					t.Fatalf("the guest is %s: %s", g.State, binEntries(w))
				}
				wantProtected(w, append(want, last.VolID)...)
				wantNothingToSettle(w)
			})
		})
	}
}

func TestPeopleCanMakeAPinTheirOwn(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 4)
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)

		alice := pageOf(w, "alice")
		alice.do("PUT", localContent+earlier[0], "notes="+url.QueryEscape(ownNotes))
		alice.do("PUT", localContent+url.PathEscape(earlier[1]), "protected=1")
		alice.do("PUT", localContent+earlier[2], "protected=1&notes="+url.QueryEscape(backupNotes(w, earlier[2])))

		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: anyBackup, Status: http.StatusInternalServerError})
		if a := alice.call("PUT", localContent+earlier[3], "protected=1"); a.Success != 0 {
			t.Error("a protection that stays temporary was confirmed")
		}

		w.Keep(105)
		wantProtected(w, earlier[:3]...)
		wantOwnNotes(w, earlier...)
	})
}

func TestPeopleCanApproveDeletingAPinnedBackup(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 3)
		w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1")
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)

		ask := func(volid string) (request.Request, error) {
			in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: volid}}
			return w.Service.Desk.Make(t.Context(), request.Caller{Name: "anna"}, request.Spec{Intent: in, Reason: "no room"})
		}
		for _, volid := range earlier[:2] { // the first has a person's protection
			r, err := ask(volid)
			if err != nil || r.Plan.Obstacles.Has(op.FieldProtection) != (volid == earlier[0]) {
				t.Fatalf("%s: got the obstacles %v, %v", volid, r.Plan.Obstacles, err)
			}
			w.Sign(r)
		}
		wantProtected(w, earlier[0], earlier[2])
		if slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == earlier[1] }) {
			t.Error("the backup is still there")
		}
		wantNothingToSettle(w)
	})
}

func TestProtectionThatPeopleRemoveIsNotSetAgain(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 3)
		limitProtections(w, "3")
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier[1:]...)
		w.Call(w.Host, "PUT", localContent+earlier[2], "protected=0")

		w.Stop()
		clocktest.Pass(25 * time.Hour)
		w.Start()
		wantProtected(w, earlier[:2]...) // the daily check uses the free place
		w.Keep(105)
		wantProtected(w)
		wantOwnNotes(w, earlier...)
	})
}

func TestPinsNeedNoPeopleAfterAFault(t *testing.T) {
	for name, fault := range map[string]cluster.Fault{
		"the call is lost":  {Kind: cluster.FaultCut},
		"the reply is lost": {Kind: cluster.FaultCut, After: true},
		"the server is busy": {
			Kind: cluster.FaultAnswer, Status: http.StatusInternalServerError, Reason: "400 Bad Request",
			Body: `{"data":null,"message":"400 Bad Request\n"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 2)
				w.Start()
				fault.Method, fault.Path = "PUT", anyBackup

				injectFault(w, fault)
				w.Remove(105)
				wantProtected(w, earlier...)

				injectFault(w, fault)
				w.Keep(105)
				wantProtected(w)
				wantOwnNotes(w, earlier...)
				wantNothingToSettle(w)
			})
		})
	}
}

func TestPinThatArrivesAfterTheKeepIsLifted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Start()
		late, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: anyBackup, Point: cluster.PointFork, ClientGone: true})
		sitetest.NoError(t, err)
		w.Remove(105)
		wantProtected(w, earlier...)
		w.Keep(105)
		wantProtected(w)

		late.Release()
		wantProtected(w, earlier...)
		clocktest.Pass(15 * time.Minute)
		wantProtected(w)
		wantOwnNotes(w, earlier...)
		wantNothingToSettle(w)
	})
}

func TestHangingBackupStorageDelaysNoRemovalOrKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, _ := newPinSite(t, 3)
		w.Start()
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultHold, Method: "PUT", Path: anyBackup, Point: cluster.PointFork, Delay: 20 * time.Second, Times: -1,
		})

		began := time.Now()
		w.Remove(105)
		clocktest.Pass(3 * time.Second) // the first pin is hanging
		w.Keep(105)
		if took, g := time.Since(began), sitetest.LoadWait(t, w.Service.Store, 105); took > 10*time.Second || g.State != bin.StateKept {
			t.Errorf("after %s, the guest is %s", took, g.State)
		}

		clocktest.Pass(time.Minute)
		wantProtected(w)
	})
}

func TestNextLeaderLiftsThePinsOfAGuestThatIsGone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 2)
		editPolicy(w, func(text string) string { return strings.Replace(text, "undo: 14d", "undo: 40s", 1) })
		w.Start()
		w.Remove(105)
		w.Sign(newestRequest(w, 105))
		wantProtected(w, earlier...)

		w.Call(w.Host, "PUT", "/storage/local", "disable=1")
		wantProtected(w, earlier...)
		if g := sitetest.LoadWait(t, w.Service.Store, 105); g.State != bin.StateGone {
			t.Fatalf("the guest is %s", g.State)
		}

		w.Stop()
		w.Call(w.Host, "PUT", "/storage/local", "disable=0")
		w.Start()
		wantProtected(w)
		wantNothingToSettle(w)
	})
}

// restoreLedger replaces the ledger of a stopped service with a copy, as writ accept-rollback does.
func restoreLedger(w *servicetest.World, from string) {
	t, quiet := w.T, slog.New(slog.DiscardHandler)
	t.Helper()
	sitetest.NoError(t, os.RemoveAll(w.Conf.Store.Embedded.Path))
	sitetest.NoError(t, os.CopyFS(w.Conf.Store.Embedded.Path, os.DirFS(from)))
	sitetest.NoError(t, service.DeleteViews(w.Conf.Store.Views))

	store, err := ledger.Open(t.Context(), w.Conf, quiet)
	sitetest.NoError(t, err)
	defer store.Close()
	host, err := pvehost.Open(w.Conf, quiet)
	sitetest.NoError(t, err)
	defer host.Close()

	since, err := ledger.CompareWithHost(t.Context(), store, host, nil)
	sitetest.NoError(t, err)
	_, err = ledger.AcceptRollback(t.Context(), store, w.Conf, "disk lost", since)
	sitetest.NoError(t, err)
}

func TestRestoredLedgerFindsThePinsThatItHasForgotten(t *testing.T) {
	for name, isGone := range map[string]bool{"the guest still waits": false, "the guest is gone": true} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 3)
				foreign := "Temporarily protected by writ (other@pve) while guest 105 is in the recycle bin. To keep the protection, delete this line."
				w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1", "notes="+url.QueryEscape(foreign))
				w.Start()
				w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
				w.Stop()
				backup := t.TempDir()
				sitetest.NoError(t, os.CopyFS(backup, os.DirFS(w.Conf.Store.Embedded.Path)))

				w.Start()
				w.Remove(105)
				wantProtected(w, earlier...)
				w.Stop()
				if isGone {
					w.Sim.DestroyGuest(105)
				}
				restoreLedger(w, backup)
				w.Calls.Take()
				w.Start()

				if !isGone {
					wantProtected(w, earlier...)
					if calls := strings.Join(w.Calls.Take(), "\n"); strings.Contains(calls, "PUT /api2/json"+localContent) {
						t.Error("the pins were lifted or set again")
					}
					w.Keep(105)
				}
				wantProtected(w, earlier[0])
				wantNothingToSettle(w)
			})
		})
	}
}

func TestWithoutTheRightOnlyTheRecycleBinNamesTheRisk(t *testing.T) {
	const role = "WritServiceStorage"
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 2)
		w.Sim.AddRole(role, "Datastore.Audit", "Datastore.AllocateSpace")
		w.Start()
		w.Remove(105)
		wantProtected(w)
		if why := binEntries(w); !strings.Contains(why, "may prune its earlier backups") || !strings.Contains(why, "Run writ setup") {
			t.Errorf("the recycle bin says %q", why)
		}
		if r := newestRequest(w, 105); r.Wait.Why != "" {
			t.Errorf("the request says %q", r.Wait.Why)
		}

		w.Sim.AddRole(role, "Datastore.Audit", "Datastore.AllocateSpace", "Datastore.Allocate")
		clocktest.Pass(pinTime)
		wantProtected(w, earlier...) // as for a guest that was waiting before the upgrade
		if why := binEntries(w); why != "" {
			t.Errorf("the recycle bin still warns: %s", why)
		}
	})
}

func TestGuestWithoutBackupsOrJobCostsNoCallForPins(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, _ := newPinSite(t, 0) // 105 has a job
		backUp(w, 911)
		w.Behind.Store(0)
		w.Start()
		w.Remove(105)
		w.Remove(911)

		w.Calls.Take()
		wantProtected(w)
		for _, call := range w.Calls.Take() {
			if strings.Contains(call, "/cluster/backup") || strings.Contains(call, "content=backup") || strings.Contains(call, "/access/roles") {
				t.Errorf("got %s", call)
			}
		}
		if _, err := w.Service.Store.Head(t.Context(), bin.PinStream); err == nil {
			t.Error("the ledger has a record of pins")
		}
	})
}
