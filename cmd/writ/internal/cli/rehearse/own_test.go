//go:build slow || long

package rehearse

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// interruptAt runs a rehearsal that ends when the host gets its nth change of a guest, from the command or the service. The
// change still happens. That is as good as a kill, because the command does nothing to guests or its record on its way out.
func interruptAt(w *servicetest.World, n int) {
	w.T.Helper()
	ctx, kill := context.WithCancel(w.T.Context())
	defer kill()
	w.Intercept(func(r *http.Request) {
		if !changesGuest(r) {
			return
		}
		if n--; n == 0 {
			kill()
		}
	})
	runRehearsal(ctx, w, oneMachine...).want(w.T, console.ExitInFlight)
	w.Intercept(nil)
}

// interruptAtApproval runs a rehearsal that ends when it asks for its nth approval.
func interruptAtApproval(w *servicetest.World, n int, args ...string) {
	w.T.Helper()
	ctx, kill := context.WithCancel(w.T.Context())
	defer kill()
	decide := func(ids []string) {
		if n--; n == 0 {
			kill()
		} else {
			approveAs(w, "alice", ids)
		}
	}
	rehearseWith(ctx, w, runOptions{decide: decide}, args...).want(w.T, console.ExitInFlight)
}

func TestNextRunRemovesGuestsOfAnInterruptedRun(t *testing.T) {
	interruptions := map[string]func(*servicetest.World){
		"first approval":  func(w *servicetest.World) { interruptAtApproval(w, 1, "--storage", "local-zfs") },
		"second approval": func(w *servicetest.World) { interruptAtApproval(w, 2, "--storage", "local-zfs") },
	}
	for i, change := range []string{"create", "mark", "keep", "snapshot", "memory", "rollback", "mark again", "unprotect", "destroy"} {
		interruptions[change] = func(w *servicetest.World) { interruptAt(w, i+1) }
	}
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.3", nil)
				interrupt(w)
				o := runRehearsal(t.Context(), w, oneMachine...)
				if o.code != console.ExitOK || o.approvals != 2 {
					t.Errorf("got exit code %d after %d approvals:\n%s%s", o.code, o.approvals, o.errs, o.out)
				}
				wantNothingLeft(w)
				if said := runWrit(w, "status", "--url", w.Service.URL); !strings.Contains(said, "No request waits") {
					t.Errorf("requests are left:\n%s", said)
				}
				for _, r := range w.Sim.Requests() {
					if r.Method == http.MethodDelete && strings.Contains(r.Path, "/nodes/") && strings.HasPrefix(r.Auth, "root@pam") {
						t.Errorf("the administrator has sent %+v", r)
					}
				}
			})
		})
	}
}

// addCopy makes a guest that has all that a clone of a test guest has, and its name too.
func addCopy(w *servicetest.World, of pvesim.Guest, vmid int) pvesim.Guest {
	w.T.Helper()
	g, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: of.Kind, VMID: vmid, Node: of.Node, Name: of.Name,
		Description: guestNotes, Disks: []string{"local-lvm:1"}, MACs: []string{""},
	})
	if err != nil {
		w.T.Errorf("add a copy of %d: %v", of.VMID, err)
	}
	return g
}

func wantUntouched(w *servicetest.World, before pvesim.Guest) {
	w.T.Helper()
	now, _ := w.Sim.Guest(before.VMID)
	if before.VMID == 0 || !reflect.DeepEqual(now, before) {
		w.T.Errorf("another guest was changed\nfrom %+v\n  to %+v", before, now)
	}
	for _, e := range w.Sim.Effects() {
		if e.Instance == before.Instance && e.Auth != "" { // the test's own changes have no caller
			w.T.Errorf("another guest was hit: %+v", e)
		}
	}
}

func TestNextRunLeavesOtherGuestsAlone(t *testing.T) {
	for name, prepare := range map[string]func(w *servicetest.World, own pvesim.Guest) (other pvesim.Guest){
		"a clone": func(w *servicetest.World, own pvesim.Guest) pvesim.Guest { return addCopy(w, own, own.VMID+1) },
		"a restored copy": func(w *servicetest.World, own pvesim.Guest) pvesim.Guest {
			g, err := w.Sim.AddGuest(pvesim.Guest{
				Kind: own.Kind, VMID: own.VMID + 1, Name: own.Name, MACs: own.MACs, UUID: own.UUID, Description: guestNotes,
			})
			must(w.T, err)
			return g
		},
		"a clone that has taken the number": func(w *servicetest.World, own pvesim.Guest) pvesim.Guest {
			w.Sim.DestroyGuest(own.VMID)
			return addCopy(w, own, own.VMID)
		},
		"a test guest that people use": func(w *servicetest.World, own pvesim.Guest) pvesim.Guest {
			w.Sim.PowerGuest(own.VMID, true)
			return own
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				interruptAt(w, 1)
				own, _ := testGuest(w)
				other, _ := w.Sim.Guest(prepare(w, own).VMID)
				rows := []string{allPassed}
				if other.VMID != own.VMID {
					rows = append(rows, removed)
				}
				runRehearsal(t.Context(), w, oneMachine...).want(t, console.ExitOK, rows...)
				wantUntouched(w, other)
			})
		})
	}
}

// Each case replaces the test guest at the worst moment: after the command has checked it, and before the next call arrives.
func TestGuestThatTakesTheNumberIsNotTouched(t *testing.T) {
	serviceReadsGuest := func(r *http.Request, _ pvesim.Guest) bool {
		return !byAdministrator(r) && strings.Contains(r.URL.Path, "/qemu/")
	}
	for name, isMoment := range map[string]func(r *http.Request, own pvesim.Guest) bool{
		"before the request for the recycle bin": serviceReadsGuest,
		"before the snapshot": func(r *http.Request, _ pvesim.Guest) bool {
			return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/snapshot")
		},
		"before the snapshot's token gets its rights": func(r *http.Request, _ pvesim.Guest) bool {
			return byAdministrator(r) && strings.HasSuffix(r.URL.Path, "/access/acl")
		},
		"before the change of memory": func(r *http.Request, _ pvesim.Guest) bool {
			return byAdministrator(r) && r.Method == http.MethodPut && changesGuest(r)
		},
		"before the request for the rollback": func(r *http.Request, own pvesim.Guest) bool {
			return own.Config["memory"] == memoryAfterwards && serviceReadsGuest(r, own)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				var other pvesim.Guest
				w.Intercept(func(r *http.Request) {
					own, made := testGuest(w)
					if !made || other.VMID != 0 || !isMoment(r, own) {
						return
					}
					w.Sim.DestroyGuest(own.VMID)
					if addCopy(w, own, own.VMID); own.Config["parent"] != "" { // a rollback would be possible
						w.Sim.AddSnapshot(own.VMID, snapshotName, "")
					}
					other, _ = w.Sim.Guest(own.VMID)
				})
				o := runRehearsal(t.Context(), w, oneMachine...)
				w.Intercept(nil)
				if o.code != console.ExitFailed || o.approvals != 0 {
					t.Errorf("got exit code %d after %d approvals:\n%s%s", o.code, o.approvals, o.errs, o.out)
				}
				wantUntouched(w, other)
			})
		})
	}
}

func TestGuestThatTakesTheNumberSurvivesAnApproval(t *testing.T) {
	for i, s := range []step{stepRollback, stepDestroy} {
		t.Run(string(s), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t, "9.2", nil)
				var others []pvesim.Guest
				asked := 0
				decide := func(ids []string) {
					if asked++; asked == i+1 {
						for _, own := range w.Sim.Guests() {
							w.Sim.DestroyGuest(own.VMID)
							addCopy(w, own, own.VMID)
							w.Sim.AddSnapshot(own.VMID, snapshotName, "")
						}
						others = w.Sim.Guests()
					}
					tryWrit(w, slices.Concat([]string{"approve", "--url", w.Service.URL, "--key", w.Path("alice"), "--yes"}, ids)...)
				}
				o := rehearseWith(t.Context(), w, runOptions{decide: decide}, "--storage", "local-lvm", "--json")
				if o.code != console.ExitFailed || len(others) != 2 {
					t.Errorf("got exit code %d with %d other guests:\n%s%s", o.code, len(others), o.errs, o.out)
				}
				for _, other := range others {
					wantUntouched(w, other)
				}
			})
		})
	}
}
