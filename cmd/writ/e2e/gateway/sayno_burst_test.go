//go:build slow || long

package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// These tests hold the law "an op waits before its announcement, never after it".

// callsAfterNo is how many calls may follow a cancellation.
const callsAfterNo = 5

var fourNodes = []string{"pve1", "pve2", "pve3", "pve4"}

// startWithTokens starts a service with a service user, and adds a standing order under which the tool destroys guests at once.
func startWithTokens(w *servicetest.World) {
	w.T.Helper()
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(w.T, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	w.Conf.Limits.OpenRequestsPerCaller = 1000
	w.Patience = 0 // the tool gets its task at once
	w.Start()

	w.Allow(signedop.On{VMIDs: []string{"100-9999"}}, signedop.Only{}, 1000, op.GuestDestroy)
	w.Sim.AddStorage(pvesim.Storage{ID: "ceph", Type: "rbd", Shared: true, Content: []string{"images"}})
}

func newBurstWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t, fourNodes...)
	startWithTokens(w)
	return w
}

// addBatch spreads guests over some nodes, shows them to the tool, and returns their paths.
func addBatch(w *servicetest.World, first, guests int, store string, nodes ...string) (paths []string) {
	w.T.Helper()
	for vmid := first; vmid < first+guests; vmid++ {
		node := nodes[vmid%len(nodes)]
		_, err := w.Sim.AddGuest(pvesim.Guest{
			Kind: pvesim.QEMU, VMID: vmid, Node: node, Name: fmt.Sprint("app-", vmid), Disks: []string{store + ":1"},
		})
		sitetest.NoError(w.T, err)

		path := fmt.Sprintf("/nodes/%s/qemu/%d", node, vmid)
		w.Call(w.Gateway, http.MethodGet, path+"/config")
		paths = append(paths, path)
	}
	return paths
}

// sendDeletes lets the tool send all its calls at once. It returns when each has its task.
func sendDeletes(w *servicetest.World, paths []string) {
	var calls sync.WaitGroup
	for _, path := range paths {
		calls.Go(func() {
			r, _ := http.NewRequestWithContext(w.T.Context(), http.MethodDelete, w.Gateway+"/api2/json"+path, nil)
			r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
			if a := w.Send(r); a.Text() == "" {
				w.T.Errorf("DELETE %s: %+v", path, a)
			}
		})
	}
	calls.Wait()
}

func holdCalls(w *servicetest.World, f cluster.Fault) {
	w.T.Helper()
	f.Kind, f.Point, f.Times = cluster.FaultHold, cluster.PointQueue, -1
	hold, err := w.Sim.Inject(f)
	sitetest.NoError(w.T, err)
	w.T.Cleanup(hold.Release)
}

// delayTokens makes each change of a token take a while, as a large user.cfg does.
func delayTokens(w *servicetest.World, delay time.Duration) {
	holdCalls(w, cluster.Fault{Method: http.MethodPost, Path: "/access/users/**", Delay: delay})
	holdCalls(w, cluster.Fault{Method: http.MethodPut, Path: "/access/acl", Delay: delay})
}

var destroyCall = regexp.MustCompile(`^DELETE .*/qemu/\d+\?`)

// A callCount counts what reaches the host.
type callCount struct {
	w             *servicetest.World
	all, destroys int
}

func watchHost(w *servicetest.World) *callCount {
	w.Calls.Take()
	return &callCount{w: w}
}

func (c *callCount) sent() int {
	for _, call := range c.w.Calls.Take() {
		c.all++
		if destroyCall.MatchString(call) {
			c.destroys++
		}
	}
	return c.destroys
}

// await returns as soon as so many destroys have reached the host. It fails if the batch is already far ahead.
func (c *callCount) await(destroys int) {
	c.w.T.Helper()
	for began := time.Now(); c.sent() < destroys; clocktest.Pass(10 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute {
			c.w.T.Fatalf("only %d of %d destroys were sent; failures: %q", c.destroys, destroys, failures(c.w))
		}
	}

	if c.destroys > destroys+callsAfterNo {
		c.w.T.Fatalf("%d destroys were sent already, instead of %d", c.destroys, destroys)
	}
}

func failures(w *servicetest.World) (messages []string) {
	for e, err := range w.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		sitetest.NoError(w.T, err)
		var f op.Failed
		if e.Type == op.TypeFailed && op.Unmarshal(e.Data, &f) == nil {
			messages = append(messages, f.Message)
		}
	}
	return messages
}

func wantAllSucceed(w *servicetest.World, ops int) {
	w.T.Helper()
	clocktest.Pass(time.Minute)
	if succeeded := countEvents(w, op.TypeSucceeded); succeeded != ops {
		w.T.Errorf("%d of %d ops have succeeded; failures: %q", succeeded, ops, failures(w))
	}
}

func mustSayNo(w *servicetest.World, args ...string) {
	w.T.Helper()
	if code, said := runNo(w, args...); code != 0 {
		w.T.Fatalf("writ %q: exit code %d: %s", args, code, said)
	}
}

func waysToStopBatch() map[string]func(*servicetest.World) {
	return map[string]func(*servicetest.World){
		"freeze": func(w *servicetest.World) { mustSayNo(w, "freeze", "--reason", "accident") },
		"void": func(w *servicetest.World) {
			var list requests.StandingList
			getFromService(w, "/v1/standing", &list)
			mustSayNo(w, "standing", "void", list.StandingOrders[0].Nonce, "--reason", "accident")
		},
		"stricter policy": func(w *servicetest.World) {
			editPolicy(w, strings.NewReplacer("100-9999", "100-199").Replace)
			_, err := w.Service.ReloadPolicy(w.T.Context())
			sitetest.NoError(w.T, err)
		},
		// These come too late for some guests, and then fail.
		"keep by number": func(w *servicetest.World) { runNo(w, "keep", "300-359") },
		"keep by caller": func(w *servicetest.World) { runNo(w, "keep", "--removed-by", toolsName) },
	}
}

func TestAtMostFiveCallsFollowCancellation(t *testing.T) {
	hosts := map[string]func(*servicetest.World){
		"slow tokens": func(w *servicetest.World) { delayTokens(w, 250*time.Millisecond) },
		"slow host":   func(w *servicetest.World) { delayHost(w, 50*time.Millisecond) },
	}
	for way, stop := range waysToStopBatch() {
		for host, slowDown := range hosts {
			t.Run(way+"/"+host, func(t *testing.T) {
				bubbletest.Run(t, func(t *testing.T) {
					w := newBurstWorld(t)
					paths := addBatch(w, 300, 60, "local-lvm", fourNodes...)
					slowDown(w)
					calls := watchHost(w)
					sendDeletes(w, paths)
					calls.await(2)

					before := calls.sent()
					stop(w)
					clocktest.Pass(3 * time.Minute)

					if late := calls.sent() - before; late > callsAfterNo {
						t.Errorf("%d destroys followed, after %d", late, before)
					}
					if started, ended := countEvents(w, op.TypeStarted), calls.sent()+len(failures(w)); started != ended {
						t.Errorf("%d of %d ops have ended", ended, started)
					}
					w.WantSound()
				})
			})
		}
	}
}

// The host makes one token at a time, with two calls. So those calls are the least that a batch can take.
func TestTurnsKeepHostBusy(t *testing.T) {
	const guests, latency = 60, 50 * time.Millisecond
	for _, store := range []string{"local-lvm", "ceph"} {
		for _, nodes := range []int{1, 4} {
			t.Run(fmt.Sprint(store, "/", nodes), func(t *testing.T) {
				bubbletest.Run(t, func(t *testing.T) {
					w := newBurstWorld(t)
					paths := addBatch(w, 300, guests, store, fourNodes[:nodes]...)
					delayHost(w, latency)
					calls := watchHost(w)

					began := time.Now()
					sendDeletes(w, paths)
					calls.await(guests)
					took := time.Since(began)
					wantAllSucceed(w, guests)

					calls.sent()
					t.Logf("the last destroy was sent after %s, and the batch took %d calls", took, calls.all)
					if least := 2 * guests * latency; took > least*17/10 {
						t.Errorf("the batch took %s, and its tokens %s", took, least)
					}
				})
			})
		}
	}
}

// The tokens of each batch take longer than an op under a standing order is valid. Its first guests share a lane, so the later ones could
// overtake them.
func TestLongQueueLetsNoOpExpire(t *testing.T) {
	for name, c := range map[string]struct {
		store string
		nodes []string
	}{
		"one lane":       {"local-lvm", fourNodes[:1]},
		"other nodes":    {"local-lvm", fourNodes[1:]},
		"other storages": {"ceph", fourNodes},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				const first, later = 50, 110
				w := newBurstWorld(t)
				firstPaths := addBatch(w, 300, first, "local-lvm", "pve1")
				laterPaths := addBatch(w, 300+first, later, c.store, c.nodes...)
				delayTokens(w, 425*time.Millisecond)
				calls := watchHost(w)

				sendDeletes(w, firstPaths)
				sendDeletes(w, laterPaths)
				calls.await(first + later)
				wantAllSucceed(w, first+later)
			})
		})
	}
}

func TestSilenceDuringBatchDelaysNoOpElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		silent       cluster.Fault
		store        string
		nodes        []string
		otherNode    string
		longestDelay time.Duration
	}{
		"node":           {cluster.Fault{Path: "/nodes/pve2/**"}, "local-lvm", []string{"pve2"}, "pve1", 3 * time.Second},
		"answers":        {cluster.Fault{Method: http.MethodDelete, Path: "/nodes/pve2/**"}, "local-lvm", []string{"pve2"}, "pve1", 3 * time.Second},
		"shared storage": {cluster.Fault{Path: "/nodes/*/storage/ceph/**"}, "ceph", fourNodes, "pve1", 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newBurstWorld(t)
				paths := addBatch(w, 300, 40, c.store, c.nodes...)
				_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 400, Node: c.otherNode, Name: "other"})
				sitetest.NoError(t, err)
				other := "/nodes/" + c.otherNode + "/qemu/400"
				w.Call(w.Gateway, http.MethodGet, other+"/config")
				delayTokens(w, 250*time.Millisecond)
				calls := watchHost(w)
				sendDeletes(w, paths)
				calls.await(2)

				holdCalls(w, c.silent)
				sendDeletes(w, []string{other})
				clocktest.Pass(c.longestDelay)
				if _, exists := w.Sim.Guest(400); exists {
					t.Errorf("the other guest is still there after %s", c.longestDelay)
				}
			})
		})
	}
}

// Both batches take all of limits.parallel.
func TestPersonsStopOvertakesBatch(t *testing.T) {
	for name, silent := range map[string]bool{"healthy storage": false, "silent storage": true} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newBurstWorld(t)
				paths := addBatch(w, 300, 130, "ceph", fourNodes...)
				w.Call(w.Host, http.MethodPost, "/nodes/pve1/qemu/105/status/start")
				clocktest.Pass(10 * time.Minute)
				spec := sitetest.Destroy105()
				spec.Intent.Class = op.GuestStop
				stop := requestAtDesk(w, spec)

				delayTokens(w, 250*time.Millisecond)
				calls := watchHost(w)
				sendDeletes(w, paths)
				calls.await(2)
				if silent {
					holdCalls(w, cluster.Fault{Method: http.MethodGet, Path: "/nodes/*/storage/ceph/**"})
					clocktest.Pass(10 * time.Second)
				}

				began := time.Now()
				w.Sign(stop)
				for recordedOp(w, stop.Nonce).Running == nil && time.Since(began) < 5*time.Minute {
					clocktest.Pass(100 * time.Millisecond)
				}
				took := time.Since(began)
				t.Log("the stop had its task after", took)
				if took > 5*time.Second {
					t.Error("want five seconds at most")
				}
			})
		})
	}
}

// An election is a time in which the database doesn't answer. Its client waits for up to ten seconds.
type election struct{ end atomic.Pointer[time.Time] }

func (e *election) beginOnce() { e.end.CompareAndSwap(nil, new(time.Now().Add(11*time.Second))) }

func (e *election) wait() error {
	end := e.end.Load()
	if end == nil || time.Until(*end) <= 0 {
		return nil
	}

	time.Sleep(min(time.Until(*end), 10*time.Second))
	if time.Until(*end) > 0 {
		return errors.New("no leader")
	}
	return nil
}

func TestElectionAtAnyStepFailsNoQueuedOp(t *testing.T) {
	for _, stream := range []string{"policy", "volumes-", "op-", "standing-", "agent-"} {
		t.Run(stream, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				const guests = 20
				w, first, _ := servicetest.NewReplicas(t)
				w.Conf = &first
				startWithTokens(w)
				paths := addBatch(w, 300, guests, "local-lvm", "pve1")
				delayTokens(w, 250*time.Millisecond)
				calls := watchHost(w)
				sendDeletes(w, paths)
				calls.await(2)

				var e election
				reach := func(name string) error {
					if strings.HasPrefix(name, stream) {
						e.beginOnce()
					}
					return e.wait()
				}
				database, _ := w.Service.Store.Store.(bubbletest.Database)
				database.Change(func(f *storetest.Faulty) {
					f.OnRead = func(c storetest.ReadCall) (int, error) { return 0, reach(string(c.Stream)) }
					f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
						if reach(string(c.Stream)) != nil {
							return storetest.Lost
						}
						return 0
					}
				})

				calls.await(guests)
				wantAllSucceed(w, guests)
				if e.end.Load() == nil || calls.sent() != guests {
					t.Errorf("the election ended at %v, and %d destroys were sent", e.end.Load(), calls.sent())
				}
				w.WantSound()
			})
		})
	}
}

func TestSlowTokenDoesNotAgeKnowledgeOfOtherGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBurstWorld(t)
		paths := addBatch(w, 300, 2, "local-lvm", "pve1")
		clocktest.Pass(time.Minute)
		delayTokens(w, 20*time.Second)
		calls := watchHost(w)

		sendDeletes(w, paths[:1])
		clocktest.Pass(2 * time.Second)
		if a := w.Call(w.Host, http.MethodPut, paths[1]+"/config", "scsi1=local-lvm:vm-300-disk-0"); a.Status != "200 OK" {
			t.Fatalf("attach the disk: %+v", a)
		}
		clocktest.Pass(2 * time.Minute)

		if failed := failures(w); calls.sent() > 0 || len(failed) != 1 || !strings.Contains(failed[0], "qemu/301") {
			t.Errorf("%d destroys were sent, and the failures are %q", calls.sent(), failed)
		}
	})
}
