//go:build slow || long

package service

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
)

// unasked returns what the service knows without being asked, as its notices and metrics do.
func (s *binSite) unasked() []attention.Entry {
	l := look{service: s.service, now: time.Now()}
	all := attention.Collect(s.tb.Context(), []attention.Source{{Read: l.checkup}, {Read: l.backgroundWork}, {Read: l.bin}})
	return slices.DeleteFunc(all, func(e attention.Entry) bool { return e.Subject == attention.UnlistedNodes }) // the site has one address
}

func TestWorkThatKeepsFailingIsListedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/nodes/pve1/tasks": "can't see what is destroyed without approval",
		"/nodes/pve1/time":  "can't compare its ledger and clock",
	} {
		t.Run(want, func(t *testing.T) {
			s := newLoadSite(t, 2, "")
			s.inBubble(t, func(t *testing.T) {
				failing := func() []attention.Entry {
					return slices.DeleteFunc(s.service.background.failures.Entries(), func(e attention.Entry) bool {
						return e.Subject == attention.SweepingTokens.What // which reads the clock, too
					})
				}
				fault, err := s.sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Method: "GET", Path: path, Times: 1 << 20})
				s.must(err)
				sleep(15 * time.Second)
				wantEntries(t, failing())
				sleep(2 * time.Minute)
				wantEntries(t, failing(), want)
				fault.Remove()
				sleep(time.Minute)
				wantEntries(t, s.service.background.failures.Entries())
			})
		})
	}
}

// onFaultyLedger runs a test on a site in simulated time, whose ledger fails as the test says.
func onFaultyLedger(t *testing.T, test func(*testing.T, *binSite, *storetest.Faulty)) {
	t.Helper()
	var store *storetest.Faulty
	s := newLoadSite(t, 2, "")
	s.wrap = func(sound eventstore.Store) eventstore.Store {
		store = storetest.NewFaulty(sound)
		return store
	}
	s.inBubble(t, func(t *testing.T) {
		s.startChecks()
		test(t, s, store)
	})
}

func TestFailingSealIsListedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	onFaultyLedger(t, func(t *testing.T, s *binSite, store *storetest.Faulty) {
		store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
				if c.Stream == seal.Stream {
					return storetest.Lost
				}
				return 0
			}
		})
		s.must(s.service.started.start(t.Context(), sealsPart{s.service}))
		sleep(10 * time.Minute)
		wantEntries(t, s.unasked(), "can't seal its record")
		store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
		sleep(2 * time.Minute)
		wantEntries(t, s.unasked())
	})
}

func TestFailingViewsAreListedOnceUntilTheyCatchUp(t *testing.T) {
	t.Parallel()
	onFaultyLedger(t, func(t *testing.T, s *binSite, store *storetest.Faulty) {
		listed := func() []attention.Entry {
			sleep(2 * time.Minute)
			all, err := look{service: s.service}.backgroundWork(t.Context())
			s.must(err)
			return slices.DeleteFunc(all, func(e attention.Entry) bool { return e.Subject != attention.UpdatingLists.What })
		}
		wantEntries(t, listed())
		store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				if c.Method == "Subscribe" {
					return 0, errors.New("input/output error")
				}
				return 0, nil
			}
		})
		store.Cut() // ends the running subscriptions
		store.Heal()
		wantEntries(t, listed(), "input/output error")
		store.Change(func(f *storetest.Faulty) { f.OnRead = nil })
		wantEntries(t, listed())
	})
}

func TestLostQuorumIsFoundUnaskedAndListedAlone(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 2, "")
	s.nodes = []string{"pve1", "pve2"}
	s.inBubble(t, func(t *testing.T) {
		s.startChecks()
		sleep(90 * time.Second) // the next regular checkup is far away
		wantEntries(t, s.unasked())
		for quorate, want := range [][]string{{"has no quorum"}, nil} {
			for _, node := range s.nodes {
				s.must(s.sim.Node(node, pvesim.NodeControl{Quorate: new(quorate == 1)}))
			}
			sleep(2 * time.Minute)
			wantEntries(t, s.unasked(), want...)
		}
	})
}

func TestFullStorageWithWaitingGuestNeedsAttention(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 2, "14d")
	s.inBubble(t, func(t *testing.T) {
		s.startChecks()
		asked := func() []attention.Entry {
			sleep(20 * time.Second)
			s.calls()
			got, err := look{service: s.service, now: time.Now(), askHost: true}.checkup(t.Context())
			s.must(err)
			return got
		}
		s.sim.FillStorage("local-lvm", 95)
		wantEntries(t, asked())
		if last, _ := s.service.background.checkups.Load().Last(); len(last.Storages) > 0 {
			t.Errorf("the storages were read although the recycle bin is empty: %+v", last)
		}
		made := s.request(1)
		s.approve(s.review(made), made...)
		wantEntries(t, asked(), "Storage local-lvm on node pve1 is 95% full, and holds 1 guest")
		sleep(20 * time.Minute)
		if _, there := s.sim.Guest(firstInBin); !there {
			t.Error("the guest was destroyed to make room")
		}
		s.sim.FillStorage("local-lvm", 80)
		wantEntries(t, asked())
	})
}

func TestChecksKeepIdleServiceUnderItsLimit(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 4, "14d")
	s.nodes = []string{"pve1", "pve2"}
	s.inBubble(t, func(t *testing.T) {
		made := s.request(2)
		s.approve(s.review(made), made...)
		s.startChecks()
		for _, broken := range []bool{false, true} {
			if broken {
				s.sim.EditUserConfig(func(users *cluster.UserConfig, _ func() string) { delete(users.Roles, "WritService") })
			}
			s.takeRequests(time.Hour)
			sleep(time.Hour)
			rate, table := s.takeRequests(time.Hour)
			t.Logf("with a missing role: %t: %.1f requests a minute\n%s", broken, rate, table)
			if listed := len(s.unasked()) > 0; rate > maxIdle || listed != broken {
				t.Errorf("want at most %d; listed: %+v", maxIdle, s.unasked())
			}
		}
	})
}

func TestRefusedNoticeNeedsAttentionAfterRestart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		tried := make(chan struct{}, 100)
		topic := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusGone)
			tried <- struct{}{}
		}))
		c, _ := oneSignerSite(t, "WRIT_NOTIFY=[{name: team, type: ntfy, url_file: "+writtest.File(t, "topic", topic.URL+"/team\n")+"}]")
		s, err := startTest(t, c)
		sitetest.NoError(t, err)
		wantEntries(t, entriesOf(t, s, attention.Notices))
		policy, err := os.ReadFile(c.Policy.Path)
		sitetest.NoError(t, err)
		sitetest.NoError(t, os.WriteFile(c.Policy.Path, []byte(strings.Replace(string(policy), "1h", "2h", 1)), 0o600))
		_, err = s.ReloadPolicy(t.Context()) // its notice waits for no batch
		sitetest.NoError(t, err)
		<-tried
		for len(entriesOf(t, s, attention.Notices)) == 0 && t.Context().Err() == nil {
			bubbletest.Tick() // until the refusal is on record
		}
		sitetest.Stop(t, s)
		s, err = startTest(t, c)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, s)
		wantEntries(t, entriesOf(t, s, attention.Notices), "Notices don't reach team")
	})
}

// The service compares the times of files, so this test uses the real clock.
func TestFailedRenewalNeedsAttentionUntilSetupChoosesAnotherSource(t *testing.T) {
	t.Parallel()
	c, _ := oneSignerSite(t)
	s, err := startTest(t, c)
	sitetest.NoError(t, err)
	defer sitetest.Stop(t, s)
	folder := filepath.Dir(c.Source)
	source := filepath.Join(folder, renewal.SourceName)
	sitetest.NoError(t, os.WriteFile(source, nil, 0o600))
	wantEntries(t, entriesOf(t, s, attention.Background))
	sitetest.NoError(t, renewal.Record(c, folder, errors.New("pveproxy-ssl.pem: no such file")))
	wantEntries(t, entriesOf(t, s, attention.Background), "can't be renewed: pveproxy-ssl.pem")
	later := time.Now().Add(time.Minute)
	sitetest.NoError(t, os.Chtimes(source, later, later))
	wantEntries(t, entriesOf(t, s, attention.Background))
}

func TestStartBeforeTheHostSendsNoAlarm(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, _, sim := sitetest.OneSignerSimulated(t, pvesim.Options{})
		sitetest.NoError(t, sim.Node("pve1", pvesim.NodeControl{Up: new(false)}))
		s, err := startUnready(t, c)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, s)
		for s.Engine.Suspended() == nil && t.Context().Err() == nil {
			runtime.Gosched()
		}
		s.watch.update(t.Context(), time.Now())
		if got := s.notifier.current(t.Context()); len(got) > 0 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRequestThatNoOneCanApproveNeedsAttention(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 3, "")
	s.inBubble(t, func(t *testing.T) {
		for i, want := range [][]string{nil, {"Too few people can approve the request of alice"}} {
			spec := sitetest.Destroy105()
			spec.Intent.Target.Guest.VMID = firstInBin + i
			_, err := s.service.Desk.Make(t.Context(), request.Caller{Name: []string{"agent", "alice"}[i]}, spec)
			s.must(err)
			got, err := look{service: s.service, now: time.Now()}.requests(t.Context())
			s.must(err)
			wantEntries(t, got, want...)
		}
	})
}
