//go:build slow || long

package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// The first guests of a binSite are overdue, and the next ones stranded.
const (
	firstInBin = 200
	allGuests  = 300
	overdue    = 9
	stranded   = 30
	// maxIdle is the most requests a minute that an idle service may send to the host. An empty recycle bin costs 26, and
	// watching a full one adds 8. The overdue guests add 10: twice a minute, the keeper reads the nodes, the storages and the locks,
	// and asks the two storages that may hold them. So their destroys go on within a minute after an obstacle is gone.
	maxIdle = 48
)

// A binSite is a service with two nodes, whose guests can all be put into the recycle bin. It counts the host's requests.
// Benchmarks use it, and tests that start only some parts of the service. All others use a servicetest.World.
type binSite struct {
	tb      testing.TB
	conf    *config.Config
	sim     *pvesim.Sim
	server  *pvesim.Server
	service *Service
	nodes   []string
	guests  int
	pace    pvesim.Pace
	wrap    func(eventstore.Store) eventstore.Store // the ledger of startInBubble; optional

	onRequest, onAdmit func(pvesim.Request) // optional

	mu       sync.Mutex
	requests map[string]int // by path, without numbers
}

func newBinSite(tb testing.TB) *binSite {
	tb.Helper()
	s := &binSite{tb: tb, nodes: []string{"pve1", "pve2"}, guests: allGuests, requests: make(map[string]int)}
	var err error
	s.conf, err = config.Load(sitetest.New(tb, filepath.Join(tb.TempDir(), "w")), []string{
		"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + writtest.File(tb, "secret", benchSecret), "WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=test",
	})
	s.must(err)
	s.conf.Serve.ProxmoxListen = "127.0.0.1:0"
	s.allow(`allow:
      - {classes: [guest-destroy], on: {vmids: [200-202]}, undo: 10s, backup: exists}
      - {classes: [guest-destroy], on: {vmids: [203-208]}, undo: 10s}
      - {classes: [guest-destroy], on: {vmids: [209-999]}, undo: 14d}`)
	return s
}

// allow writes a policy in which alice's role ends with these lines.
func (s *binSite) allow(lines string) {
	s.tb.Helper()
	s.must(os.WriteFile(s.conf.Policy.Path, fmt.Appendf(nil, `version: 1
people: {alice: {keys: [{key: %q, format: raw}]}}
roles:
  operator:
    holders: [alice]
    quorum: 1
    max_lifetime: 7d
    %s
`, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(faultSigner().Key().Public))), lines), 0o600))
}

func (s *binSite) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

var numberInPath = regexp.MustCompile(`/\d+`)

// startCluster makes the nodes, the guests for the recycle bin, and guest 100, which stays.
func (s *binSite) startCluster(l pvesim.Listen) {
	var err error
	s.sim, err = pvesim.New(pvesim.Options{Nodes: s.nodes, AuthDelay: -1, Pace: s.pace, OnAdmit: s.onAdmit, OnRequest: func(r pvesim.Request) {
		if s.onRequest != nil {
			s.onRequest(r)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests[numberInPath.ReplaceAllString(strings.TrimPrefix(r.Path, "/api2/json"), "/N")]++
	}})
	s.must(err)
	s.tb.Cleanup(s.sim.Close)
	s.sim.AddUser("writ@pve", "")
	s.sim.Grant("/", "writ@pve", "Administrator", true)
	_, err = s.sim.AddToken("writ@pve!writ", pvesim.Token{Secret: benchSecret})
	s.must(err)
	for i := -1; i < s.guests; i++ {
		g := pvesim.Guest{
			Kind: pvesim.QEMU, VMID: firstInBin + i, Node: s.nodes[max(i, 0)%len(s.nodes)],
			Name: fmt.Sprint("web", i), Disks: []string{"local-lvm:1"},
		}
		if i < 0 {
			g.VMID = 100
		}
		_, err = s.sim.AddGuest(g)
		s.must(err)
	}
	s.server = bubbletest.ServeCluster(s.tb, s.sim, l)
	p := &s.conf.Host.Proxmox
	p.URL, p.User, p.PasswordFile = s.server.URL, simcluster.ServiceUser, writtest.File(s.tb, "password", simcluster.AddServiceUser(s.sim))
	if !l.Plain {
		p.CAFile = writtest.File(s.tb, "ca.pem", string(s.server.CAPEM))
	}
}

// startInBubble starts all parts of the service that call the host in the background. Ledger and views are in memory.
func (s *binSite) startInBubble() {
	s.startCluster(pvesim.Listen{Addr: "127.0.0.1:8006", Plain: true, Within: true})
	log := slog.New(slog.DiscardHandler)
	v := newService(Options{Config: s.conf, Log: log, Version: "test"})
	v.Store = &ledger.Ledger{Store: storetest.NewMemory(faultLedger), StoreName: "memory"}
	if s.wrap != nil {
		v.Store.Store = s.wrap(v.Store.Store)
	}
	settings, _ := pvehost.Settings(s.conf)
	settings.Dial = s.server.Dial
	var err error
	v.Host, err = pvehost.New(settings, log)
	s.must(err)
	s.tb.Cleanup(func() { s.must(v.Stop(canceledContext())); v.Host.Close() })
	v.provenance, err = leader.ReadProvenance(s.tb.Context(), v.Store)
	s.must(err)
	s.must(v.started.start(s.tb.Context(), viewsInMemory{&v.views}, enginePart{v}, requestsPart{v}, standingPart{v}, outsideWatch{v},
		&v.election))
	s.service = v
	<-v.Ready()
}

// startChecks starts the parts that only ask how the host is. The tests that count an op's requests go without them.
func (s *binSite) startChecks() {
	v := s.service
	s.must(v.started.start(s.tb.Context(), &v.hostHealth, checkups{v}, &v.hostToken, &v.releases))
}

// viewsInMemory is the views' part without a disk.
type viewsInMemory struct{ views *views }

func (p viewsInMemory) start(_ context.Context, w *workers) error {
	return p.views.startIn(w, func(string) (projections.ViewStore, error) { return viewtest.NewMemory(), nil })
}

// closedOnly is a part that the test has started in its own way.
type closedOnly struct{ closer }

func (closedOnly) start(context.Context, *workers) error { return nil }

// fill lets a tool remove all guests, and approves that. Some are then changed. Those with a short wait are held back:
// a third each by a missing backup, by a lock, and by a replication job, which only a survey of the cluster finds.
func (s *binSite) fill() {
	ctx, desk := s.tb.Context(), s.service.Desk
	made, errs := make([]request.Request, allGuests), make([]error, allGuests)
	var makers sync.WaitGroup // which share their surveys of the cluster
	for first := range 10 {
		makers.Go(func() {
			for i := first; i < allGuests; i += 10 {
				a := sitetest.Destroy105()
				a.Intent.Target.Guest.VMID = firstInBin + i
				made[i], errs[i] = desk.Make(ctx, request.Caller{Name: "writ@pve!writ", HostUser: "writ@pve", Tool: true}, a)
			}
		})
	}
	makers.Wait()
	s.must(errors.Join(errs...))
	s.tb.Log("the guests are in the recycle bin")
	for i := range made {
		vmid := firstInBin + i
		switch {
		case i/3 == 1:
			s.sim.EditGuest(vmid, map[string]string{"lock": "migrate"})
		case i/3 == 2:
			s.sim.AddReplication(vmid, fmt.Sprint("pve", 2-i%2))
		}
		sitetest.Sign(s.tb, s.service.Desk, faultSigner(), made[i])
		if i >= overdue && i < overdue+stranded {
			s.sim.EditGuest(vmid, map[string]string{"name": "renamed"})
			s.must(desk.Refresh(ctx, vmid))
		}
	}
}

// wantFull checks the states of the guests in the recycle bin.
func (s *binSite) wantFull() {
	s.tb.Helper()
	all, _, err := s.service.Desk.UpdateAndListBin(s.tb.Context(), request.Caller{Name: "test", ReadsAll: true})
	s.must(err)
	got, why := make(map[bin.State]int), make(map[op.Guest]string)
	for i := range all {
		if got[all[i].Wait.State]++; all[i].Guest.VMID < firstInBin+overdue+1 {
			why[all[i].Guest] = all[i].Wait.Why
		}
	}
	want := map[bin.State]int{bin.StateDue: overdue, bin.StateStranded: allGuests / 10, bin.StateWaiting: allGuests - overdue - stranded}
	if !maps.Equal(got, want) {
		s.tb.Fatalf("the recycle bin has %v, want %v: %v", got, want, why)
	}
}

// takeRequests returns the host's requests a minute since the last call, and a table of the frequent ones.
func (s *binSite) takeRequests(span time.Duration) (all float64, table string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var rows []string
	for path, n := range s.requests {
		rate := float64(n) / span.Minutes()
		if all += rate; rate >= 0.2 {
			rows = append(rows, fmt.Sprintf("%7.1f %s", rate, path))
		}
	}
	clear(s.requests)
	slices.Sort(rows)
	return all, strings.Join(rows, "\n")
}

// idleRequests returns the requests a minute on each day for which a service is left alone, in simulated time.
func idleRequests(t *testing.T, full bool, days int) (rates []float64) {
	t.Helper()
	const day = 24 * time.Hour
	s, now := newBinSite(t), time.Now()
	synctest.Test(t, func(t *testing.T) {
		sleep(time.Until(now.Add(time.Minute))) // the ledger was made by the real clock
		s.tb = t
		if s.startInBubble(); full {
			s.fill()
		}
		s.startChecks()
		s.takeRequests(day)
		for i := range days {
			sleep(day)
			rate, table := s.takeRequests(day)
			t.Logf("full: %t, day %d: %.1f requests a minute\n%s", full, i+1, rate, table)
			if rates = append(rates, rate); full {
				s.wantFull()
			}
		}
	})
	return rates
}

// The first day has most tries for the overdue guests. The daily checks begin on the second.
func TestServiceWithFullRecycleBinStaysIdle(t *testing.T) {
	slowtest.OnlyInLongRun(t) // simulates days
	t.Parallel()
	if full, empty := idleRequests(t, true, 2), idleRequests(t, false, 1); slices.Max(full) > maxIdle {
		t.Errorf("got %.1f requests a minute, and %.1f with an empty recycle bin; want %d at most", full, empty, maxIdle)
	}
}
