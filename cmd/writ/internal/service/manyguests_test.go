//go:build slow || long

package service

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// In a large cluster with slow nodes, reading every guest takes longer than a check of the target is valid.
func TestConcurrentDestroysInLargeSlowCluster(t *testing.T) {
	t.Parallel()
	const guests, images, atOnce = 2000, 1000, 16
	synctest.Test(t, func(t *testing.T) {
		var configs, others atomic.Int32
		w := newFaultWorld(t, pvesim.QEMU, func(c *proxmox.Config) {
			c.Observe = func(_ context.Context, _, path string, _ time.Time, _ int, _ error) {
				if strings.HasSuffix(path, "/pending") {
					configs.Add(1)
				} else {
					others.Add(1)
				}
			}
		})
		// All nodes share the first storage, so any guest may use its disks. The second one has the size of
		// storage local, so only their volumes show that they differ.
		w.sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Server: "nas", Export: "/disks", Content: []string{"images"}})
		w.sim.AddStorage(pvesim.Storage{ID: "second", Type: "dir", Path: "/var/lib/second", Content: []string{"images"}})
		for i := range guests {
			g := pvesim.Guest{Kind: pvesim.QEMU, VMID: 110 + i, Node: fmt.Sprint("pve", 1+i%2), Disks: []string{"nas:1"}}
			if i < images {
				g.Disks = append(g.Disks, "local:1")
			}
			g.Template = i == 0 || i == atOnce // linked clones can be anywhere on its storages
			_, err := w.sim.AddGuest(g)
			w.must(err)
		}
		next := 110
		type round struct {
			request  time.Duration
			destroys int
		}
		rounds := []round{{25 * time.Millisecond, atOnce}}
		if testing.Verbose() { // a real node answered in 8 ms, and one destroy alone is the baseline
			rounds = append(rounds, round{8 * time.Millisecond, atOnce}, round{8 * time.Millisecond, 1})
		}
		for _, r := range rounds {
			request := r.request
			var orders []job.Submission
			for range r.destroys {
				w.guest, _ = w.sim.Guest(next)
				w.sealAs(op.Nonce(fmt.Sprintf("%032x", next)))
				orders = append(orders, job.Submission{
					Intent: op.Intent{Class: op.GuestDestroy, Target: w.target()}, Envelope: w.writ, SubmittedBy: "controller",
				})
				next++
			}
			w.sim.SetLoad(cluster.Load{Request: request, Image: 100 * time.Millisecond})
			configs.Store(0)
			others.Store(0)
			began := time.Now()
			var submitters sync.WaitGroup
			for _, order := range orders {
				submitters.Go(func() {
					a := w.engine.RunSignedJob(t.Context(), order)
					if a = w.engine.Wait(t.Context(), a.Nonce); a.Outcome != job.Succeeded {
						t.Errorf("%s: got %v: %s", order.Intent.Target, a.Outcome, a.Detail)
					}
				})
			}
			submitters.Wait()
			took := time.Since(began)
			t.Logf("%s for each read, %d concurrent destroys, %d guests, %d images: %s, with %d reads of other guests and %d other requests",
				request, r.destroys, guests, images, took.Round(100*time.Millisecond), configs.Load(), others.Load())
			if took > 30*time.Second {
				t.Errorf("%s for each read: the destroys took %s, want 30 s at most", request, took)
			}
			w.sim.SetLoad(cluster.Load{})
			sleep(time.Minute) // until nothing is cached
		}
	})
}
