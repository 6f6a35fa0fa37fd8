//go:build slow || long

package service

import (
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/projections/audit"
)

var ciShrink = flag.Int("ci-shrink", 1, "BenchmarkCILoad divides its sizes by this, such as 10 for a profile")

// BenchmarkCILoad measures a CI system's use of a standing order with undo. Each result is a multiple of its baseline.
// The goals are 0.7 for burst, 2.5 for in-a-row and 2 for full-bin. Run it with -benchtime 1x.
func BenchmarkCILoad(b *testing.B) {
	b.Run("burst", func(b *testing.B) {
		benchRemovals(b, 200 / *ciShrink, 1000 / *ciShrink, 2*time.Second, ciTool.removeAll)
	})
	b.Run("in-a-row", func(b *testing.B) { benchRemovals(b, 20, 40, quickDestroy, ciTool.removeInARow) })
	b.Run("full-bin", func(b *testing.B) { benchFullBin(b, 2800 / *ciShrink) })
	b.Run("reused-vmid", func(b *testing.B) { benchReusedVMID(b, 100 / *ciShrink, 1000 / *ciShrink) })
	b.Run("ended-stays", func(b *testing.B) { benchEndedStays(b, 1000 / *ciShrink, 10_000 / *ciShrink) })
}

// benchRemovals removes guests at the gateway, and as many at the own address of a second host.
func benchRemovals(b *testing.B, removals, guests int, destroy time.Duration, remove func(ciTool, testing.TB, int, int) time.Duration) {
	b.Helper()
	for b.Loop() {
		bare := newCISite(b, guests)
		bare.pace.Start = destroy
		bare.startCluster(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
		bare.sim.SetLoad(ciLoad)
		direct := remove(newCITool(b, bare.server.URL, ciPoll), b, firstInBin, removals)

		s := newCISite(b, guests)
		s.pace.Start = destroy
		s.start()
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		sleep(2 * time.Second) // until the service's first checks are over
		s.sim.SetLoad(ciLoad)
		s.calls()
		took := remove(newCITool(b, s.service.GatewayURL, ciPoll), b, firstInBin, removals)
		calls, _ := s.calls()
		s.awaitWaiting(removals)
		b.ReportMetric(direct.Seconds(), "s-host")
		b.ReportMetric(took.Seconds(), "s-gateway")
		b.ReportMetric(took.Seconds()/direct.Seconds(), "times-host")
		b.ReportMetric(float64(calls)/float64(removals), "calls/removal")
	}
}

// awaitWaiting is wantWaiting in real time. A task can end a moment before its guest's wait has begun.
func (s *binSite) awaitWaiting(guests int) {
	s.tb.Helper()
	sleep(time.Second)
	s.wantWaiting(guests)
}

// startAfterHistory starts the service, and waits until it has built its views.
func (s *binSite) startAfterHistory() {
	s.tb.Helper()
	s.start()
	for _, view := range s.service.views.byName {
		for !view.Lag().CaughtUp {
			s.must(view.Lag().Err)
			sleep(50 * time.Millisecond)
		}
	}
}

// signIn returns a client that clicks as ciPerson.
func (s *binSite) signIn() ciTool {
	s.tb.Helper()
	s.sim.AddUser(ciPerson.AuthID, "secret")
	s.sim.Grant("/", ciPerson.AuthID, "Administrator", true)
	page := newCITool(s.tb, s.service.GatewayURL, 2*time.Millisecond)
	page.header = http.Header{"X-Requested-With": {"XMLHttpRequest"}}
	var session struct {
		Ticket string `json:"ticket"`
		CSRF   string `json:"CSRFPreventionToken"`
	}
	s.must(page.call(s.tb.Context(), http.MethodPost, "/access/ticket?password=secret&username="+ciPerson.AuthID, &session))
	page.header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(session.Ticket))
	page.header.Set("CSRFPreventionToken", session.CSRF)
	return page
}

// A sample is how long something took, and the processor time of the whole process meanwhile. Other load hardly changes the latter.
type sample struct{ took, cpu time.Duration }

func sampleOf(b *testing.B, do func()) sample {
	b.Helper()
	began, used := time.Now(), processorTime(b)
	do()
	return sample{time.Since(began), processorTime(b) - used}
}

// compareSizes reports the medians of a measure at two sizes, and their ratio. The sizes alternate, so that other load affects both.
func compareSizes(b *testing.B, name string, rounds int, measure func(size int) sample) {
	b.Helper()
	var took, cpu [2][]time.Duration
	for range rounds {
		for size := range took {
			s := measure(size)
			took[size], cpu[size] = append(took[size], s.took), append(cpu[size], s.cpu)
		}
	}
	median := func(all []time.Duration) float64 {
		return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() * 1000
	}
	b.ReportMetric(median(took[0]), "ms-"+name+"-few")
	b.ReportMetric(median(took[1]), "ms-"+name+"-many")
	b.ReportMetric(median(took[1])/median(took[0]), "times-"+name)
	b.ReportMetric(median(cpu[1])/median(cpu[0]), "cpu-times-"+name)
}

// Both sites of a comparison have one ledger id and one process. So they use different VMIDs, or each would evict what the process
// remembers of the other's streams.

// reusedVMID and the next one are numbers that no guest of a site has.
const reusedVMID = 150

// benchReusedVMID removes guests under a VMID that has been through the recycle bin. The host answers at once, so that it hides nothing.
func benchReusedVMID(b *testing.B, few, many int) {
	b.Helper()
	var sites [2]*binSite
	var pages [2]ciTool
	for i, stays := range []int{few, many} {
		sites[i] = newCISite(b, 10)
		sites[i].writeHistory(stays, func(h *ciHistory) {
			for range stays {
				h.stay(reusedVMID + i)
			}
		})
		sites[i].startAfterHistory()
		pages[i] = sites[i].signIn()
	}
	remove := func(size int) sample {
		s, vmid := sites[size], reusedVMID+size
		_, err := s.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Node: "pve1", Name: "ci", Disks: []string{"local-lvm:1"}})
		s.must(err)
		took := sampleOf(b, func() { pages[size].removeAll(b, vmid, 1) })
		s.must(s.service.Desk.Refresh(b.Context(), vmid)) // which waits for the keeper
		s.wantWaiting(1)
		s.sim.DestroyGuest(vmid)
		s.must(s.service.Desk.Refresh(b.Context(), vmid))
		return took
	}
	for b.Loop() {
		compareSizes(b, "first", 1, remove) // after a start, the service reads the VMID's history once
		compareSizes(b, "removal", 15, remove)
	}
}

// benchFullBin removes guests while none wait, and while many do.
func benchFullBin(b *testing.B, waiting int) {
	b.Helper()
	var sites [2]*binSite
	var tools [2]ciTool
	next := firstInBin
	remove := func(size, guests int) sample {
		for i := range guests {
			_, err := sites[size].sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: next + i, Node: "pve1", Name: "ci", Disks: []string{"local-lvm:1"}})
			sites[size].must(err)
		}
		next += guests
		return sampleOf(b, func() { tools[size].removeAll(b, next-guests, guests) })
	}
	for i, guests := range []int{0, waiting} {
		s := newCISite(b, 1)
		s.conf.Limits.WaitingRequestsPerCaller = 2 * waiting
		s.start()
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		sites[i], tools[i] = s, newCITool(b, s.service.GatewayURL, 10*time.Millisecond)
		for range guests / 10 {
			remove(i, 10)
		}
		for len(attemptTokens(s.sim)) > 10 { // at a steady rate, they don't pile up
			sleep(time.Second)
		}
		s.sim.SetLoad(ciLoad)
	}
	for b.Loop() {
		compareSizes(b, "removal", 15, func(size int) sample { return remove(size, 1) })
	}
}

// benchEndedStays reads the state of services in whose recycle bins 100 guests wait.
func benchEndedStays(b *testing.B, few, many int) {
	b.Helper()
	const waiting = 100
	var sites [2]*binSite
	stays := [2]int{few, many}
	for i := range sites {
		s := newCISite(b, 2*waiting+1)
		s.writeHistory(stays[i]/waiting, func(h *ciHistory) {
			for round := range stays[i] / waiting {
				// Half of the guests have the VMIDs of those that wait in the end. The others have new ones.
				var vmids []int
				for n := range waiting / 2 {
					vmids = append(vmids, firstInBin+i*waiting+n, 1000+round*waiting+n)
				}
				h.stay(vmids...)
			}
		})
		s.startAfterHistory()
		sites[i] = s
	}
	for i, s := range sites {
		s.signIn().removeAll(b, firstInBin+i*waiting, waiting)
		s.awaitWaiting(waiting)
	}
	for b.Loop() {
		for _, command := range []string{"status", "bin"} {
			compareSizes(b, command, 31, func(size int) sample { return sampleOf(b, func() { sites[size].listBin(command) }) })
		}
		compareSizes(b, "audit-of-stay", 3, func(size int) sample {
			all := sampleOf(b, func() { sites[size].auditStays(stays[size], waiting) })
			n := time.Duration(stays[size] + waiting/2) // a guest that waits has half of a stay's events
			return sample{all.took / n, all.cpu / n}
		})
	}
}

// auditStays audits the ledger. A stay has an op that marks its guest, and one that destroys it.
func (s *binSite) auditStays(ended, waiting int) {
	s.tb.Helper()
	r, err := audit.Verify(s.tb.Context(), audit.NewStoreReader(s.service.Store), audit.Options{})
	s.must(err)
	if !r.Sound || r.Counts.Ops.Succeeded != uint64(2*ended+waiting) {
		s.tb.Fatalf("got %+v with %.1000s, want a sound record of %d stays", r.Counts, fmt.Sprint(r.Findings), ended)
	}
}

// listBin runs a command of writ that lists the recycle bin.
func (s *binSite) listBin(name string) {
	s.tb.Helper()
	var out bytes.Buffer
	root := &cobra.Command{Use: "writ", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(approvals.Commands(&console.Console{Out: &out, Err: &out, Now: time.Now})...)
	root.SetArgs([]string{name, "--url", s.service.URL})
	// writ status exits with 1 if anything needs attention.
	if err := root.ExecuteContext(s.tb.Context()); !strings.Contains(out.String(), "web") {
		s.tb.Fatalf("writ %s: %v\n%s", name, err, &out)
	}
}
