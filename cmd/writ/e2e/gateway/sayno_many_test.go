//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	apiclient "github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// firstRemoved is the first guest that removeMany puts into the recycle bin.
const firstRemoved = 300

// newAccidentWorld returns a world with four nodes and a recycle bin.
func newAccidentWorld(t *testing.T, undo string) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t, "pve1", "pve2", "pve3", "pve4")
	editPolicy(w, strings.NewReplacer("9999]}", "9999]}, undo: "+undo, "tank]}", "tank]}, standing: true").Replace)
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	w.Conf.Limits.OpenRequestsPerCaller = 1000
	w.Start()
	return w
}

func addOnSomeNode(w *servicetest.World, vmid int) {
	w.T.Helper()
	_, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: vmid, Node: fmt.Sprint("pve", vmid%4+1), Name: fmt.Sprint("app-", vmid), Disks: []string{"local-lvm:1"},
	})
	sitetest.NoError(w.T, err)
}

// removeMany lets alice put new guests into the recycle bin.
func removeMany(w *servicetest.World, guests int) (all []request.Request) {
	w.T.Helper()
	for i := range guests {
		addOnSomeNode(w, firstRemoved+i)
	}
	for i := range guests {
		spec := sitetest.Destroy105()
		spec.Intent.Target.Guest.VMID = firstRemoved + i
		all = append(all, requestAtDesk(w, spec))
	}

	clocktest.Pass(5 * time.Second)
	if marked := countMarked(w, guests); marked != guests {
		w.T.Fatalf("%d of %d guests are in the recycle bin", marked, guests)
	}
	return all
}

// countMarked counts the guests of removeMany that are protected. All must exist.
func countMarked(w *servicetest.World, guests int) (marked int) {
	w.T.Helper()
	for vmid := firstRemoved; vmid < firstRemoved+guests; vmid++ {
		g, exists := w.Sim.Guest(vmid)
		if !exists {
			w.T.Fatalf("guest %d was destroyed", vmid)
		}
		if g.Protection {
			marked++
		}
	}
	return marked
}

// delayHost holds each call to the host for a time, or with 0, until the returned function ends the fault.
func delayHost(w *servicetest.World, delay time.Duration) (end func()) {
	w.T.Helper()
	hold, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Times: -1, Delay: delay})
	sitetest.NoError(w.T, err)
	w.T.Cleanup(hold.Release)
	return hold.Release
}

func runNo(w *servicetest.World, args ...string) (code int, said string) {
	commands := func(c *console.Console) []*cobra.Command {
		return slices.Concat(approvals.Commands(c), admin.Commands(c))
	}
	return writtest.Run(w.T, commands, append(args, "--url", w.Service.URL)...)
}

// postNo sends a cancellation as the page does.
func postNo(w *servicetest.World, path string) {
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodPost, w.Service.URL+path, strings.NewReader(`{"reason":"needed"}`))
	if err != nil {
		w.T.Error(err)
		return
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Prefer", "respond-async")

	resp, err := writtest.Client.Do(r)
	if err != nil {
		w.T.Error(err)
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		w.T.Errorf("POST %s: %s", path, resp.Status)
	}
}

// inBackground starts a function, and returns one that waits for its end.
func inBackground(f func()) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return func() { <-done }
}

// A wayToCancel cancels all of some requests.
type wayToCancel func(w *servicetest.World, all []request.Request)

func byCommand(first string, argument func(vmid int, n op.Nonce) string) wayToCancel {
	return func(w *servicetest.World, all []request.Request) {
		args := writtest.Words(first)
		for i, r := range all {
			args = append(args, writtest.Words(argument(firstRemoved+i, r.Nonce))...)
		}
		runNo(w, args...)
	}
}

func oneByOne(cancel func(w *servicetest.World, vmid int, n op.Nonce)) wayToCancel {
	return func(w *servicetest.World, all []request.Request) {
		for i, r := range all {
			cancel(w, firstRemoved+i, r.Nonce)
		}
	}
}

func waysToCancel() map[string]wayToCancel {
	name := func(vmid int, _ op.Nonce) string { return fmt.Sprint("app-", vmid) }
	number := func(vmid int, _ op.Nonce) string { return strconv.Itoa(vmid) }
	id := func(_ int, n op.Nonce) string { return n.Short() }
	return map[string]wayToCancel{
		"keep by remover":                      byCommand("keep --removed-by alice", func(int, op.Nonce) string { return "" }),
		"keep by name, after unknown names":    byCommand("keep web-3 unknown", name),
		"keep by number, after other guests":   byCommand("keep 105 911", number),
		"keep with --qemu, after other guests": func(w *servicetest.World, _ []request.Request) { runNo(w, "keep", "--qemu", "260-339") },
		"decline by name, after unknown names": byCommand("decline web-3 unknown", name),
		"decline by id":                        byCommand("decline", id),
		"keep over HTTP": oneByOne(func(w *servicetest.World, vmid int, _ op.Nonce) {
			postNo(w, fmt.Sprintf("/v1/bin/qemu/%d/keep", vmid))
		}),
		"decline over HTTP": oneByOne(func(w *servicetest.World, _ int, n op.Nonce) { postNo(w, "/v1/requests/"+string(n)+"/withdraw") }),
		"void over HTTP":    oneByOne(func(w *servicetest.World, _ int, n op.Nonce) { postNo(w, "/v1/ops/"+string(n)+"/void") }),
		"keep in the Go client": oneByOne(func(w *servicetest.World, vmid int, _ op.Nonce) {
			c := apiclient.Client{URL: w.Service.URL, HTTP: writtest.Client}
			if _, err := c.RecordKeep(w.T.Context(), "qemu", vmid, ""); err != nil {
				w.T.Error(err)
			}
		}),
	}
}

// This is the law "first every cancellation, then the slow work". A browser test holds the page's buttons to it.
func TestEveryCancellationIsOnRecordWhileHostIsSilent(t *testing.T) {
	const guests = 40 // more than a command sends at a time
	for name, cancel := range waysToCancel() {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newAccidentWorld(t, "14d")
				w.Allow(signedop.On{Storages: []string{"local"}}, signedop.Only{}, 10, op.BackupDelete)
				all := removeMany(w, guests)
				endSilence := delayHost(w, 0)

				wait := inBackground(func() { cancel(w, all) })
				clocktest.Pass(time.Second)
				if kept := countEvents(w, bin.TypeKept); kept != guests {
					t.Errorf("after a second, %d of %d keeps are on record", kept, guests)
				}
				wantStandingOrdersStopAtOnce(w)

				endSilence()
				wait()
				clocktest.Pass(time.Minute)
				if marked, kept := countMarked(w, guests), countEvents(w, bin.TypeKept); marked > 0 || kept != guests {
					t.Errorf("%d guests still have their marks, and %d guests have %d keeps", marked, guests, kept)
				}
			})
		})
	}
}

// wantStandingOrdersStopAtOnce freezes, and voids the standing order.
func wantStandingOrdersStopAtOnce(w *servicetest.World) {
	w.T.Helper()
	var list requests.StandingList
	getFromService(w, "/v1/standing", &list)

	began := time.Now()
	for _, line := range []string{"freeze", "standing void " + list.StandingOrders[0].Nonce} {
		if code, said := runNo(w, append(writtest.Words(line), "--reason", "accident")...); code != console.ExitOK {
			w.T.Errorf("writ %s: exit code %d: %s", line, code, said)
		}
	}
	if took, voids := time.Since(began), countEvents(w, standing.TypeVoided); took > time.Second || voids != 1 {
		w.T.Errorf("the freeze and %d voids took %s", voids, took)
	}
}

func getFromService(w *servicetest.World, path string, into any) {
	w.T.Helper()
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, w.Service.URL+path, nil)
	sitetest.NoError(w.T, err)
	resp, err := writtest.Client.Do(r)
	sitetest.NoError(w.T, err)
	defer resp.Body.Close()

	if err := json.NewDecoder(resp.Body).Decode(into); err != nil || resp.StatusCode != http.StatusOK {
		w.T.Fatalf("GET %s: %s, %v", path, resp.Status, err)
	}
}

func TestHundredKeptGuestsAreBackWithinMinute(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 100)
		delayHost(w, 50*time.Millisecond)

		began := time.Now()
		code, said := runNo(w, "keep", "--removed-by", "alice")
		if took, marked := time.Since(began), countMarked(w, 100); code != console.ExitOK || marked > 0 || took > time.Minute {
			t.Errorf("after %s, got exit code %d, and %d guests with marks:\n%s", took, code, marked, said)
		}
		if !strings.HasPrefix(said, "100 guests are safe.\n") || !strings.Contains(said, " of 100 are done.") || strings.Contains(said, "lost call") {
			t.Errorf("want the number of safe guests, progress, and no warning of a lost call, but got:\n%s", said)
		}
	})
}

func TestRestartedServiceFinishesRecordedKeeps(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		all := removeMany(w, 12)
		endSilence := delayHost(w, 0)
		waysToCancel()["keep over HTTP"](w, all)
		clocktest.Pass(5 * time.Second)

		w.Stop()
		endSilence()
		w.Start()
		clocktest.Pass(time.Minute)
		if marked := countMarked(w, 12); marked > 0 {
			t.Errorf("%d guests still have their marks", marked)
		}
	})
}

func TestKeepOfManyEndsOnSilentHostAndSaysTheyAreSafe(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 3)
		delayHost(w, 0)

		code, said := runNo(w, "keep", "300-302", "--json")
		if code != console.ExitTryAgain || strings.Count(said, `"safe":true`) != 3 || strings.Count(said, `"retry_at"`) != 3 || !json.Valid([]byte(said)) {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

func TestKeepOfManyReportsGuestThatIsGone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 2)
		w.Sim.DestroyGuest(301)

		code, said := runNo(w, "keep", "300", "301")
		if code != console.ExitPrecondition || !strings.Contains(said, "301 can't be kept") || !strings.Contains(said, "1 of 2 kept") {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

func TestKeepOfManyWinsAgainstTheirDayOnSlowHost(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "2m")
		all := removeMany(w, 12)
		for _, r := range all {
			w.Sign(r)
		}
		var list requests.RecycledList
		getFromService(w, "/v1/bin", &list)
		clocktest.Pass(time.Until(list.Guests[0].DestroyedAt) - time.Second)
		delayHost(w, 250*time.Millisecond)

		code, said := runNo(w, "keep", "--removed-by", "alice")
		clocktest.Pass(5 * time.Minute)
		if marked := countMarked(w, 12); code != console.ExitOK || marked > 0 {
			t.Errorf("got exit code %d, and %d guests with marks:\n%s", code, marked, said)
		}
	})
}

func TestRemovalOfMarksIsNotShownAsLostCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		n := removeMany(w, 1)[0].Nonce
		delayHost(w, 250*time.Millisecond)
		postNo(w, "/v1/bin/qemu/300/keep")

		for began := time.Now(); countMarked(w, 1) > 0 && time.Since(began) < time.Minute; clocktest.Pass(100 * time.Millisecond) {
			var r requests.OpRequest
			if getFromService(w, "/v1/requests/"+string(n), &r); !r.Wait.IsLosingMarks() {
				t.Fatalf("after %s, got %+v", time.Since(began), r.Wait)
			}
		}
	})
}

func TestCommandReadsHostsListOnce(t *testing.T) {
	for _, command := range []string{"keep", "decline"} {
		t.Run(command, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				var lists atomic.Int64
				service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/v1/guests" {
						lists.Add(1)
					}
					w.Header().Set("Content-Type", "application/json")
					_, _ = w.Write([]byte("{}"))
				}))

				writtest.Run(t, approvals.Commands, command, "web-1", "web-2", "web-3", "--url", service.URL)
				if n := lists.Load(); n != 1 {
					t.Errorf("it has read the list %d times", n)
				}
			})
		})
	}
}

func TestKeepCountsItsOrdersAndReadsNoOthers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, _ := servicetest.NewReplicas(t)
		w.Conf, w.Patience = &first, 0
		editPolicy(w, strings.NewReplacer("tank]}", "tank]}, standing: true").Replace)
		addDatastore(w, "tank", "vault", storage.BackupServer{PerRead: 5 * time.Second})
		w.Start()
		addSavedMachine(w, 200, "local-lvm")
		addBackups(w, 200, "tank", 100)
		allowPrunes(w, 100)
		pruneToOne(w, "tank")

		var reads atomic.Int64
		database, _ := w.Service.Store.Store.(bubbletest.Database)
		database.Change(func(f *storetest.Faulty) {
			f.OnRead = func(storetest.ReadCall) (int, error) { reads.Add(1); return 0, nil }
		})
		for _, wait := range []time.Duration{0, 15 * time.Second} { // as calls, and as ops
			clocktest.Pass(wait)
			reads.Store(0)
			if runNo(w, "keep", "--qemu", "911"); reads.Load() > 50 {
				t.Errorf("after %s, the keep of another guest has read the ledger %d times", wait, reads.Load())
			}
		}

		code, said := runNo(w, "keep", "--qemu", "200")
		if want := fmt.Sprintf("declined: %d open orders", countEvents(w, op.TypeVoided)); code != console.ExitOK || !strings.HasPrefix(said, want) {
			t.Errorf("got exit code %d and\n%s\nwant %q", code, said, want)
		}
	})
}

func TestBackupsOfGuestsCostTheSameInLargerCluster(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 2)
		backup, err := w.Sim.AddBackup(301, "local")
		sitetest.NoError(t, err)

		var list ops.BackupList
		cost := func() int {
			w.Calls.Take()
			getFromService(w, "/v1/backups?vmid=300,301", &list)
			return len(w.Calls.Take())
		}
		small := cost()
		for vmid := 1000; vmid < 1100; vmid++ {
			addOnSomeNode(w, vmid)
		}
		if large := cost(); large > small {
			t.Errorf("got %d calls, and %d with 100 more guests", small, large)
		}

		if g := list.Guests; len(g) != 2 || len(g[0].Backups) > 0 || len(g[1].Backups) != 1 || g[1].Backups[0].Name != backup.VolID {
			t.Errorf("got %+v, want only a backup of 301", g)
		}
	})
}
