//go:build slow || long

package service

import (
	"context"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const prunePath = "/nodes/pve1/storage/pbs/prunebackups?prune-backups=keep-last%3D1&type=qemu&vmid=100"

func newPruneSite(tb testing.TB) *binSite {
	tb.Helper()
	s := newCISite(tb, 10)
	s.pace = pvesim.Pace{}
	s.allow(`max_standing_lifetime: 1d
    allow: [{classes: [backup-delete], on: {storages: [pbs]}, standing: true}]`)
	return s
}

// addOldBackups gives guest 100 a backup on a backup server, and returns some older ones.
func (s *binSite) addOldBackups(n int) (volids []string) {
	s.tb.Helper()
	s.sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Server: "vault", Shared: true, Content: []string{"backup"}})
	v, err := s.sim.AddBackup(100, "pbs")
	s.must(err)

	for range n {
		v.CTime -= 24 * 60 * 60
		v.VolID = "pbs:backup/vm/100/" + time.Unix(v.CTime, 0).UTC().Format(time.RFC3339)
		s.must(s.sim.AddVolume(v))
		volids = append(volids, v.VolID)
	}
	return volids
}

func (s *binSite) allowPrunes() {
	s.tb.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(newClaim()), Audience: s.service.Audience, Client: ciClient, Classes: []op.Class{op.BackupDelete},
		On: signedop.On{VMIDs: []string{"100"}, Storages: []string{"pbs"}}, Limits: []signedop.Limit{{Ops: signedop.MaxBatch, Per: "1h"}},
		Role: "operator", RequestedBy: "ben", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "retention",
	}, faultSigner())
	s.must(err)

	_, err = s.service.StandingDesk.Add(s.tb.Context(), "laptop", "", raw)
	s.must(err)
}

// approvePrune prunes at the gateway, reviews and approves the requests together, and waits for their ops.
func (s *binSite) approvePrune(tool ciTool, backups int) {
	s.tb.Helper()
	s.must(tool.call(s.tb.Context(), http.MethodDelete, prunePath, new(string)))

	var open request.Page
	for began := time.Now(); len(open.Requests) < backups; sleep(100 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			s.tb.Fatalf("got %d requests, want %d", len(open.Requests), backups)
		}

		var err error
		open, err = s.service.Desk.List(s.tb.Context(), request.Caller{ReadsAll: true}, request.Query{State: request.StateOpen, Limit: backups})
		s.must(err)
	}

	s.approve(s.review(open.Requests), open.Requests...)
	for _, r := range open.Requests {
		if a := s.wait(r); a.Outcome != job.Succeeded {
			s.tb.Fatalf("%s: got %v: %s", r.Plan.Target, a.Outcome, a.Detail)
		}
	}
}

// BenchmarkPrune prunes 100 backups on a backup server, with approval and under a standing order. Its baseline sends the same call
// to a host of its own, and follows the task. Both hosts answer at once. Run it with -benchtime 1x.
func BenchmarkPrune(b *testing.B) {
	b.Run("approved", func(b *testing.B) { benchPrune(b, false) })
	b.Run("standing", func(b *testing.B) { benchPrune(b, true) })
}

func benchPrune(b *testing.B, standing bool) {
	const backups = signedop.MaxBatch
	asServed(b)

	for b.Loop() {
		bare := newPruneSite(b)
		bare.startCluster(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
		bare.addOldBackups(backups)

		began := time.Now()
		bare.must(newCITool(b, bare.server.URL, time.Millisecond).runTask(b.Context(), http.MethodDelete, prunePath))
		b.ReportMetric(1000*time.Since(began).Seconds(), "ms-direct")
		calls, _ := bare.calls()
		b.ReportMetric(float64(calls), "calls-direct")

		var serverReads atomic.Int64
		s := newPruneSite(b)
		s.onRequest = func(r pvesim.Request) {
			if r.Method == http.MethodGet && (strings.Contains(r.Path, "/storage/pbs/") || strings.HasSuffix(r.Path, "/extractconfig")) {
				serverReads.Add(1)
			}
		}
		s.start()
		s.addOldBackups(backups)
		if standing {
			s.allowPrunes()
		}
		sleep(2 * time.Second) // until the service's first checks are over
		s.calls()
		serverReads.Store(0)

		began = time.Now()
		if tool := newCITool(b, s.service.GatewayURL, 250*time.Millisecond); standing {
			s.must(tool.runTask(b.Context(), http.MethodDelete, prunePath))
		} else {
			s.approvePrune(tool, backups)
		}
		b.ReportMetric(1000*time.Since(began).Seconds(), "ms")
		calls, _ = s.calls()
		b.ReportMetric(float64(calls), "calls")
		b.ReportMetric(float64(serverReads.Load()), "server-reads")
	}
	b.ReportMetric(0, "ns/op")
}

// A streamCounter counts how often streams are read.
type streamCounter struct {
	eventstore.Store

	reads atomic.Int64
}

func (c *streamCounter) ReadStream(ctx context.Context, id eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	c.reads.Add(1)
	return c.Store.ReadStream(ctx, id, from)
}

func TestObjectionsReadNoOtherRequestOfPrune(t *testing.T) {
	s, counter := newPruneSite(t), new(streamCounter)
	s.wrap = func(store eventstore.Store) eventstore.Store {
		counter.Store = store
		return counter
	}

	s.inBubble(t, func(t *testing.T) {
		var made []request.Request
		var reads []int64
		for _, volid := range s.addOldBackups(10) {
			in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: volid}}
			r, err := s.service.Desk.Make(t.Context(), loadCaller, request.Spec{Intent: in, Reason: "old"})
			s.must(err)
			made = append(made, r)
			synctest.Wait()

			counter.reads.Store(0)
			_, err = s.service.Desk.Objections(t.Context(), request.Caller{ReadsAll: true}, made[0])
			s.must(err)
			reads = append(reads, counter.reads.Load())
		}

		if alone, beside := reads[0], reads[len(reads)-1]; alone == 0 || beside > alone {
			t.Errorf("got %v reads of streams as the requests increase, want no more than for the first", reads)
		}
	})
}
