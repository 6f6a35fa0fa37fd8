//go:build slow || long

package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// sharedToken removes the service user, so that one token sends all requests.
func sharedToken(c *proxmox.Config) { c.ServiceUser, c.ServicePassword = "", "" }

// heldUp delays the request until its sender has given up.
func heldUp(d time.Duration) func(*faultWorld) {
	return func(w *faultWorld) {
		w.onDelete(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, ClientGone: true, Delay: d})
	}
}

// With a shared token, recovery can decide less.
func TestClusterFaultsWithSharedToken(t *testing.T) {
	t.Parallel()
	lost := func(w *faultWorld) { w.onDelete(cluster.Fault{Kind: cluster.FaultCut, After: true}) }
	for _, way := range []faultWay{
		{
			name: "none", set: func(*faultWorld) {}, answer: succeeded, events: wentWell,
			end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
		},
		{
			name: "reply lost after the effect", set: lost, answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
		},
		{
			name: "reply lost before any effect", set: func(w *faultWorld) { w.onDelete(cluster.Fault{Kind: cluster.FaultCut}) },
			answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			events: onItsWay, end: "open", because: "a token that others use too",
		},
		{
			name: "reply lost, and another order of the same token", set: lost,
			answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			then: func(w *faultWorld) {
				w.sim.Do(w.t.Context(), pvesim.Request{
					Node: "pve1", Method: "DELETE", Path: "/api2/json/nodes/pve1/qemu/107",
					Header: map[string][]string{"Authorization": {"PVEAPIToken=" + readToken + "=" + readSecret}},
				})
			},
			events: onItsWay, end: "open", because: "2 tasks of the host can be this attempt's", sends: 2, volumes: 2, guests: 1, ours: 1,
		},
		{
			name: "clock set back an hour before the search", set: lost, answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Skew: new(-time.Hour)}) },
			events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
		},
		{
			name: "clock set forth an hour before the search", set: lost, answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			then:   func(w *faultWorld) { w.node("pve1", pvesim.NodeControl{Skew: new(time.Hour)}) },
			events: onItsWay, end: "open", because: "a token that others use too", volumes: 2, guests: 1, ours: 1,
		},
		{
			name: "held up for 45 s, and the next guest of the VMID is hit",
			set:  heldUp(45 * time.Second), answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			then: func(w *faultWorld) {
				w.sim.DestroyGuest(faultVMID)
				w.successor()
			},
			events: leftRunning, end: "open", because: "it began 45s after the last look at the target", volumes: 4, guests: 2, ours: 1,
		},
		{
			name: "held up for 5 s", set: heldUp(5 * time.Second), answer: answered(202, "indeterminate", "EOF"), queue: "EOF",
			events: wentWell, end: "done", because: "no node has it, and the cluster has a quorum", volumes: 2, guests: 1, ours: 1,
		},
	} {
		t.Run(way.name, func(t *testing.T) {
			way.conf = sharedToken
			synctest.Test(t, func(t *testing.T) { way.run(t) })
		})
	}
}
