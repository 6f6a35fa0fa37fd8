//go:build slow || long

package gateway

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/retention"
	"github.com/writ-pve/writ/projections/audit"
)

func ownPinLine(w *servicetest.World) string { return retention.PinLine(105, w.Conf.Host.Proxmox.User) }

func readService(w *servicetest.World, path string, into any) {
	w.T.Helper()
	c, err := apiclient.Local(w.Conf)
	sitetest.NoError(w.T, err)
	sitetest.NoError(w.T, c.Get(w.T.Context(), path, into))
}

func countOps(w *servicetest.World, query string) int {
	w.T.Helper()
	var list struct{ Ops []struct{ Class string } }
	readService(w, "/v1/ops?"+query, &list)
	return len(list.Ops)
}

// pinAdvice returns what writ status says about pins.
func pinAdvice(w *servicetest.World) (advice string) {
	w.T.Helper()
	var status struct {
		Attention []struct{ Subject, Level, Text string }
	}
	readService(w, "/v1/status", &status)
	for _, e := range status.Attention {
		if strings.HasSuffix(e.Subject, " pins") {
			advice += e.Level + ": " + e.Text
		}
	}
	return advice
}

// failOn makes the host fail a method on some backups, until the result is called.
func failOn(w *servicetest.World, method string, volids ...string) (repair func()) {
	w.T.Helper()
	var repairs []func()
	for _, volid := range volids {
		fault, err := w.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: method, Path: localContent + volid, Times: -1,
			Status: http.StatusInternalServerError, Reason: "400 Bad Request", Body: `{"data":null,"message":"400 Bad Request\n"}`,
		})
		sitetest.NoError(w.T, err)
		repairs = append(repairs, fault.Remove)
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

func addBackupFile(w *servicetest.World, name string, size int64) (volid string) {
	w.T.Helper()
	volid = "local:backup/vzdump-qemu-105-" + name + ".vma.zst"
	sitetest.NoError(w.T, w.Sim.AddVolume(pvesim.Volume{
		Node: "pve1", VolID: volid, VMID: 105, Content: "backup", Format: "vma.zst", Size: size, CTime: time.Now().Unix() - 5,
	}))
	return volid
}

func wantPinRecordClosed(w *servicetest.World) {
	w.T.Helper()
	record, err := bin.PinJournal().Load(w.T.Context(), w.Service.Store)
	if err != nil || len(record.VMIDs()) > 0 {
		w.T.Errorf("the ledger still has pins for %v: %v", record.VMIDs(), err)
	}
}

func TestNoCallAddsThePinsLine(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 2)
		w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1")
		w.Start()
		line := url.QueryEscape(ownPinLine(w))

		for _, c := range [][3]string{
			{"PUT", localContent + earlier[0], "notes=" + line},
			{"PUT", localContent + earlier[1], "notes=" + line},
			{"POST", "/nodes/pve1/vzdump", "vmid=105&storage=local&protected=1&notes-template=" + line},
			{"PUT", "/cluster/backup/nightly", "notes-template=" + line},
			{"POST", "/cluster/backup", "schedule=03:00&vmid=105&storage=local&notes-template=" + line},
		} {
			if a := w.Call(w.Gateway, c[0], c[1], c[2]); !strings.Contains(a.Status, "only writ may add the line") {
				t.Errorf("%s %s: got %s", c[0], c[1], a.Status)
			}
		}

		w.Remove(105)
		wantProtected(w, earlier...)
		pageOf(w, "alice").do("PUT", localContent+earlier[1], "notes=checked%0A"+line)
		w.Keep(105)
		wantProtected(w, earlier[0])
		if got := backupNotes(w, earlier[1]); got != "checked" {
			t.Errorf("got the notes %q", got)
		}
	})
}

func TestLineWithoutARecordLetsNoDeletionLiftAProtection(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Call(w.Host, "PUT", localContent+earlier[0], "protected=1", "notes="+url.QueryEscape(ownPinLine(w))) // as after a sync
		w.Start()

		in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: earlier[0]}}
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "anna"}, request.Spec{Intent: in, Reason: "no room"})
		if err != nil || !r.Plan.Obstacles.Has(op.FieldProtection) {
			t.Fatalf("got the obstacles %v, %v", r.Plan.Obstacles, err)
		}
		w.Sign(r)
		wantProtected(w, earlier...)
	})
}

func TestConfirmedProtectionOutlastsALiftOnItsWay(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)
		alice := pageOf(w, "alice")

		injectFault(w, cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: anyBackup, Point: cluster.PointFork, Delay: 10 * time.Second})
		w.Keep(105)
		clocktest.Pass(5 * time.Second) // the lift is hanging
		alice.do("PUT", localContent+earlier[0], "protected=1")

		wantProtected(w, earlier...)
		wantOwnNotes(w, earlier...)
	})
}

func TestRefusalToUnprotectNamesTheNotes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)
		if a := pageOf(w, "alice").call("PUT", localContent+earlier[0], "protected=0"); !strings.Contains(a.Message, "notes") {
			t.Errorf("got %q", a.Message)
		}
	})
}

func TestOddFilesAreLeftAloneAndLoseTheirOldPins(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 2)
		for i := range 3 {
			addBackupFile(w, fmt.Sprint("2020_01_01-00_00_0", i), 0)
		}
		addBackupFile(w, "before upgrade", 1<<20)
		renamed := addBackupFile(w, "before-upgrade", 1<<20)
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)
		if why := binEntries(w) + pinAdvice(w); why != "" {
			t.Errorf("writ warns: %s", why)
		}

		w.Call(w.Host, "PUT", localContent+renamed, "protected=1", "notes="+url.QueryEscape(ownPinLine(w))) // as an older version did
		w.Keep(105)
		wantProtected(w)
		clocktest.Pass(15 * time.Minute)
		wantPinRecordClosed(w)
		wantNothingToSettle(w)
	})
}

func TestBackupsThatKeepFailingHoldUpNoOthers(t *testing.T) {
	for _, method := range []string{"GET", "PUT"} {
		t.Run(method, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 5)
				w.Start()
				repair := failOn(w, method, earlier[2:]...)
				w.Remove(105)
				wantProtected(w, earlier[:2]...)
				if got := pinAdvice(w); !strings.HasPrefix(got, "suggestion: writ hasn't protected all earlier backups of guest 105") {
					t.Errorf("writ status says %q", got)
				}

				repair()
				wantProtected(w, earlier...)
				if got := pinAdvice(w); got != "" {
					t.Errorf("writ status still says %q", got)
				}

				failOn(w, method, earlier[2:]...)
				w.Keep(105)
				wantProtected(w, earlier[2:]...)
			})
		})
	}
}

func TestRetryLeavesAProtectionThatPeopleHaveRemoved(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 3)
		w.Start()
		repair := failOn(w, "PUT", earlier[0])
		w.Remove(105)
		wantProtected(w, earlier[1:]...)

		w.Call(w.Host, "PUT", localContent+earlier[2], "protected=0")
		w.Stop()
		repair()
		w.Call(w.Host, "PUT", localContent+earlier[0], "notes="+url.QueryEscape(ownPinLine(w))) // its pin has failed half-way
		w.Start()
		wantProtected(w, earlier[:2]...)
	})
}

func TestPinsFollowSoonWhenTheirStorageIsBack(t *testing.T) {
	// The cluster lists a storage for five minutes after it has gone off.
	for _, outage := range []time.Duration{3 * time.Minute, 12 * time.Minute} {
		t.Run(outage.String(), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 2)
				w.Start()
				w.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Offline = true })
				w.Remove(105)
				clocktest.Pass(outage)
				if got := countOps(w, "class=backup-pin"); got != 0 {
					t.Errorf("the outage has cost %d ops", got)
				}

				w.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Offline = false })
				clocktest.Pass(5 * time.Second)
				wantProtected(w, earlier...)
			})
		})
	}
}

func TestKeepPromisesNoEndOfPinsThatWereNeverSet(t *testing.T) {
	for method, costsOps := range map[string]bool{"GET": false, "PUT": true} {
		t.Run(method, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, earlier := newPinSite(t, 2)
				w.Start()
				failOn(w, method, earlier...)
				w.Remove(105)
				wantProtected(w)
				if got := countOps(w, "class=backup-pin"); (got > 0) != costsOps {
					t.Errorf("got %d ops", got)
				}

				by := request.Caller{Name: "bob", Voids: true}
				kept, err := w.Service.Desk.Keep(t.Context(), by, op.Guest{Type: op.QEMU, VMID: 105}, "needed")
				if err != nil || strings.Contains(kept.Wait.Why, "protection") {
					t.Errorf("the keep says %+v, %v", kept.Wait, err)
				}

				failOn(w, "GET", earlier...)
				clocktest.Pass(16 * time.Minute)
				wantPinRecordClosed(w)
			})
		})
	}
}

func TestNotesThatCannotBeWrittenBackCostOneOpADay(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, _ := newPinSite(t, 0)
		const volid = "pbs:backup/vm/105/2020-01-01T02:00:00Z"
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
		sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{
			Node: "pve1", VolID: volid, VMID: 105, Content: "backup", Format: "pbs-vm", Size: 1 << 20, CTime: 1, Notes: "- checked",
		}))
		addJob(w, "offsite", "vmid=105&storage=pbs&prune-backups=keep-last%3D7")
		w.Start()
		w.Remove(105)

		clocktest.Pass(3 * time.Minute)
		if got, why := countOps(w, "class=backup-pin"), binEntries(w); got != 1 || !strings.Contains(why, "hyphen") {
			t.Errorf("got %d ops, and the recycle bin says %q", got, why)
		}

		w.Call(w.Host, "PUT", "/nodes/pve1/storage/pbs/content/"+volid, "notes=checked")
		clocktest.Pass(3 * time.Minute)
		wantProtected(w, volid)
	})
}

func TestStatusMentionsPinsThatRemainAfterAnHour(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Start()
		w.Remove(105)
		wantProtected(w, earlier...)
		w.Call(w.Host, "PUT", "/storage/local", "disable=1")
		w.Keep(105)
		wantProtected(w, earlier...)
		if got := pinAdvice(w); got != "" {
			t.Errorf("right after the keep, writ status says %q", got)
		}

		w.Stop()
		clocktest.Pass(time.Hour)
		w.Start()
		wantProtected(w, earlier...)
		if got := pinAdvice(w); !strings.HasPrefix(got, "suggestion: The wait is over") {
			t.Errorf("writ status says %q", got)
		}

		w.Call(w.Host, "PUT", "/storage/local", "disable=0")
		wantProtected(w)
		if got := pinAdvice(w); got != "" {
			t.Errorf("writ status still says %q", got)
		}
	})
}

func TestNoPinIsSentOnceItsGuestIsKept(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		w.Start()

		pin := op.Intent{Class: op.BackupPin, Target: op.Target{Node: "pve1", Volume: earlier[0]}}
		err := w.Service.Engine.WhileIdle(t.Context(), pin, func() { // the pin is claimed, and waits for its backup
			w.Remove(105)
			clocktest.Pass(5 * time.Second)
			w.Keep(105)
		})
		sitetest.NoError(t, err)

		wantProtected(w)
		if failed, all := countOps(w, "class=backup-pin&outcome=failed,blocked"), countOps(w, "class=backup-pin"); failed != 1 || all != 1 {
			t.Errorf("%d of %d pins have failed, want the only one", failed, all)
		}
		wantNothingToSettle(w)
	})
}

func TestPinsCostFewCallsAndFewLines(t *testing.T) {
	const backups = 20
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, backups)
		w.Start()
		w.Remove(105)

		w.Calls.Take()
		wantProtected(w, earlier...)
		if got := len(w.Calls.Take()); got > 15*backups {
			t.Errorf("%d pins cost %d calls", backups, got)
		}
		w.Keep(105)
		wantProtected(w)
		if got := len(w.Calls.Take()); got > 18*backups {
			t.Errorf("%d lifts cost %d calls", backups, got)
		}

		all, forPeople := countOps(w, "state=succeeded"), countOps(w, "state=succeeded&keeps_once=true")
		if asked := countOps(w, "class=backup-pin&keeps_once=true"); all < 2*backups || forPeople > 2 || asked != backups {
			t.Errorf("the lists have %d ops in all, %d for people, and %d pins on request", all, forPeople, asked)
		}

		var stories struct{ Guests []audit.GuestStory }
		readService(w, "/v1/stories?guest=105", &stories)
		lines := slices.DeleteFunc(stories.Guests[0].Entries, func(e audit.StoryEntry) bool { return !strings.Contains(e.Text, "backup") })
		if len(lines) != 2 || !strings.Contains(lines[0].Text, "20 earlier backups") || !strings.Contains(lines[1].Text, "20 earlier backups") {
			t.Errorf("the story has %+v", lines)
		}
	})
}
